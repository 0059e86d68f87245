//! Input as people save and type it.

use std::fs::{self, File};

use nacp::proto::Body;
use serde_json::json;

use crate::every::folder;
use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::system::NULL;
use crate::support::{Run, Served, closed_port, command, finish, run, run_with_input, server};

/// Returns the text with a byte order mark, in UTF-8, UTF-16LE and UTF-16BE.
pub(crate) fn encodings(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{text}\r\n");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    [
        text.clone().into_bytes(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
    ]
}

#[track_caller]
pub(crate) fn assert_fails(run: &Run, code: i32, message: &str) {
    assert_eq!(run.code, code, "{run:?}");
    assert!(run.stderr.contains(message), "{run:?}");
}

#[test]
fn the_encoding_of_an_argument_makes_no_difference() {
    let (served, file) = (Served::start(), format!("{}/a.json", folder()));
    for bytes in encodings("\"é\"") {
        fs::write(&file, &bytes).unwrap();
        assert_eq!(
            run(&["call", &served.target, "echo", &format!("@{file}")]).stdout,
            "\"é\"\n"
        );
        assert_eq!(
            run_with_input(&["call", &served.target, "echo", "-"], &bytes).stdout,
            "\"é\"\n"
        );
    }
}

#[test]
fn a_negative_number_is_an_argument_and_no_option() {
    let served = Served::start();
    assert_eq!(run(&["call", &served.target, "echo", "-3"]).stdout, "-3\n");
}

#[test]
fn emit_reads_names_in_any_encoding_and_rejects_json_lines() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "log");
        let Some(app) = peer.accept() else { return };
        let target_sub_name = "a:b".into();
        peer.send(&app, Body::Subscribe { target_sub_name });
        peer.serve_heartbeats();
    });
    let emit = ["emit", "-t", &format!("log@{address}")];
    for bytes in encodings("a:b 1") {
        assert_eq!(
            run_with_input(&emit, &bytes).stdout,
            "1 emitted, 1 delivered\n"
        );
    }
    for line in ["{\"a\":1}\n", "{\"a\": 1}\n", "[1]", "7\n"] {
        assert_fails(
            &run_with_input(&emit, line.as_bytes()),
            2,
            "write NAME JSON on each line",
        );
    }
}

