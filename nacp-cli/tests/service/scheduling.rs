//! Schedules, concurrency limits and priority caps in the configuration file.

use std::time::Duration;

use nacp::NApp;
use nacp::hub::{HubConfig, JobOptions, JobQuery, QueueInfo};
use nacp::store::JobStore;
use nacp_test_support::postgres::Server;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::hub::{history_until, worker};
use crate::support::{DEADLINE, Folder, OPEN, Service, app};

/// The settings begin on line 6.
fn config(settings: &str) -> String {
    format!("{OPEN}hub.store = 'jobs.redb'\n[hub.jobs.train]\n{settings}")
}

fn schedule(id: &str, keys: &str) -> String {
    format!("[hub.schedules.{id}]\njob = 'train'\n{keys}\n")
}

fn start(folder: &Folder, settings: &str) -> Service {
    folder.write("service.toml", config(settings));
    folder.spawn(&mut folder.command("hub service.toml"))
}

async fn queue(caller: &NApp) -> QueueInfo {
    caller.queues("hub").await.unwrap().remove(0)
}

async fn recurrences(caller: &NApp) -> Vec<String> {
    let schedules = queue(caller).await.schedules.into_iter();
    schedules
        .map(|it| format!("{}: {}", it.id, it.recurrence))
        .collect()
}

#[test]
fn invalid_scheduling_keys_are_named_before_the_store_is_created() {
    let folder = Folder::new();
    let keys = |keys| schedule("s", keys);
    for (settings, cause) in [
        ("concurrency = 0".into(), "line 6: `concurrency`: invalid"),
        (
            "concurrency-per-key = 0".into(),
            "line 6: `concurrency-per-key`: invalid",
        ),
        (
            "[apps.a]\nmax-priority = 2147483648".into(),
            "line 7: `max-priority`: invalid",
        ),
        (
            "rate = 5".into(),
            "line 6: `rate`: a rate is a whole number",
        ),
        (
            "rate-per-key = '0/s'".into(),
            "line 6: `rate-per-key`: a rate is a whole number",
        ),
        (keys("cron = '61 * * * *'"), "line 8: `cron`: invalid cron"),
        (
            keys("cron = '@daily'\ntimezone = 'Mars'"),
            "line 9: `timezone`: unknown time zone `Mars`",
        ),
        (keys("every = '1ms'"), "line 8: `every`: an interval must"),
        (keys(""), "line 6: a schedule needs exactly one of"),
        (
            keys("every = 1\ncron = '@daily'"),
            "line 6: a schedule needs exactly one of",
        ),
        (
            keys("every = 1\ntimezone = 'UTC'"),
            "line 6: `timezone` needs `cron`",
        ),
        (
            keys("every = 1\nbatch = ''"),
            "line 9: `batch`: must have 1 to 128 bytes",
        ),
        (keys("delay = 1"), "line 8: unknown field `delay`"),
        (
            keys("every = 1").replace("train", "trian"),
            "service.toml: line 7: `job`: the hub has no job named \"trian\"",
        ),
        (schedule("''", "every = 1"), "an id has 1 to 128 bytes"),
    ] {
        folder.write("service.toml", config(&settings));
        folder.assert_run("hub service.toml", 2, cause);
    }
    assert!(!folder.path("jobs.redb").exists());
    folder.write("service.toml", format!("{OPEN}apps.a.max-priority = 1"));
    folder.assert_run("gateway service.toml", 2, "cannot enforce `max-priority`");
}

#[test]
fn check_prints_the_next_three_ticks_in_local_time_and_utc() {
    let folder = Folder::new();
    let keys = "cron = '0 12 1 7 *'\ntimezone = 'Asia/Kolkata'";
    folder.write("service.toml", config(&schedule("s", keys)));
    let mut check = folder.command("hub service.toml --check --json");
    let printed: Value = serde_json::from_slice(&check.output().unwrap().stdout).unwrap();
    let first = printed["schedules"][0]["next"][0]["utc"].as_str().unwrap();
    let year: i16 = first[..4].parse().unwrap();
    let next = [year, year + 1, year + 2].map(|year| {
        let weekday = jiff::civil::date(year, 7, 1).strftime("%a").to_string();
        json!({"weekday": weekday, "local": format!("{year}-07-01T12:00:00+05:30"), "utc": format!("{year}-07-01T06:30:00Z")})
    });
    assert_eq!(
        printed["schedules"],
        json!([{"id": "s", "job": "train", "recurrence": "0 12 1 7 * (Asia/Kolkata)", "next": next}])
    );
}

#[test]
fn an_old_zone_name_works_where_the_system_lacks_it() {
    let folder = Folder::new();
    std::fs::create_dir(folder.path("zones")).unwrap();
    // Any file makes the directory the system's database.
    folder.write("zones/UTC", "TZif");
    let keys = "cron = '0 12 1 7 *'\ntimezone = 'US/Eastern'";
    folder.write("service.toml", config(&schedule("s", keys)));
    let mut check = folder.command("hub service.toml --check --json");
    let output = check.env("TZDIR", folder.path("zones")).output().unwrap();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let local = printed["schedules"][0]["next"][0]["local"].as_str();
    assert_eq!(&local.unwrap()[4..], "-07-01T12:00:00-04:00");
}

