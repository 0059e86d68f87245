//! A hub that keeps the jobs of a service's replicas (specification, 16.9).

use nacp::auth::{Admission, Applicant};
use nacp::connection::Tls;
use nacp::{HandlerError, JobContext, NApp, RequestError};
use nacp_test_support::deadline::within;
use nacp_test_support::logs;
use serde_json::{Value, json};

use crate::support::{Folder, Service, app, until};

/// Returns the configuration file of the guide.
fn documented() -> &'static str {
    let page = include_str!("../../../docs/guide/replicas.md");
    let (_, rest) = page.split_once("```toml").unwrap();
    rest.split_once("```").unwrap().0
}

/// Each client's principal is `ann`, except that `meter` is its own user.
async fn replica(folder: &Folder, hub: &Service) -> NApp {
    let server = app("api").listen("127.0.0.1:0");
    let server = server
        .policy_with(async |it: Applicant| match it.app.as_str() {
            "meter" => Admission::admit(),
            _ => Admission::admit().principal("ann"),
        })
        .tls(Tls::from_folder(folder.path("keys"), "api"))
        .names_in(folder.path("names"))
        .jobs_at(format!("hub@{}", hub.address()))
        .job("greet", async |ctx: JobContext, (): ()| {
            let user = ctx.user().map(|it| it.to_string());
            Ok::<_, HandlerError>((user, ctx.attempt()))
        });
    server.start().await.unwrap()
}

async fn greet(replica: &NApp, name: &str) -> Result<(String, u32), RequestError> {
    let client = app(name).start().await.unwrap();
    let target = format!("api@{}", replica.listen_addresses()[0]);
    client.connect(target).await.unwrap();
    let mut job = client.run("api", "greet", &()).key("k").await?;
    within("the result", job.response()).await
}

fn as_admin(folder: &Folder, hub: &Service, command: &str) -> String {
    let hub = hub.address();
    let mut cli = folder.command(&format!("-t hub@{hub} --keys keys --as admin/* {command}"));
    let output = cli.env("XDG_STATE_HOME", folder.path("state")).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

#[tokio::test]
async fn replicas_with_their_services_certificate_need_no_list_of_jobs() {
    for config in [documented(), crate::hub::DEPLOYED] {
        let folder = Folder::new();
        folder.keys("keys", "hub api admin/*");
        folder.write("hub.toml", config);
        let hub = folder.spawn(&mut folder.command(
            "hub hub.toml --store jobs.redb --listen tls://127.0.0.1:0 --metrics 127.0.0.1:0",
        ));
        let one = replica(&folder, &hub).await;
        let two = replica(&folder, &hub).await;
        for replica in [&one, &two] {
            assert_eq!(
                greet(replica, "ann/phone").await.unwrap(),
                ("user:ann".into(), 1)
            );
        }
        let listed: Value =
            serde_json::from_str(&as_admin(&folder, &hub, "jobs --all --json")).unwrap();
        let jobs = listed["jobs"].as_array().unwrap().iter();
        assert_eq!(
            Vec::from_iter(jobs.map(|it| json!([it["name"], it["key"], it["user"]]))),
            [json!(["api/*:greet", "k", "user:ann"])]
        );
    }
}

#[tokio::test]
async fn the_table_of_jobs_names_a_services_user_that_is_no_principal() {
    let folder = Folder::new();
    folder.keys("keys", "hub api admin/*");
    folder.write("hub.toml", documented());
    let hub = folder.spawn(&mut folder.command("hub hub.toml --listen tls://127.0.0.1:0"));
    let replica = replica(&folder, &hub).await;
    assert_eq!(greet(&replica, "meter").await.unwrap(), ("meter".into(), 1));
    let table = as_admin(&folder, &hub, "jobs --all");
    assert!(table.trim_end().ends_with("  of meter"), "{table}");
}

#[tokio::test]
async fn a_replica_that_is_refused_for_lack_of_its_right_logs_the_line_to_add() {
    logs::capture();
    let folder = Folder::new();
    folder.keys("keys", "hub api");
    let line = r#"offer = ["api/*"]"#;
    folder.write("hub.toml", documented().replace(line, ""));
    let hub = folder.spawn(&mut folder.command("hub hub.toml --listen tls://127.0.0.1:0"));
    let _replica = replica(&folder, &hub).await;
    until("the log", || logs::count_logged(line) == 1).await;
    logs::assert_logged(&["do not accept each other", r#"under [apps."api/*"]"#]);
}