#[test]
fn mistakes_are_named_before_anything_is_dialled() {
    let closed = closed_port().to_string();
    for (args, message) in [
        (&["call", "echo", "-"][..], "standard input is empty"),
        (
            &["call", "echo", &format!("@{NULL}")],
            &format!("{NULL} is empty"),
        ),
        (&["call", "echo", "--jsno"], "unknown option --jsno"),
        (&["call", "echo", "{}", "--jsno"], "unknown option --jsno"),
        (
            &["call", "echo", "--timout", "1"],
            "unknown option --timout",
        ),
        (
            &["call", "echo", "text"],
            r#"quote a string twice, as in '"text"'"#,
        ),
        (&["call", "echo", "1e-400"], "would round 1e-400 to 0.0"),
        (
            &["emit", "a", "[3.14159265358979323846]"],
            "to 3.141592653589793;",
        ),
        (
            &["signal", "job", r#"{"a":1,"a":2}"#],
            r#"the field "a" appears twice"#,
        ),
        (&["signal", "job", "-x"], "unknown option -x"),
        (&["emit", "a", "--jsno"], "unknown option --jsno"),
        (&["ls", "--timeout", "2M"], "`M` is ambiguous"),
    ] {
        assert_fails(&run(&[&["-t", &closed], args].concat()), 2, message);
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs /dev/zero")]
fn an_endless_argument_is_refused_before_dialling() {
    let closed = closed_port().to_string();
    let mut endless = command();
    endless
        .args(["call", &closed, "echo", "-", "--timeout", "1m"])
        .stdin(File::open("/dev/zero").unwrap());
    assert_fails(&finish(endless.spawn().unwrap()), 2, "the limit of 256 MiB");
}

#[test]
fn wide_integers_are_exact() {
    let served = Served::start();
    for digits in [
        "18446744073709551617",
        "-9223372036854775809",
        "-18446744073709551617",
        &"9".repeat(60),
    ] {
        let argument = format!(r#"["\"{digits}\\", {digits}, 1e30]"#);
        let echoed = run(&["call", &served.target, "echo", &argument]);
        assert_eq!(echoed.code, 0, "{echoed:?}");
        assert_eq!(
            echoed.json(),
            json!([format!("\"{digits}\\"), {"$bigint": digits}, 1e30])
        );
    }
}

#[test]
fn any_address_of_a_list_is_enough() {
    let gateway = Served::gateway("gateway");
    let w = NativePeer::start("w", |app| app);
    w.runtime
        .block_on(async { w.node.connect(&*gateway.target).await.unwrap() });
    let (up, down) = (gateway.address(), closed_port());
    for app in ["gateway", "w"] {
        for target in [
            format!("{app}@{down},tcp://{up}/"),
            format!("{app}@{up},{down}"),
        ] {
            let run = run(&["check", &target, "--json"]);
            assert_eq!((run.code, &run.json()["app"]), (0, &json!(app)), "{run:?}");
        }
    }
}

#[test]
fn only_port_problems_get_a_hint_about_ports() {
    let store = format!("{}/jobs", folder());
    fs::write(&store, "not a store").unwrap();
    for (args, code, cause) in [
        (&["127.0.0.1:0", "--store", &store][..], 8, "store: "),
        #[cfg(unix)]
        (&["unix:/dev/null/a.sock"], 8, "cannot listen"),
        (
            &[&format!("unix:/{}", "a".repeat(200))],
            2,
            "the socket path has 201 bytes",
        ),
    ] {
        let run = run(&[&["serve"], args].concat());
        assert_fails(&run, code, cause);
        assert!(!run.stderr.contains("port"), "{run:?}");
    }
}

#[test]
fn a_file_on_standard_input_is_not_read_but_causes_a_warning() {
    let (served, file) = (Served::start(), format!("{}/a.json", folder()));
    let warning = "warning: standard input is a file, and is ignored: pass - to read it\n";
    let with = |content: &str, args: &[&str]| {
        fs::write(&file, content).unwrap();
        let mut command = command();
        command.args(args).stdin(File::open(&file).unwrap());
        finish(command.spawn().unwrap())
    };
    let call = with("7", &["call", &served.target, "echo"]);
    assert_eq!(
        (call.code, &*call.stdout, &*call.stderr),
        (0, "{}\n", warning)
    );
    let closed = closed_port().to_string();
    for name in ["emit", "signal"] {
        assert_fails(&with("7", &[name, "a", "-t", &closed]), 3, warning);
    }
    for (content, argument) in [("", None), ("7", Some("1")), ("7", Some("-"))] {
        let args = [&["call", &served.target, "echo"], argument.as_slice()].concat();
        assert_eq!(with(content, &args).stderr, "", "{content:?} {argument:?}");
    }
}

#[test]
fn emit_names_the_line_that_is_no_event() {
    for (input, message) in [
        (
            "```\na:b 1\n```\n",
            "line 1: a Markdown fence is not an event",
        ),
        ("\n~~~text\n", "line 2: a Markdown fence is not an event"),
        ("\n\n---\n", "line 3: --- is not an event name"),
        (
            "\n{\"a\":1},\n",
            "line 2: this is JSON without an event name",
        ),
        (
            "\r\n a:b [1 2]\n",
            "line 2: a:b: the value is not JSON: expected `,` or `]` at column 9",
        ),
    ] {
        let emit = ["emit", "--listen", "127.0.0.1:0", "--json"];
        let run = run_with_input(&emit, input.as_bytes());
        assert_eq!(
            (run.code, &run.json()["error"]["message"]),
            (2, &json!(message))
        );
    }
}

#[test]
fn a_file_name_as_an_argument_gets_a_hint_about_the_at_sign() {
    let (closed, folder) = (closed_port().to_string(), folder());
    fs::write(format!("{folder}/data"), "1").unwrap();
    for (name, file) in [
        ("call", "data"),
        ("emit", "data"),
        ("signal", "missing.json"),
    ] {
        let mut command = command();
        command
            .args([name, "-t", &closed, "a", file])
            .current_dir(&folder);
        let run = finish(command.spawn().unwrap());
        assert_fails(&run, 2, &format!("hint: to read the file, write @{file}\n"));
        assert!(!run.stderr.contains("quote"), "{run:?}");
    }
}
