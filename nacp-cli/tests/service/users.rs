//! Who a service's callers are, and what each may do without a grant.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::{io, thread};

use nacp::connection::Tls;
use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, NApp};
use serde::de::IgnoredAny;
use serde_json::json;

use crate::hub::{history, result, submit, worker};
use crate::support::{Folder, OPEN, PLAIN, Service, app};

const HUB: &str = "hub.store = 'jobs.redb'\nhub.jobs.train = {}\n";
const SECRETS: &str = "apps.ann.secret-file = 's'\napps.bob.secret-file = 's'\n";

fn start(folder: &Folder, config: &str) -> Service {
    folder.write("s", "sesame");
    folder.write("service.toml", config);
    folder.spawn(&mut folder.command("hub service.toml"))
}

async fn login(service: &Service, name: &str) -> NApp {
    service.admit(app(name).auth("sesame")).await.unwrap()
}

/// Returns whether `other` shares the key of `owner`'s job, lists that job, and can abort it.
async fn reach(owner: &NApp, other: &NApp, key: &str) -> [bool; 3] {
    let job = submit(owner, key, "").await.unwrap();
    let lists = history(other).await.iter().any(|it| it.id == job.id);
    let controls = other.steer("hub", &job.id, Signal::Pause).await.is_ok();
    let shares = submit(other, key, "").await.is_ok_and(|it| it.id == job.id);
    [shares, lists, controls]
}

async fn may_list_links(caller: &NApp, service: &str) -> bool {
    let links = caller.request::<IgnoredAny>(service, "NApp.links", &());
    links.await.is_ok()
}

#[tokio::test]
async fn callers_are_the_local_user_only_at_a_local_service_without_credentials() {
    let web = "listen = 'ws://127.0.0.1:0'\neverybody = true\n";
    for (config, is_local) in [
        (OPEN.to_owned(), true),
        (web.to_owned(), true),
        (format!("{OPEN}apps.other.secret-file = 's'\n"), false),
        (format!("{OPEN}apps.other.user = 0\n"), false),
        (format!("{web}origins = ['https://example.org']\n"), false),
        (format!("{web}trusted-proxies = ['127.0.0.1']\n"), false),
    ] {
        let folder = Folder::new();
        let hub = start(&folder, &format!("{config}{HUB}"));
        let (ann, bob) = (login(&hub, "ann").await, login(&hub, "bob").await);
        // Strangers share their keys, too.
        let expected = [true, is_local, is_local];
        assert_eq!(reach(&ann, &bob, "k").await, expected, "{config}");
        assert_eq!(may_list_links(&bob, "hub").await, is_local, "{config}");
    }
}

#[tokio::test]
async fn an_app_with_a_credential_reaches_the_jobs_of_another_only_by_a_grant() {
    let folder = Folder::new();
    let config = format!("{PLAIN}{HUB}{SECRETS}");
    let hub = start(&folder, &config);
    let (ann, bob) = (login(&hub, "ann").await, login(&hub, "bob").await);
    assert_eq!(reach(&ann, &bob, "k").await, [false; 3]);
    assert!(bob.subscribe("hub", "a:*").await.is_err());
    hub.reload(&format!(
        "{config}apps.'*'.run = '*'\napps.bob.control = '*'"
    ));
    assert_eq!(reach(&ann, &bob, "l").await, [false, true, true]);
    assert_eq!(reach(&bob, &ann, "m").await, [false; 3]);
    assert!(bob.subscribe("hub", "a:*").await.is_ok() && may_list_links(&bob, "hub").await);
}

#[tokio::test]
async fn the_apps_of_a_prefix_are_one_owner_by_its_credential_or_by_shared_jobs() {
    let own = "apps.'team/a'.secret-file = 's'\napps.'team/b'.secret-file = 's'\n";
    let prefix = "apps.'team/*'.secret-file = 's'\n";
    for (apps, is_shared) in [
        (prefix.to_owned(), true),
        (format!("{prefix}apps.'team/*'.shared-jobs = false"), false),
        (format!("{prefix}apps.'team/b'.secret-file = 's'"), false),
        (own.to_owned(), false),
        (format!("{own}apps.'team/*'.shared-jobs = true"), true),
    ] {
        let folder = Folder::new();
        let hub = start(&folder, &format!("{PLAIN}{HUB}{apps}"));
        let (a, b) = (login(&hub, "team/a").await, login(&hub, "team/b").await);
        assert_eq!(reach(&a, &b, "k").await, [is_shared; 3], "{apps}");
    }
}

#[tokio::test]
async fn the_certificate_of_a_prefix_is_one_owner_and_a_stranger_is_not_part_of_it() {
    let folder = Folder::new();
    folder.keys(".", "hub team/*");
    let top = "listen = 'tls://127.0.0.1:0'\neverybody = true\ntls.keys = '.'\n";
    let apps = "apps.'team/*'.shared-jobs = true";
    for apps in ["", apps] {
        let hub = start(&folder, &format!("{top}{HUB}{apps}"));
        let member = || app("team/*").tls(Tls::from_folder(folder.path(""), "team/*"));
        let member = || member().names_in(folder.path("names"));
        let (a, b) = (hub.admit(member()).await, hub.admit(member()).await);
        let (a, b) = (a.unwrap(), b.unwrap());
        let stranger = app("team/c").tls(Tls::new().authorities(folder.path("ca.pem")));
        let stranger = hub.admit(stranger).await.unwrap();
        assert_eq!(reach(&a, &b, &format!("k{apps}")).await, [true; 3]);
        assert_eq!(reach(&a, &stranger, &format!("l{apps}")).await, [false; 3]);
    }
}

