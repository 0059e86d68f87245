//! Secret files, certificate errors and the log of a running server.

use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStdout};

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::Value;

use crate::every::folder;
use crate::input::{assert_fails, encodings};
use crate::support::system::set_mode;
use crate::support::{Run, command, finish, signal, stay_silent};

const TCP: &str = "listen = ['127.0.0.1:0']\n";
const TLS: &str = "listen = ['tls://127.0.0.1:0']\n[tls]\n";

/// The working folder of a gateway and its clients.
struct Site(String);

/// A command that prints JSON Lines, killed on drop.
struct Running(Child, Lines<BufReader<ChildStdout>>);

impl Site {
    fn write(&self, name: &str, contents: impl AsRef<[u8]>, mode: u32) {
        let path = format!("{}/{name}", self.0);
        let _ = fs::remove_file(&path);
        fs::write(&path, contents).unwrap();
        set_mode(path, mode);
    }

    fn spawn(&self, line: &str) -> Child {
        command()
            .args(line.split(' '))
            .current_dir(&self.0)
            .spawn()
            .unwrap()
    }

    fn run(&self, line: &str) -> Run {
        finish(self.spawn(line))
    }

    fn stream(&self, line: &str) -> Running {
        let mut child = self.spawn(&format!("{line} --json"));
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Running(child, lines)
    }

    fn check(&self, config: &str) -> Run {
        self.write("g.toml", config, 0o600);
        self.run("gateway g.toml --check")
    }

    /// Starts a gateway, and returns it with its address.
    fn start(&self, config: impl AsRef<[u8]>) -> (Running, String) {
        self.write("g.toml", config, 0o600);
        let mut gateway = self.stream("gateway g.toml");
        let first = gateway.next();
        assert_eq!(first["event"], "listening", "{first}");
        (gateway, first["addresses"][0].as_str().unwrap().to_owned())
    }

    /// Creates a CA with certificates for `gateway` and `a`.
    fn keys(&self, name: &str) {
        fs::create_dir(format!("{}/{name}", self.0)).unwrap();
        for apps in ["", " gateway a"] {
            assert_eq!(self.run(&format!("keys --dir {name}{apps}")).code, 0);
        }
    }

    fn expired_certificate(&self) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.not_after = date_time_ymd(2001, 1, 1);
        self.write("old.pem", params.self_signed(&key).unwrap().pem(), 0o600);
        self.write("old.key", key.serialize_pem(), 0o600);
    }
}

impl Running {
    fn next(&mut self) -> Value {
        serde_json::from_str(&self.1.next().unwrap().unwrap()).unwrap()
    }

    fn stop_and_read_log(mut self) -> String {
        signal(self.0.id(), "INT");
        std::io::read_to_string(self.0.stderr.take().unwrap()).unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn secret_files_are_judged_by_content_and_mode() {
    let site = Site(folder());
    for (secret, mode, code, message) in [
        ("s", 0o440, 0, ""),
        #[cfg(unix)]
        ("s", 0o644, 0, "warning: every user can read"),
        #[cfg(unix)]
        ("s", 0o666, 8, "every user can change"),
        ("", 0o600, 8, "the secret is empty"),
        ("\u{feff} \r\n", 0o600, 8, "the secret is empty"),
    ] {
        site.write("s", secret, mode);
        let run = site.check(&format!("{TCP}apps.a.secret-file = 's'"));
        assert_eq!(
            (run.code, run.stderr.is_empty()),
            (code, message.is_empty()),
            "{run:?}"
        );
        assert!(run.stderr.contains(message), "{run:?}");
    }
}

#[test]
fn secrets_may_have_any_encoding() {
    let site = Site(folder());
    site.write("clean", "sésame", 0o600);
    let config = format!("{TCP}apps.a.secret-file = 's'");
    for secret in encodings("sésame") {
        site.write("s", secret, 0o600);
        let (_gateway, at) = site.start(&config);
        assert_eq!(
            site.run(&format!("ls gateway@{at} --as a --auth-file clean"))
                .code,
            0
        );
    }
}

#[test]
fn an_expired_client_certificate_is_named_as_the_cause() {
    let site = Site(folder());
    site.keys("k");
    site.expired_certificate();
    let (_gateway, at) = site.start(format!("{TLS}keys = 'k'"));
    let run = site.run(&format!(
        "ls gateway@{at} --ca k/ca.pem --cert old.pem --key old.key"
    ));
    assert_fails(&run, 3, "rejected our certificate as expired");
    assert!(!run.stderr.contains("port"), "{run:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn the_default_log_has_faults_up_to_a_limit_and_no_ordinary_connections() {
    let site = Site(folder());
    let (gateway, at) = site.start(format!("{TCP}everybody = true"));
    assert_eq!(site.run(&format!("probe {at}")).code, 0);
    for _ in 0..30 {
        let mut stream = TcpStream::connect(&at).unwrap();
        stream.write_all(&[1; 32]).unwrap();
        stay_silent(stream);
    }
    let log = gateway.stop_and_read_log();
    assert_eq!(log.matches("bad-magic").count(), 20, "{log}");
    assert_eq!(log.lines().count(), 21, "{log}");
}
