//! The keys that take effect at a start, and that a reload only reports.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{DEADLINE, Folder, OPEN, Service, app, until};

const WEB: &str = "listen = 'WS://127.0.0.1:0/'\neverybody = true\n";

#[tokio::test]
async fn a_reload_names_the_keys_that_need_a_restart_and_applies_the_rest() {
    let (folder, nats) = (Folder::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let gateway = folder.gateway(WEB);
    let nats = format!("{{ servers = ['{}'] }}", nats.local_addr().unwrap());
    for (key, value) in [
        ("name", "'other'"),
        ("metrics", "'127.0.0.1:0'"),
        ("memory-max", "'2GiB'"),
        ("grace", "'1s'"),
        ("metered", "true"),
        ("compress", "true"),
        ("heartbeat", "'4m'"),
        ("overflow", "'strict'"),
        ("origins", "['*']"),
        ("trusted-proxies", "['127.0.0.1']"),
        ("nats", &nats),
    ] {
        // A second reload must not take the first for applied.
        for _ in 0..2 {
            assert_eq!(
                gateway.reload(&format!("{WEB}{key} = {value}"))["needs_restart"],
                json!([key])
            );
        }
    }
    assert_eq!(
        gateway.reload(&format!("{WEB}name = 'gateway'"))["failure"],
        json!(null)
    );
    let _guest = gateway.admit(app("guest")).await.unwrap();
    let reloaded = gateway.reload("listen = 'unix:socket'\napps.a.user = 0");
    assert_eq!(
        reloaded["failure"],
        "reloaded, except for keys that need a restart: listen"
    );
    assert_eq!(reloaded["disconnected"], json!(["guest"]));
}

#[test]
fn name_listen_metrics_and_memory_max_take_effect() {
    let folder = Folder::new();
    for (size, bytes) in [
        ("'2GiB'", 2_u64 << 30),
        ("'1.6 GB'", 1_600_000_000),
        ("'512Mi'", 512 << 20),
        ("67108864", 64 << 20),
    ] {
        let gateway = folder.gateway(&format!("name = 'edge'\nlisten = ['tcp://127.0.0.1:0/']\nmetrics = 'localhost:0'\neverybody = true\nmemory-max = {size}"));
        let probe = folder
            .command(&format!("probe {} --json", gateway.address()))
            .output()
            .unwrap();
        let probe: Value = serde_json::from_slice(&probe.stdout).unwrap();
        assert_eq!(probe["peer"]["app"], "edge");
        assert_eq!(probe["peer"]["max_message_bytes"], bytes / 8);
        assert_eq!(gateway.get("/ready"), (200, "ready\n".to_owned()));
        assert_eq!(gateway.log(), "", "an ordinary client causes no warning");
    }
}

#[tokio::test]
async fn grace_limits_how_long_an_offline_app_is_remembered() {
    let folder = Folder::new();
    let gateway = folder.gateway(&format!("{OPEN}grace = '50ms'"));
    gateway.admit(app("a")).await.unwrap().terminate_now();
    // With the default of two minutes, this would time out.
    for state in ["online", "offline"] {
        gateway
            .wait_for_metric(&format!(
                "nacp_links{{app=\"gateway\",state=\"{state}\"}} 0"
            ))
            .await;
    }
}

#[tokio::test]
async fn metered_lengthens_the_heartbeat_and_other_keys_override_it() {
    let folder = Folder::new();
    for keys in [
        "metered = true",
        "metered = true\ngrace = '2m'\nheartbeat = '1m'",
    ] {
        let gateway = folder.gateway(&format!("{OPEN}{keys}"));
        let _guest = gateway.admit(app("a")).await.unwrap();
    }
    folder.write(
        "service.toml",
        format!("{OPEN}metered = true\ngrace = '2m'"),
    );
    let short = "the grace period of 120s would end before the next heartbeat in 600s";
    folder.assert_run("gateway service.toml", 2, short);
    folder.assert_run("gateway service.toml --check", 2, short);
}

#[tokio::test]
async fn compress_is_offered_by_a_gateway_and_a_hub_and_shown_by_the_probe() {
    let hub = "[hub]\nstore = 'hub.redb'\njobs.a = {}";
    for (role, keys, offers) in [
        ("gateway", String::new(), false),
        ("gateway", "compress = true".to_owned(), true),
        ("hub", format!("compress = true\n{hub}"), true),
    ] {
        let folder = Folder::new();
        folder.write("service.toml", format!("{OPEN}{keys}"));
        let service = folder.spawn(&mut folder.command(&format!("{role} service.toml")));
        let probe = format!("probe {} --json", service.address());
        let probe = folder.command(&probe).output().unwrap();
        let report: Value = serde_json::from_slice(&probe.stdout).unwrap();
        assert_eq!(report["peer"]["compression"], offers);
        assert_eq!(
            report["stages"].to_string().contains("offers compression"),
            offers
        );
        let client = service.admit(app("a").compress()).await.unwrap();
        assert_eq!(client.links()[0].bytes_saved.is_some(), offers);
    }
}

#[test]
fn a_context_compresses_and_the_links_show_the_bytes_saved() {
    let folder = Folder::new();
    let gateway = folder.gateway(&format!("{OPEN}compress = true"));
    folder.write("cli.toml", "[context.c]\ncompress = true\n");
    folder.chmod("cli.toml", 0o600);
    let call = format!("call NApp.links -t {} --context c", gateway.address());
    let output = folder
        .command(&call)
        .env("NACP_CONFIG", "cli.toml")
        .output()
        .unwrap();
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(answer["links"][0]["bytesSaved"].is_i64(), "{output:?}");
}

#[test]
fn metered_lengthens_a_hubs_lease_unless_that_is_set() {
    let folder = Folder::new();
    let hub = format!("{OPEN}metered = true\n[hub]\nstore = 'hub.redb'\njobs.a = {{}}\n");
    let hub_with = |lease: &str| format!("{hub}lease = '{lease}'");
    folder.write("service.toml", &hub);
    let service = folder.spawn(&mut folder.command("hub service.toml"));
    for (lease, differs) in [("15m", json!([])), ("30s", json!(["hub"]))] {
        assert_eq!(service.reload(&hub_with(lease))["needs_restart"], differs);
    }
}

#[tokio::test]
async fn overflow_selects_the_policy_and_the_flag_overrides_the_key() {
    let folder = Folder::new();
    folder.write("strict.toml", format!("{OPEN}overflow = 'strict'"));
    // Only a policy that evicts while online announces `wire` 2.
    for (command, wire) in [
        ("serve 127.0.0.1:0", 4),
        ("serve 127.0.0.1:0 --overflow strict", 2),
        ("gateway strict.toml", 2),
        ("gateway strict.toml --overflow wait", 4),
    ] {
        let service = folder.spawn(&mut folder.command(command));
        let (sender, answers) = std::sync::mpsc::channel();
        let client = app("a").start().await.unwrap();
        let address = service.started["address"]
            .as_str()
            .unwrap_or_else(|| service.address());
        let connect = client.connect(address).on_stage(move |stage| {
            if let nacp::connection::ConnectStage::Answered {
                answer: Ok(info), ..
            } = stage
            {
                sender.send(info.native.unwrap().wire).unwrap();
            }
        });
        connect.await.unwrap();
        assert_eq!(answers.try_recv(), Ok(wire), "{command}");
    }
    folder.assert_run("hub strict.toml --store s --job j", 2, "only for a gateway");
    folder.assert_run("serve --overflow drop", 2, "wait, evict or strict");
}

/// Returns the status of a WebSocket handshake from a page behind a proxy.
fn upgrade(gateway: &Service, origin: &str) -> String {
    let mut stream = TcpStream::connect(gateway.address().trim_start_matches("ws://")).unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nOrigin: {origin}\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut status = String::new();
    stream.take(12).read_to_string(&mut status).unwrap();
    status.split_off(9)
}

#[tokio::test]
async fn origins_and_trusted_proxies_take_effect() {
    let folder = Folder::new();
    for (proxies, source) in [("[]", "127.0.0.1"), ("['127.0.0.0/8']", "192.0.2.7")] {
        let gateway = folder.gateway(&format!(
            "{WEB}origins = ['https://example.org']\ntrusted-proxies = {proxies}"
        ));
        assert_eq!(upgrade(&gateway, "https://example.org"), "101");
        assert_eq!(upgrade(&gateway, "https://example.com"), "403");
        gateway
            .wait_for_log(&format!("refused from={source}:"))
            .await;
    }
}

#[tokio::test]
async fn refused_origins_obey_the_log_rate_limit() {
    let folder = Folder::new();
    let gateway = folder.gateway(&format!("{WEB}metrics = '127.0.0.1:0'"));
    for n in 0..30 {
        assert_eq!(upgrade(&gateway, &format!("https://{n}.example")), "403");
    }
    gateway
        .wait_for_metric("nacp_reports_total{app=\"gateway\",reason=\"handshake-failed\"} 30")
        .await;
    // Another thread writes the log.
    until("four warnings", || gateway.log().lines().count() >= 4).await;
    assert_eq!(gateway.log().lines().count(), 4);
}

#[test]
fn systemd_is_notified_of_each_state() {
    let folder = Folder::new();
    let systemd = UnixDatagram::bind(folder.path("notify")).unwrap();
    systemd.set_read_timeout(Some(DEADLINE)).unwrap();
    folder.write("service.toml", OPEN);
    let gateway = folder.spawn(
        folder
            .command("gateway service.toml")
            .env("NOTIFY_SOCKET", folder.path("notify")),
    );
    gateway.reload(OPEN);
    gateway.signal(Signal::TERM);
    for state in ["READY=1", "RELOADING=1", "READY=1", "STOPPING=1"] {
        let mut message = [0; 100];
        systemd.recv(&mut message).unwrap();
        assert!(message.starts_with(state.as_bytes()), "{state}");
    }
}

#[tokio::test]
async fn memory_pressure_disconnects_and_logs_only_the_app_at_fault() {
    let folder = Folder::new();
    let gateway = folder.gateway(&format!("{OPEN}memory-max = '2MiB'"));
    let modest = gateway.admit(app("modest")).await.unwrap();
    let greedy = gateway.admit(app("greedy")).await.unwrap();
    let mut held = Vec::new();
    while !gateway.log().contains("within memory_max app=greedy") {
        assert!(held.len() < 4096, "the gateway holds more than its limit");
        held.push(
            greedy
                .subscribe("gateway", &format!("{:01000}", held.len()))
                .await,
        );
    }
    modest.heartbeat("gateway").await.unwrap();
    assert!(!gateway.log().contains("modest"));
}

#[tokio::test]
async fn shutdown_succeeds_although_an_app_does_not_respond() {
    let folder = Folder::new();
    let mut gateway = folder.gateway(OPEN);
    let _app = gateway.admit(app("a")).await.unwrap();
    gateway.signal(Signal::TERM);
    // This blocks the only thread on which the app could respond.
    assert_eq!(gateway.process.0.wait().unwrap().code(), Some(0));
}