#[tokio::test]
async fn a_worker_without_offer_gets_no_job_until_the_logged_line_is_added() {
    let folder = Folder::new();
    let config = format!("{PLAIN}{HUB}{SECRETS}apps.'*'.run = '*'\napps.ann.control = '*'\n");
    let hub = start(&folder, &config);
    let _bob = hub.admit(worker("bob").auth("sesame")).await.unwrap();
    let ann = login(&hub, "ann").await;
    hub.wait_for_log(r#"add `offer = ["train"]` under [apps."bob"]"#)
        .await;
    submit(&ann, "k", "card").await.unwrap();
    assert_eq!(ann.queues("hub").await.unwrap()[0].workers.len(), 0);
    hub.reload(&format!("{config}apps.bob.offer = ['train']"));
    assert_eq!(result(&ann, "k").await.unwrap(), "card");
}

#[tokio::test]
async fn a_reload_that_ends_the_local_user_disconnects_it() {
    let folder = Folder::new();
    let hub = start(&folder, &format!("{OPEN}{HUB}"));
    let _guest = login(&hub, "guest").await;
    let reloaded = hub.reload(&format!("{OPEN}{HUB}{SECRETS}"));
    assert_eq!(reloaded["disconnected"], json!(["guest"]));
    let (ann, other) = (login(&hub, "ann").await, login(&hub, "other").await);
    assert_eq!(reach(&ann, &other, "k").await, [false; 3]);
}

#[test]
fn a_file_that_would_allow_more_than_it_seems_to_is_refused_with_the_remedy() {
    let folder = Folder::new();
    let (run, offer) = ("add `run = []` for no job", "add `offer = []` for no name");
    for (apps, code, message) in [
        ("a.private-keys = true", 2, "remove `private-keys` from `a`"),
        ("'*'.private-keys = false", 2, "remove `private-keys`"),
        ("a.run = 'train'", 2, run),
        ("a.watch = 'train'", 2, run),
        ("'*'.control = 'train'", 2, run),
        ("a.control = 'train'\n'*'.run = []", 0, ""),
        ("a.offer = 'train'", 2, offer),
        ("a.offer = 'train'\n'*'.offer = []", 0, ""),
        // Here callers are strangers, which offer nothing by default.
        ("a = { offer = 'train', user = 0 }", 0, ""),
    ] {
        folder.write("hub.toml", format!("{OPEN}{HUB}[apps]\n{apps}"));
        folder.assert_run("hub hub.toml --check", code, message);
    }
}

/// Returns the address of a proxy that adds `X-Forwarded-For` to one WebSocket handshake.
fn forward_once(upstream: &str) -> String {
    let mut server = TcpStream::connect(upstream).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        let (mut request, mut line) = (BufReader::new(client.try_clone().unwrap()), String::new());
        request.read_line(&mut line).unwrap();
        write!(server, "{line}X-Forwarded-For: 192.0.2.1\r\n").unwrap();
        let mut response = server.try_clone().unwrap();
        thread::spawn(move || {
            let _ = io::copy(&mut response, &mut client);
            client.shutdown(Shutdown::Write)
        });
        io::copy(&mut request, &mut server)
    });
    address.to_string()
}

#[tokio::test]
async fn a_local_service_refuses_a_forwarded_app_and_logs_the_line_that_admits_it() {
    let remedy = r#"trusted-proxies = ["127.0.0.1"]"#;
    for (line, is_admitted) in [("", false), (remedy, true)] {
        let folder = Folder::new();
        let config = format!("listen = 'ws://127.0.0.1:0'\neverybody = true\n{line}");
        let gateway = folder.gateway(&config);
        let proxy = forward_once(gateway.address().split('/').nth(2).unwrap());
        let far = app("far").start().await.unwrap();
        let connected = far.connect(format!("gateway@ws://{proxy}")).await;
        assert_eq!(connected.is_ok(), is_admitted, "{connected:?}");
        if !is_admitted {
            gateway.wait_for_log(remedy).await;
        }
    }
}

#[tokio::test]
async fn an_app_behind_a_gateway_keeps_its_users_apart() {
    let folder = Folder::new();
    folder.write("s", "sesame");
    let apps = "apps.bank.secret-file = 's'\napps.'team/*'.secret-file = 's'\n";
    let gateway = folder.gateway(&format!("{PLAIN}{SECRETS}{apps}apps.ann.watch = '*'"));
    let statement = async |ctx: JobContext, (): ()| Ok::<_, HandlerError>(ctx.caller().to_string());
    let bank = app("bank").auth("sesame").job("statement", statement);
    let _bank = gateway.admit(bank).await.unwrap();
    for (name, expected) in [
        ("ann", "ann"),
        ("bob", "bob"),
        ("team/a", "team/a"),
        ("team/b", "team/a"),
    ] {
        let caller = login(&gateway, name).await;
        let job = caller.run("bank", "statement", &()).key("may");
        let got: String = job.await.unwrap().response().await.unwrap();
        assert_eq!(got, expected);
        assert_eq!(may_list_links(&caller, "gateway").await, name == "ann");
    }
}
