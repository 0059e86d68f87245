//! Usage errors are detected before connecting.

use crate::support::terminal::Terminal;
use crate::support::{Served, UNRESOLVABLE, closed_port, run};

#[test]
fn what_cannot_be_is_a_usage_error_in_both_forms() {
    for args in [
        &["frobnicate"][..],
        &["probe", "--frobnicate"],
        &["probe", "host"],
        &["probe", "host:0"],
        &["probe", "host:65536"],
        &["probe", "::1:7000"],
        &["probe", "@host:7000"],
        &["probe", "h:1", "--timeout", "0"],
        &["probe", "h:1", "--as", "*"],
        &["probe", "h:1", "--as", ""],
        &["call", "x", "{"],
        &["call", "x", "@/nonexistent"],
        &["serve", "host:x"],
        &["probe", "h:1", "-w", "never"],
        &["explain", "nothing-of-the-kind"],
        &["bench", "rtt", "-c", "0"],
        &["call"],
        &["sub", "a", "--format", "{nmae}"],
        &["signal", "x", "stop"],
        &["pause", "x", "stop"],
        &["call", "x", "{}", "{}"],
        &["call", "h:1", "x", "--job-key", ""],
        &["sub", "127.0.0.1:7420"],
        &["emit", "localhost:7420", "a:b"],
        &["serve", "127.0.0.1:0", "--error-rate", "2"],
        &["serve", "127.0.0.1:0", "--ack-timeout", "0"],
        &["serve", "127.0.0.1:0", "--queue-max-count", "0"],
        &["proxy", "127.0.0.1:0"],
        &["completions", "tcsh"],
    ] {
        let human = run(args);
        assert_eq!(human.code, 2, "{args:?} {human:?}");
        assert_eq!(human.stdout, "", "{args:?}");
        assert!(human.stderr.starts_with("error: "), "{args:?} {human:?}");

        let json = run(&[args, &["--json"]].concat());
        assert_eq!(json.code, 2, "{args:?} {json:?}");
        let document = json.json();
        assert_eq!(document["exit"], 2, "{args:?}");
        assert_eq!(document["ok"], false, "{args:?}");
        assert!(
            document["error"]["message"]
                .as_str()
                .is_some_and(|text| !text.is_empty())
        );
        let mut lines = json
            .stderr
            .lines()
            .skip_while(|line| line.starts_with("warning: --json has no effect"));
        assert!(
            lines.next().unwrap().starts_with("error: "),
            "{args:?} {json:?}"
        );
    }
}

#[test]
fn an_ambiguous_address_is_answered_with_what_to_write() {
    let run = run(&["probe", "::1:7000"]);
    assert!(run.stderr.contains("[::1]:7000"), "{run:?}");
}

#[test]
fn habits_from_other_tools_are_answered_with_what_to_write() {
    for args in [
        &["serve", "7555"][..],
        &["probe", "7555"],
        &["proxy", "7555", "h:1"],
    ] {
        let run = run(args);
        assert_eq!(run.code, 2, "{run:?}");
        assert!(run.stderr.contains("write 127.0.0.1:7555"), "{run:?}");
    }
    let key = run(&["call", "add", "--key", "k"]);
    assert_eq!(key.code, 2, "{key:?}");
    assert!(key.stderr.contains("'--job-key'"), "{key:?}");
    assert_eq!(run(&["help"]).stdout, run(&["--help"]).stdout);
    assert_eq!(
        run(&["help", "call"]).stdout,
        run(&["call", "--help"]).stdout
    );
}

#[test]
fn an_app_id_of_256_bytes_is_refused_and_one_of_255_is_not() {
    let long = "a".repeat(256);
    assert_eq!(run(&["probe", UNRESOLVABLE, "--as", &long]).code, 2);
    assert_eq!(run(&["probe", UNRESOLVABLE, "--as", &long[1..]]).code, 3);
}

#[test]
fn a_log_goes_to_standard_error_and_has_no_colour_in_a_pipe() {
    let served = Served::start();
    let run = run(&["probe", &served.target, "-vv", "--json"]);
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(run.json()["ok"], true);
    assert!(run.stderr.contains("DEBUG"), "{run:?}");
    assert!(!run.stderr.contains('\u{1b}'), "{run:?}");
}

#[test]
fn each_v_tells_more_links_then_messages() {
    let served = Served::start();
    for (flag, levels) in [("-v", 1), ("-vv", 2)] {
        let log = run(&["probe", &served.target, flag]).stderr;
        let links = log.matches("nact:peer:connect").count();
        let messages = log.matches("message_type=register").count();
        assert_eq!(links, 1, "{log}");
        assert_eq!(messages, usize::from(levels > 1), "{log}");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn colour_is_for_terminals_and_for_who_asks() {
    let served = Served::start();
    let mut plain = crate::support::command();
    plain
        .args(["probe", &served.target, "-v"])
        .env_remove("NO_COLOR");
    let plain = crate::support::finish(plain.spawn().unwrap());
    assert!(plain.stderr.contains("DEBUG"), "{plain:?}");
    for text in [&plain.stdout, &plain.stderr] {
        assert!(!text.contains('\u{1b}'), "{plain:?}");
    }
    let asked = run(&["probe", &served.target, "-v", "--color", "always"]);
    for text in [&asked.stdout, &asked.stderr] {
        assert!(text.contains("\u{1b}["), "{asked:?}");
    }
    for (variables, is_coloured) in [(&[][..], true), (&[("NO_COLOR", "1")], false)] {
        let terminal = Terminal::start_with(&["explain", "4"], variables);
        let (code, screen, bytes) = terminal.finish_with_bytes();
        assert_eq!(code, 0, "{screen}");
        assert_eq!(bytes.contains("\u{1b}[1m"), is_coloured, "{bytes:?}");
    }
    let quiet = run(&["-q", "probe", &closed_port().to_string()]);
    assert!(quiet.stderr.starts_with("error: "), "{quiet:?}");
}
