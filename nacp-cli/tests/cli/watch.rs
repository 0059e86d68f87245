//! `watch --messages` in the formats for scripts. The guide's walk-through covers its text.

use serde_json::json;

use crate::every::check_fields;
use crate::support::farm::Daemon;
use crate::support::native::NativePeer;
use crate::support::{closed_port, command, run};

#[test]
fn numbered_messages_are_json_lines_of_their_own_schema() {
    let peer = NativePeer::start("sender", |builder| builder);
    let mut watch = command();
    watch.args(["watch", "--messages", "--json", "--as", "client"]);
    let watch = Daemon::start(watch.arg(peer.target()));
    // It has subscribed before it prints this.
    assert_eq!(watch.json()["state"], "online");
    let next = || {
        let mut line = watch.json();
        check_fields(include_str!("../../docs/json.md"), "watch-message", &line);
        let fields = line.as_object_mut().unwrap();
        assert_eq!(fields.remove("schema").unwrap(), "nacp-cli/watch-message/1");
        assert!(fields.remove("time").unwrap().is_string());
        line
    };
    let request = async { peer.node.request::<()>("client", "numbered", &1).await };
    peer.runtime.block_on(request).unwrap();
    assert_eq!(next(), json!({"event": "request", "number": 1}));
    peer.node.emit("numbered:notify", &2).unwrap();
    assert_eq!(next(), json!({"event": "notify", "number": 2, "missed": 0}));
}

#[test]
fn messages_have_no_csv_form() {
    let target = closed_port().to_string();
    let run = run(&["watch", &target, "--messages", "-o", "csv"]);
    let error = "error: --messages does not support csv output\n";
    assert_eq!((run.code, run.stderr.as_str()), (2, error));
}