#[tokio::test]
async fn a_doubtful_expression_is_warned_of_once_by_a_start_a_check_and_a_reload() {
    let folder = Folder::new();
    let warning = "warning: schedule `s`: the first of six fields is the second";
    let settings = |minute| schedule("s", &format!("cron = '0 {minute} * * * *'"));
    let hub = start(&folder, &settings(3));
    folder.assert_run("hub service.toml --check", 0, warning);
    assert_eq!(hub.reload(&config(&settings(4)))["failure"], json!(null));
    hub.wait_for_log("reloaded the configuration").await;
    let log = hub.log();
    assert_eq!(log.matches(warning).count(), 2);
    assert_eq!(log.matches("six fields").count(), 2);
}

#[tokio::test]
async fn a_tick_makes_one_job_across_a_kill_and_a_restart() {
    let folder = Folder::new();
    let keys =
        "every = '100ms'\nargument = 'done'\npriority = 3\nconcurrency-key = 'c'\nbatch = 'b'";
    let settings = schedule("s", keys);
    let hub = start(&folder, &settings);
    let caller = hub.admit(app("caller")).await.unwrap();
    let first = history_until(&caller, |jobs| !jobs.is_empty())
        .await
        .remove(0);
    // The response waits for the commit.
    let key = first.key.as_deref().unwrap();
    let joined = caller.enqueue("hub", "train", key, "done").await.unwrap();
    assert_eq!(joined.is_created, Some(false));
    hub.signal(Signal::KILL);
    drop(hub);

    let hub = start(&folder, &settings);
    let caller = hub.admit(app("caller")).await.unwrap();
    // Without a worker the first job stays unfinished, so every later tick is skipped.
    let skipped = queue(&caller).await.schedules[0].skipped;
    let skipping = async {
        while queue(&caller).await.schedules[0].skipped < skipped + 2 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, skipping).await.unwrap();
    let jobs = history_until(&caller, |_| true).await;
    assert_eq!(Vec::from_iter(jobs.iter().map(|job| &job.id)), [&first.id]);

    let _worker = hub.admit(worker("worker")).await.unwrap();
    // A job is listed as running until its outcome is committed, by when the next tick may have come.
    let jobs = history_until(&caller, |jobs| {
        jobs.len() >= 3 && jobs[1..].iter().all(|job| job.stage.is_finished())
    })
    .await;
    assert!(jobs.is_sorted_by(|new, old| tick(&new.key) > tick(&old.key)));
    for job in &jobs[1..] {
        let options = (job.priority, job.concurrency_key.as_deref(), &job.batches);
        assert_eq!(options, (3, Some("c"), &vec!["b".to_owned()]));
        assert_eq!((job.stage.as_str(), job.attempts.len()), ("succeeded", 1));
    }
}

fn tick(key: &Option<String>) -> std::time::SystemTime {
    humantime::parse_rfc3339(key.as_ref().unwrap().strip_prefix("s@").unwrap()).unwrap()
}

#[tokio::test]
async fn a_reload_replaces_the_schedules_unless_one_is_invalid() {
    let folder = Folder::new();
    let hub = start(&folder, &schedule("a", "every = '1h'"));
    let caller = hub.admit(app("caller")).await.unwrap();
    let daily = schedule("b", "cron = '@daily'");
    let reloaded = hub.reload(&config(&daily));
    assert_eq!(reloaded["failure"], json!(null));
    assert_eq!(recurrences(&caller).await, ["b: @daily (UTC)"]);

    let invalid = hub.reload(&config(&schedule("c", "cron = 'often'")));
    assert!(
        invalid["failure"]
            .as_str()
            .unwrap()
            .contains("line 8: `cron`")
    );
    assert_eq!(recurrences(&caller).await, ["b: @daily (UTC)"]);
    assert_eq!(hub.reload(&config(""))["failure"], json!(null));
    assert_eq!(queue(&caller).await.schedules, []);
}

#[tokio::test]
async fn a_reload_applies_names_limits_and_rates_together_or_not_at_all() {
    let folder = Folder::new();
    let hub = start(&folder, "concurrency = 4\nconcurrency-per-key = 3");
    let caller = hub.admit(app("caller")).await.unwrap();
    let limits = async || {
        let queues = caller.queues("hub").await.unwrap().into_iter();
        let queues = queues.map(|it| {
            (
                it.name,
                json!([it.concurrency, it.concurrency_per_key, it.rate]),
            )
        });
        Value::Object(queues.collect())
    };
    let changes = "concurrency = 2\nrate = '5/s'\n[hub.jobs.new]\n[hub.schedules.s]\njob = 'new'\nevery = '1h'\n";
    for fault in [
        "[hub.jobs.bad]\nrate = '5'",
        "[apps.a]\nsecret-file = 'absent'",
    ] {
        assert!(hub.reload(&config(&format!("{changes}{fault}")))["failure"].is_string());
        assert_eq!(limits().await, json!({"train": [4, 3, null]}));
    }
    assert_eq!(hub.reload(&config(changes))["failure"], json!(null));
    assert_eq!(
        limits().await,
        json!({"new": [null, null, null], "train": [2, null, "5/s"]})
    );
    caller.enqueue("hub", "new", "k", &()).await.unwrap();

    assert_eq!(hub.reload(&config(""))["failure"], json!(null));
    assert!(caller.enqueue("hub", "new", "l", &()).await.is_err());
}

