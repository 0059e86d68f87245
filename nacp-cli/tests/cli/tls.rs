//! Creating certificates with `keys`, using them with `--keys`, and certificate errors.

use std::fs;
use std::io::{BufRead as _, BufReader};
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::support::{Run, Served, closed_port, command, finish, run};

/// A folder with an authority, and certificates for some apps.
struct Keys(PathBuf);

impl Keys {
    fn new(name: &str, apps: &[&str]) -> Self {
        let folder = format!("nacp-cli-keys-{name}-{}", std::process::id());
        let keys = Self(std::env::temp_dir().join(folder));
        // It makes the folder.
        assert_eq!(run(&["keys", "--dir", keys.dir()]).code, 0);
        let made = keys.make(apps);
        assert_eq!(made.code, 0, "{made:?}");
        keys
    }

    fn make(&self, apps: &[&str]) -> Run {
        run(&[&["keys", "--dir", self.dir()], apps].concat())
    }

    fn dir(&self) -> &str {
        self.0.to_str().unwrap()
    }

    fn file(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// `worker` at a free port.
    fn worker(&self) -> Served {
        let args = ["tls://127.0.0.1:0", "--as", "worker", "--keys", self.dir()];
        let served = Served::start_with(&args);
        assert!(served.target.starts_with("worker@tls://127.0.0.1:"));
        served
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// What is said of a run that failed.
fn told(args: &[&str], code: i32) -> String {
    let run = run(args);
    assert_eq!(run.code, code, "{args:?} {run:?}");
    run.stderr
}

#[test]
fn a_second_authority_is_not_made_in_the_place_of_the_first() {
    let keys = Keys::new("second", &["worker"]);
    let again = run(&["keys", "--dir", keys.dir()]);
    assert_eq!(again.code, 8, "{again:?}");
    let told = format!("error: a CA already exists: {}\n", keys.file("ca.key"));
    assert!(again.stderr.starts_with(&told), "{again:?}");
    assert!(again.stderr.contains("`nacp-cli keys NAME`"), "{again:?}");
}

#[test]
fn the_first_encrypted_call_takes_two_commands_for_its_keys() {
    let keys = Keys::new("first", &["other"]);
    let made = keys.make(&["worker", "render/*", "a/b"]);
    let files =
        ["worker", "render@", "a+b"].map(|app| [".pem", ".key"].map(|end| [app, end].concat()));
    let files: Vec<_> = files.iter().flatten().map(|file| keys.file(file)).collect();
    assert!(made.stdout.lines().eq(&files), "{made:?}");
    #[cfg(unix)]
    for file in files {
        let mode = fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
    // A second authority would lock out every app that has a certificate.
    assert_eq!(run(&["keys", "--dir", keys.dir()]).code, 8);
    assert_eq!(keys.make(&["CA"]).code, 2);

    let served = keys.worker();
    for app in ["a/b", "render/*"] {
        let call = ["call", &served.target, "add", r#"{"a":1,"b":2}"#];
        let known = run(&[&call[..], &["--as", app, "--keys", keys.dir()]].concat());
        assert_eq!((known.code, known.stdout.as_str()), (0, "3\n"), "{known:?}");
    }
}

#[test]
fn whose_authority_is_not_trusted_and_what_helps_is_told() {
    let (ours, theirs) = (
        Keys::new("ours", &["worker"]),
        Keys::new("theirs", &["client"]),
    );
    let served = ours.worker();
    let target = served.target.as_str();
    let unknown = "error: connect: the peer's certificate was not issued by a trusted CA\n\
        hint: trust its CA with --ca FILE, or with --keys FOLDER if `nacp-cli keys` created it\n";
    assert_eq!(told(&["ls", target], 3), unknown);
    let of_theirs = ["ls", target, "--as", "client", "--keys", theirs.dir()];
    assert_eq!(told(&of_theirs, 3), unknown);

    let [ca, cert, key] = [
        ours.file("ca.pem"),
        theirs.file("client.pem"),
        theirs.file("client.key"),
    ];
    let distrusted = "error: register: the peer does not trust the CA that issued our certificate\n\
        hint: present a certificate that it trusts: --keys FOLDER --as NAME, or --cert FILE --key FILE\n";
    let args = [
        "ls", target, "--as", "client", "--ca", &ca, "--cert", &cert, "--key", &key,
    ];
    assert_eq!(told(&args, 3), distrusted);
}

#[test]
fn who_has_no_certificate_is_told_who_has_one() {
    let keys = Keys::new("who", &["worker", "client", "render/*"]);
    let served = keys.worker();
    let target = served.target.as_str();
    let hint = "hint: choose an identity with --as; available: client, render/*, worker\n";
    for own in [&[][..], &["--as", "bob"]] {
        let args = [&["ls", target, "--keys", keys.dir()], own].concat();
        let told = told(&args, 2);
        assert!(told.contains("has no certificate"), "{told}");
        assert!(told.ends_with(hint), "{told}");
    }
    let nobody = told(&["serve", "tls://127.0.0.1:0", "--keys", keys.dir()], 2);
    assert!(nobody.ends_with(hint), "{nobody}");
}

#[test]
fn a_typed_option_for_tls_refuses_a_target_without_it() {
    let keys = Keys::new("unused", &["client"]);
    let (plain, web) = (Served::start(), Served::start_with(&["ws://127.0.0.1:0"]));
    for (served, option, value) in [
        (&plain, "--keys", keys.dir()),
        (&plain, "--ca", &keys.file("ca.pem")),
        (&web, "--keys", keys.dir()),
    ] {
        let expected = format!(
            "error: `{}` would not be encrypted, although {option} is given\n\
             hint: use tls:// or wss://, or omit {option} for plain text\n",
            served.address()
        );
        let call = ["call", &served.target, "echo", option, value];
        assert_eq!(told(&call, 2), expected);
    }
    // The variable serves many commands, and loopback needs neither encryption nor a certificate.
    let mut ls = command();
    ls.args(["ls", "-q", &plain.target])
        .env("NACP_KEYS", keys.dir());
    let listed = finish(ls.spawn().unwrap());
    assert_eq!((listed.code, &*listed.stderr), (0, ""));
    let mixed = format!(
        "nacp-cli-serve@tls://{},tcp://{}",
        closed_port(),
        plain.address()
    );
    told(&["ls", &mixed, "--keys", keys.dir(), "--as", "client"], 0);
}

#[test]
fn a_target_that_is_dialled_without_its_tls_is_told_with_it() {
    let keys = Keys::new("plain", &["worker", "client"]);
    let served = keys.worker();
    let address = served.address().strip_prefix("tls://").unwrap();
    let named = told(&["ls", &format!("worker@{address}")], 7);
    let hint = format!("hint: try TLS: worker@tls://{address}\n");
    assert!(named.ends_with(&hint), "{named}");
    let nameless = told(&["ls", address], 7);
    let hint = format!("try TLS, with the app's id: gateway@tls://{address}\n");
    assert!(nameless.ends_with(&hint), "{nameless}");

    let plain = Served::start();
    let encrypted = format!("worker@tls://{}", plain.address());
    let reset = told(
        &["ls", &encrypted, "--keys", keys.dir(), "--as", "client"],
        3,
    );
    let hint = format!(
        "does it speak TLS? Without it, the address is {}\n",
        plain.address()
    );
    assert!(reset.ends_with(&hint), "{reset}");
}

#[test]
fn with_certificates_serve_gives_each_client_its_own_keys_and_its_clock() {
    let keys = Keys::new("isolated", &["worker", "ann", "bob"]);
    let served = keys.worker();
    // A shared key with another argument would be refused.
    for (name, argument) in [
        ("ann", r#"{"from":1,"ms":0}"#),
        ("bob", r#"{"from":2,"ms":0}"#),
    ] {
        let own = ["-t", &served.target, "--as", name, "--keys", keys.dir()];
        told(
            &[&["call", "countdown", argument, "--job-key", "k"], &own[..]].concat(),
            0,
        );
        let heard = run(&[&["sub", "-n", "1"], &own[..]].concat());
        assert!(heard.stdout.starts_with("clock:tick "), "{heard:?}");
    }
}

#[test]
fn with_certificates_emit_serves_only_the_subscribers_that_have_one() {
    let keys = Keys::new("emit", &["source", "ann"]);
    let mut emit = command();
    emit.args([
        "emit",
        "--listen",
        "tls://127.0.0.1:0",
        "order:7:paid",
        "9",
        "--timeout",
        "1m",
    ]);
    let mut emit = emit
        .args(["--as", "source", "--keys", keys.dir()])
        .spawn()
        .unwrap();
    let note = BufReader::new(emit.stderr.as_mut().unwrap()).lines().next();
    let target = note.unwrap().unwrap().replace("listening on ", "");
    let sub = ["sub", "-n", "1", "order:*:*", "-t", &target, "--as", "ann"];
    told(&[&sub[..], &["--ca", &keys.file("ca.pem")]].concat(), 4);
    let heard = run(&[&sub[..], &["--keys", keys.dir()]].concat());
    assert_eq!(heard.stdout, "order:7:paid 9\n", "{heard:?}");
    assert_eq!(finish(emit).code, 0);
}

#[test]
fn top_listens_beyond_loopback_with_certificates() {
    let keys = Keys::new("top", &["top"]);
    let top = [
        "top",
        "--once",
        "--listen",
        "tls://0.0.0.0:0",
        "--as",
        "top",
    ];
    assert_eq!(told(&[&top[..], &["--keys", keys.dir()]].concat(), 0), "");
    // A certificate of its own authenticates no client.
    let own = [
        "--cert",
        &keys.file("top.pem"),
        "--key",
        &keys.file("top.key"),
    ];
    assert!(told(&[&top[..], &own].concat(), 2).contains("without authentication"));
}

#[test]
fn no_output_shows_the_query_of_a_target() {
    let served = Served::start_with(&["ws://127.0.0.1:0"]);
    let target = format!("{}/path?token=sesame", served.target.trim_end_matches('/'));
    assert!(!told(&["probe", "ftp://host/?token=sesame"], 2).contains("sesame"));
    for scheme in ["ws://", "wss://", "http://", "https://"] {
        let target = target.replace("ws://", scheme);
        for command in [
            &["probe"][..],
            &["probe", "--json"],
            &["check", "--json"],
            &["ls", "-v"],
        ] {
            let ran = run(&[command, &["-t", &target]].concat());
            assert!(
                ran.code != 2 && !format!("{}{}", ran.stdout, ran.stderr).contains("sesame"),
                "{ran:?}"
            );
        }
    }
}
