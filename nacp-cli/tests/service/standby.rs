//! Two hubs on a real PostgreSQL server.

use nacp_test_support::postgres::Server;
use rustix::process::Signal;
use serde_json::json;

use crate::hub::{result, submit, worker};
use crate::support::{Folder, OPEN, app};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_idle_hub_and_its_standby_show_that_the_database_is_down() {
    let (folder, mut server) = (Folder::new(), Server::new().await);
    folder.write("service.toml", OPEN);
    let url = server.url();
    let start = || {
        let mut command = folder.command("hub service.toml --job train");
        folder.spawn(command.env("NACP_HUB_STORE", &url))
    };
    let mut active = start();
    active.started = active.event();
    let standby = start();
    let hubs = [
        (&active, "the store is failing: "),
        (&standby, "standby, and the store is failing: "),
    ];
    server.stop();
    for (hub, reason) in hubs {
        hub.wait_for_metric("nacp_store_failing{app=\"hub\"} 1")
            .await;
        let (status, text) = hub.get("/ready");
        assert!(status == 503 && text.starts_with(reason), "{status} {text}");
    }
    // So does a hub that starts during the outage.
    drop((active, standby));
    let hub = start();
    hub.wait_for_metric("nacp_store_failing{app=\"hub\"} 1")
        .await;
    server.start().await;
    hub.wait_for_metric("nacp_active{app=\"hub\"} 1").await;
    assert_eq!(hub.get("/ready"), (200, "ready\n".to_owned()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_standby_listens_only_after_a_takeover_and_the_fenced_hub_exits() {
    let (folder, mut server) = (Folder::new(), Server::new().await);
    // The reload adds a credential. The first one would make a stranger of the caller, who is to keep its keys.
    let file = format!("{OPEN}apps.other.user = 4000001\napps.'*'.offer = '*'\n");
    folder.write("service.toml", &file);
    let url = server.url();
    let start = |socket| {
        let args = format!(
            "hub service.toml -v --job train --listen unix:{}",
            folder.path(socket).display()
        );
        folder.spawn(folder.command(&args).env("NACP_HUB_STORE", &url))
    };
    server.stop();
    let mut first = start("first");
    first.wait_for_log("waiting for PostgreSQL").await;
    server.start().await;
    first.started = first.event();
    submit(&first.admit(app("caller")).await.unwrap(), "k", "done")
        .await
        .unwrap();

    let mut second = start("second");
    assert_eq!(second.started["event"], "standby");
    assert_eq!(
        second.reload(&format!("{file}apps.listed.user = 4000000"))["failure"],
        json!(null)
    );
    folder.assert_run(
        &format!("hub service.toml --job train --store {url} --check"),
        0,
        "",
    );
    assert_eq!(second.get("/ready"), (503, "standby\n".to_owned()));
    second.wait_for_metric("nacp_active{app=\"hub\"} 0").await;
    assert!(!folder.path("second").exists());

    first.signal(Signal::STOP);
    second.started = second.event();
    assert_eq!(second.get("/ready").0, 200);
    assert!(second.admit(app("listed")).await.is_none());
    let _worker = second.admit(worker("worker")).await.unwrap();
    assert_eq!(
        result(&second.admit(app("caller")).await.unwrap(), "k")
            .await
            .unwrap(),
        "done"
    );

    first.signal(Signal::CONT);
    assert_eq!(first.event()["error"]["reason"], "fenced");
    assert_eq!(first.process.0.wait().unwrap().code(), Some(6));
    assert!(!(first.log() + &second.log()).contains("secret"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_hub_with_another_name_is_refused_unless_it_says_that_it_is_renamed() {
    let (folder, server) = (Folder::new(), Server::new().await);
    let hub = format!("hub service.toml --job train --store {}", server.url());
    let name_it = |name| folder.write("service.toml", format!("name = '{name}'\n{OPEN}"));
    let submit_to = async |name: &str, option: &str| {
        let mut hub = folder.spawn(&mut folder.command(&format!("{hub} {option}")));
        hub.started = hub.event();
        let caller = hub.admit(app("caller")).await.unwrap();
        caller.enqueue(name, "train", option, &()).await.unwrap();
        caller.queues(name).await.unwrap()[0].queued
    };
    name_it("render");
    assert_eq!(submit_to("render", "-v").await, 1);
    name_it("mail");
    folder.assert_run(&hub, 8, "the store belongs to the hub `render`");
    assert_eq!(submit_to("mail", "--renamed-from render").await, 2);
    assert_eq!(submit_to("mail", "-vv").await, 3);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_check_and_a_standby_notice_another_name_and_leave_the_active_hub_alone() {
    let (folder, server) = (Folder::new(), Server::new().await);
    let hub = format!("hub service.toml --job train --store {}", server.url());
    let name_it = |name| folder.write("service.toml", format!("name = '{name}'\n{OPEN}"));
    name_it("render");
    // A check does not claim an empty store.
    folder.assert_run(&format!("{hub} --check"), 0, "");
    name_it("hub");
    let mut active = folder.spawn(&mut folder.command(&hub));
    active.started = active.event();
    let caller = active.admit(app("caller")).await.unwrap();
    submit(&caller, "before", "done").await.unwrap();
    folder.assert_run(&format!("{hub} --check"), 0, "");

    name_it("mail");
    for options in ["--check", "--check --renamed-from other", "-v"] {
        let refusal = "the store belongs to the hub `hub`";
        folder.assert_run(&format!("{hub} {options}"), 8, refusal);
    }
    folder.assert_run(&format!("{hub} --check --renamed-from hub"), 0, "");
    submit(&caller, "after", "done").await.unwrap();
    assert_eq!(caller.queues("hub").await.unwrap()[0].queued, 2);
}
