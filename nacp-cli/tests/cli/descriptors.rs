//! Servers under a low soft limit on open files, as on macOS.

use std::net::TcpStream;

use crate::support::farm::{Daemon, Farm};
use crate::work::start_through;

fn limited(farm: &Farm, args: &str) -> Daemon {
    let wrapper = ["sh", "-c", r#"ulimit -Sn 64; exec "$@""#, "sh"];
    start_through(farm, &wrapper, &farm.command(args))
}

#[test]
fn more_idle_connections_than_the_soft_limit_leave_a_server_reachable() {
    let farm = Farm::new();
    let config = "listen = ['127.0.0.1:0']\neverybody = true";
    std::fs::write(farm.path("open.toml"), config).unwrap();
    for args in [
        "hub open.toml --store hub --job j",
        "gateway open.toml",
        "serve 127.0.0.1:0",
        "work j --listen 127.0.0.1:0 --store work -- cat",
    ] {
        let server = limited(&farm, args);
        let target = server.line();
        let (_, address) = target.split_once('@').unwrap();
        let _idle = [address; 100].map(|address| TcpStream::connect(address).unwrap());
        // Less than the time after which a server closes connections that do not register.
        farm.ok(&format!("ls {target} --timeout 5s"));
    }
}

#[test]
fn a_command_gets_the_limit_with_which_its_worker_was_started() {
    let farm = Farm::new();
    std::fs::write(
        farm.path("script"),
        "ulimit -Sn; env | grep NACP_DESC; true",
    )
    .unwrap();
    let _worker = limited(&farm, "work train -- sh script");
    assert_eq!(farm.ok("call train"), "64\n");
}
