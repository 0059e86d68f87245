//! The keys `everybody` and `[apps]`.

use nacp::HandlerError;
use serde_json::json;
use tokio::time::timeout;

use crate::support::{DEADLINE, Folder, OPEN, PLAIN, app, disconnected, utf16};

#[tokio::test]
async fn everybody_does_not_waive_a_listed_credential() {
    let folder = Folder::new();
    folder.write("secret", "right");
    let gateway = folder.gateway(&format!("{OPEN}[apps]\na.secret-file = 'secret'\n'w/*'.secret-file = 'secret'\n'w/1' = {{}}\nlocal.user = 0"));
    for impostor in [app("a").auth("wrong"), app("a"), app("w/1"), app("local")] {
        assert!(gateway.admit(impostor).await.is_none());
    }
    for genuine in [
        app("a").auth("right"),
        app("w/1").auth("right"),
        app("unlisted"),
    ] {
        assert!(gateway.admit(genuine).await.is_some());
    }
}

#[tokio::test]
async fn a_reload_disconnects_exactly_the_apps_that_it_no_longer_admits() {
    let folder = Folder::new();
    folder.write("kept", "old");
    folder.write("rotated", "old");
    let apps = "[apps]\nkept.secret-file = 'kept'\nrotated.secret-file = 'rotated'\n";
    let gateway = folder.gateway(&format!("{OPEN}{apps}removed.secret-file = 'kept'"));
    let kept = gateway.admit(app("kept").auth("old")).await.unwrap();
    let (names, mut revoked) = (["guest", "removed", "rotated"], Vec::new());
    for name in names {
        revoked.push(gateway.admit(app(name).auth("old")).await.unwrap());
    }
    folder.write("rotated", "new");
    assert_eq!(
        gateway.reload(&format!("{PLAIN}{apps}"))["disconnected"],
        json!(names)
    );
    for app in revoked {
        disconnected(&app).await;
    }
    kept.heartbeat("gateway").await.unwrap();
    assert!(gateway.log().contains("no longer admitted app=guest"));
    assert!(gateway.admit(app("rotated").auth("new")).await.is_some());
    assert_eq!(gateway.reload(OPEN)["failure"], json!(null));
    assert!(gateway.admit(app("guest").auth("old")).await.is_some());
}

#[tokio::test]
async fn a_failed_reload_changes_nothing_and_is_visible() {
    let folder = Folder::new();
    folder.write("secret", "right");
    let apps = "[apps.a]\nsecret-file = 'secret'";
    let gateway = folder.gateway(&format!("{PLAIN}{apps}"));
    folder.write("secret", "\n");
    assert_eq!(
        gateway.reload(&format!("{OPEN}{apps}"))["failure"],
        "secret: the secret is empty"
    );
    assert!(gateway.log().contains("warning: reload failed"));
    gateway
        .wait_for_metric("nacp_config_applied{app=\"gateway\"} 0")
        .await;
    assert!(gateway.admit(app("a").auth("")).await.is_none());
    assert!(gateway.admit(app("guest")).await.is_none());
    assert!(gateway.admit(app("a").auth("right")).await.is_some());
}

#[tokio::test]
async fn a_reload_does_not_open_a_listener_that_the_file_has_removed() {
    let folder = Folder::new();
    let gateway = folder.gateway("listen = ['127.0.0.1:0']\napps.a.user = 0");
    let reloaded = gateway.reload("listen = ['unix:private']\neverybody = true");
    assert_eq!(
        reloaded["failure"],
        "the changes depend on keys that need a restart: listen"
    );
    assert!(gateway.admit(app("guest")).await.is_none());
}

#[tokio::test]
async fn user_admits_one_unix_user() {
    let folder = Folder::new();
    let config = |user| {
        format!(
            "listen = ['unix:{}']\napps.a.user = {user}",
            folder.path("socket").display()
        )
    };
    let own = rustix::process::geteuid().as_raw();
    let gateway = folder.gateway(&config(own));
    let admitted = gateway.admit(app("a")).await.unwrap();
    assert_eq!(
        gateway.reload(&config(own + 1))["disconnected"],
        json!(["a"])
    );
    disconnected(&admitted).await;
    assert!(gateway.admit(app("a")).await.is_none());
}

#[tokio::test]
async fn mounted_secrets_and_windows_text_are_usable() {
    for (mode, warns) in [(0o440, false), (0o644, true)] {
        let folder = Folder::new();
        folder.write("secret", utf16("pässword\n"));
        folder.chmod("secret", mode);
        folder.write(
            "service.toml",
            utf16(&format!("{PLAIN}apps.a.secret-file = 'secret'\n")),
        );
        let gateway = folder.spawn(&mut folder.command("gateway service.toml"));
        assert!(gateway.admit(app("a").auth("pässword")).await.is_some());
        assert_eq!(gateway.log().contains("chmod 600"), warns);
    }
}

#[tokio::test]
async fn offer_selects_the_apps_that_receive_balanced_requests() {
    let folder = Folder::new();
    let gateway = folder.gateway(&format!(
        "{OPEN}apps.'*'.offer = []\napps.'worker/*'.offer = ['payroll']"
    ));
    let worker = |name: &'static str| {
        app(name).ability("payroll", move |(): ()| async move {
            Ok::<_, HandlerError>(name)
        })
    };
    let _workers = [
        gateway.admit(worker("worker/1")).await.unwrap(),
        gateway.admit(worker("other")).await.unwrap(),
    ];
    let caller = gateway.admit(app("caller")).await.unwrap();
    let assert_served_by = async |expected| {
        for _ in 0..10 {
            let served: String = caller.request_any("payroll", &()).await.unwrap();
            assert_eq!(served, expected);
        }
    };
    assert_served_by("worker/1").await;
    let line = r#"add `offer = ["payroll"]` under [apps."other"]"#;
    gateway.wait_for_log(line).await;
    let mut changes = caller.watch_members().await;
    gateway.reload(&format!(
        "{OPEN}[apps]\n'*'.offer = '*'\n'worker/*'.offer = []"
    ));
    timeout(DEADLINE, changes.next()).await.unwrap();
    assert_served_by("other").await;
}
