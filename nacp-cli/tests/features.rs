//! Every build is a whole client, and names what it lacks. `.ci/release client` runs this without the default features.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use serde_json::Value;
use tempfile::TempDir;

const HAS_SERVER: bool = cfg!(feature = "server");

struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_nacp-cli"));
        command.args(line.split_whitespace()).current_dir(&self.0);
        command.env_clear().env("NACP_CONFIG", "absent");
        // Without these, Windows has no sockets and no temporary folder.
        let needed = ["SystemRoot", "TMP"].map(|name| Some((name, std::env::var_os(name)?)));
        command.envs(needed.into_iter().flatten());
        command
    }

    /// Returns the exit code, standard output and standard error.
    fn run(&self, line: &str) -> (i32, String, String) {
        let mut command = assert_cmd::Command::from_std(self.command(line));
        let ran = command.timeout(Duration::from_secs(60)).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (
            ran.status.code().unwrap(),
            text(ran.stdout),
            text(ran.stderr),
        )
    }

    /// Checks that `line` fails with the install command exactly if the feature was left out.
    #[track_caller]
    fn assert_needs(&self, line: &str, feature: &str, is_built: bool) {
        let (code, stdout, _) = self.run(&format!("--json {line}"));
        let remedy = format!(
            "needs the feature `{feature}`, which this build lacks; in a checkout, run `cargo install --locked --path nacp-cli`"
        );
        assert_eq!(stdout.contains(&remedy), !is_built, "{line}: {stdout}");
        if !is_built {
            let document: Value = serde_json::from_str(&stdout).unwrap();
            assert_eq!((code, &document["ok"]), (2, &false.into()), "{line}");
        }
    }

    /// Returns a running `serve` and its target.
    fn serve(&self, arguments: &str) -> (Server, String) {
        let mut command = self.command(&format!("serve --as peer -q {arguments}"));
        let mut server = Server(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(server.0.stdout.as_mut().unwrap()).lines();
        let target = lines.next().unwrap().unwrap();
        (server, target)
    }

    /// The client has no `keys` command.
    fn issue_certificate(&self) {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "ca");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        let uri = nacp::connection::Tls::uri_of(&"peer".parse().unwrap());
        params.subject_alt_names = vec![
            SanType::URI(uri.try_into().unwrap()),
            SanType::IpAddress([127, 0, 0, 1].into()),
        ];
        self.write("ca.pem", &ca.pem());
        self.write("peer.pem", &params.signed_by(&key, &ca).unwrap().pem());
        self.write("peer.key", &key.serialize_pem());
    }
}

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn every_build_probes_and_calls_over_tcp_tls_and_websocket() {
    let folder = Folder::new();
    folder.issue_certificate();
    let (plain, tls) = (("", ""), ("--cert peer.pem --key peer.key", "--ca ca.pem"));
    for (scheme, (identity, ca)) in [("tcp", plain), ("ws", plain), ("tls", tls), ("wss", tls)] {
        let (_server, target) = folder.serve(&format!("{scheme}://127.0.0.1:0 {identity}"));
        let probe = folder.run(&format!("probe {target} {ca}"));
        assert_eq!(probe.0, 0, "{probe:?}");
        let call = folder.run(&format!(r#"call -t {target} {ca} add {{"a":1,"b":2}}"#));
        assert_eq!((call.0, &*call.1), (0, "3\n"), "{call:?}");
    }
}

#[test]
fn a_bad_argument_is_rejected_with_or_without_validation() {
    let folder = Folder::new();
    let (_server, target) = folder.serve("127.0.0.1:0");
    let (code, stdout, _) = folder.run(&format!(r#"call --json -t {target} add {{"a":"x"}}"#));
    assert_eq!(code, 1);
    assert!(stdout.contains("processor-rejected"), "{stdout}");
    assert_eq!(
        stdout.contains("does not match the schema"),
        cfg!(feature = "validation")
    );
}

#[test]
fn every_build_has_the_client_commands() {
    for command in "probe ping call signal sub emit serve watch check decode".split(' ') {
        assert_eq!(
            Folder::new().run(&format!("{command} --help")).0,
            0,
            "{command}"
        );
    }
}

#[test]
fn an_omitted_command_names_the_install_command() {
    let folder = Folder::new();
    for command in ["console", "demo", "gateway", "hub", "keys", "work"] {
        folder.assert_needs(&format!("{command} --help"), "server", HAS_SERVER);
    }
    folder.assert_needs("help hub", "server", HAS_SERVER);
    folder.assert_needs("mcp --help", "mcp", cfg!(feature = "mcp"));
    folder.assert_needs("spool --help", "spool", cfg!(feature = "spool"));
    folder.assert_needs(
        "upgrade-store --help",
        "store-upgrade",
        cfg!(feature = "store-upgrade"),
    );
}

#[test]
fn the_overview_and_the_version_describe_the_build() {
    let [help, version] = ["--help", "--version"].map(|flag| Folder::new().run(flag).1);
    for text in ["nacp-cli demo", "serve gateway hub work"] {
        assert_eq!(help.contains(text), HAS_SERVER, "{help}");
    }
    for text in [help, version] {
        assert_eq!(
            text.contains("validation"),
            cfg!(not(feature = "validation")),
            "{text}"
        );
    }
}

#[test]
fn an_omitted_transport_names_the_install_command() {
    let line = format!("probe http://{}", nacp_test_support::port::closed_port());
    Folder::new().assert_needs(&line, "streamable-http", cfg!(feature = "streamable-http"));
}

#[test]
fn an_omitted_flag_names_the_install_command() {
    // A folder is no store, so a whole build exits too.
    Folder::new().assert_needs("serve 127.0.0.1:0 --store .", "server", HAS_SERVER);
}

#[test]
#[cfg(feature = "server")]
fn an_omitted_setting_names_the_install_command() {
    // Both values are invalid, so a whole build connects to nothing.
    let (folder, url) = (Folder::new(), "postgres://127.0.0.1/?sslmode=x");
    folder.write("hub.toml", &format!("[hub]\nstore = '{url}'"));
    folder.write("gateway.toml", "[nats]\nservers = []");
    for line in ["hub hub.toml", &format!("hub --job a --store {url}")] {
        folder.assert_needs(line, "postgres", cfg!(feature = "postgres"));
    }
    folder.assert_needs("gateway gateway.toml", "nats", cfg!(feature = "nats"));
}