#[test]
fn check_prints_the_rates() {
    let folder = Folder::new();
    let rates = "rate = '5/s'\nrate-per-key = '1/minute'\n[hub.jobs.unlimited]";
    folder.write("service.toml", config(rates));
    let printed = |args| folder.command(args).output().unwrap().stdout;
    assert_eq!(
        String::from_utf8(printed("hub service.toml --check")).unwrap(),
        "job train starts at most 5/s and 1/min per key\nthe configuration is valid\n"
    );
    let json: Value = serde_json::from_slice(&printed("hub service.toml --check --json")).unwrap();
    assert_eq!(
        json["rates"],
        json!([{"job": "train", "rate": "5/s", "rate_per_key": "1/min"}])
    );
}

#[tokio::test]
async fn the_most_specific_priority_cap_applies_and_is_reloaded() {
    let folder = Folder::new();
    let caps = "[apps.'*']\nmax-priority = -1\n[apps.'team/*']\nmax-priority = 5";
    let hub = start(&folder, caps);
    let (team, other) = (hub.admit(app("team/a")), hub.admit(app("other")));
    let (team, other) = (team.await.unwrap(), other.await.unwrap());
    let is_accepted = async |caller: &NApp, options| {
        let job = caller.run("hub", "train", &()).options(options);
        job.await.unwrap().accepted().await.is_ok()
    };
    let priority = |priority| JobOptions::default().priority(priority);
    assert!(!is_accepted(&team, priority(6)).await);
    assert!(!is_accepted(&other, priority(0)).await);
    assert!(is_accepted(&team, priority(5)).await);
    assert!(is_accepted(&other, JobOptions::default()).await);
    hub.reload(&config(""));
    assert!(is_accepted(&other, priority(6)).await);
    let jobs = team.job_history("hub", &JobQuery::default()).await;
    let priorities = jobs.unwrap().jobs.into_iter().map(|job| job.priority);
    assert_eq!(Vec::from_iter(priorities), [6, -1, 5]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn options_reach_a_hub_through_a_gateway_and_fail_at_a_worker_behind_it() {
    let folder = Folder::new();
    let gateway = folder.gateway(OPEN);
    let store = JobStore::open(folder.path("jobs.redb")).unwrap();
    let hub = app("hub").hub(store, HubConfig::new(["train"]));
    let hub = gateway.admit(hub).await.unwrap();
    let _worker = gateway.admit(worker("plain")).await.unwrap();
    let address = gateway.address();
    let call =
        |app| format!("call {app}@{address} train \"done\" --detach --priority 7 --delay 1h");
    folder.assert_run(&call("plain"), 1, "need a hub");
    folder.assert_run(&call("hub"), 0, "created the job");
    let jobs = history_until(&hub, |_| true).await;
    let jobs = jobs.iter().map(|job| (job.priority, job.stage.as_str()));
    assert_eq!(Vec::from_iter(jobs), [(7, "delayed")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_standby_takes_over_with_the_schedules_of_its_last_reload() {
    let (folder, server) = (Folder::new(), Server::new().await);
    let start = |settings: &str| {
        folder.write("service.toml", config(settings));
        let mut command = folder.command("hub service.toml -v");
        folder.spawn(command.env("NACP_HUB_STORE", server.url()))
    };
    let wanted = schedule("new", "every = '100ms'");
    let mut active = start(&wanted);
    active.started = active.event();
    let mut standby = start(&schedule("old", "every = '100ms'"));
    assert_eq!(standby.reload(&config(&wanted))["failure"], json!(null));
    let caller = active.admit(app("caller")).await.unwrap();
    let first = history_until(&caller, |jobs| !jobs.is_empty())
        .await
        .remove(0);
    let key = first.key.as_deref().unwrap();
    caller
        .enqueue("hub", "train", key, &json!({}))
        .await
        .unwrap();
    let last_at = queue(&caller).await.schedules[0].last_at;
    drop(active);

    standby.started = standby.event();
    let caller = standby.admit(app("caller")).await.unwrap();
    assert_eq!(recurrences(&caller).await, ["new: every 100ms"]);
    let queue = queue(&caller).await;
    assert_eq!((queue.queued, queue.schedules[0].last_at), (1, last_at));
}
