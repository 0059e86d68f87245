//! The `hub` command: its options, the `[hub]` table and job permissions.

use std::future::pending;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use nacp::hub::{AttemptEnd, JobQuery, JobRecord};
use nacp::jobs::Signal;
use nacp::{Builder, HandlerError, JobContext, NApp};
use rustix::process::Signal as UnixSignal;
use serde_json::json;
use tokio::time::{interval, timeout};

use crate::support::{DEADLINE, Folder, OPEN, Process, Service, app, disconnected};

fn config(settings: &str) -> String {
    format!("{OPEN}hub.store = 'jobs.redb'\nhub.jobs.train.description = 'Trains'\n{settings}")
}

fn start(folder: &Folder, settings: &str) -> Service {
    folder.write("service.toml", config(settings));
    folder.spawn(&mut folder.command("hub service.toml"))
}

/// Runs `test` with the settings as options, and again as keys of `[hub]`.
async fn as_options_and_keys(settings: &[(&str, &str)], test: impl AsyncFn(&Service, &NApp)) {
    let options: Vec<_> = settings
        .iter()
        .map(|(key, value)| format!("--{key}={}", value.trim_matches('\'')))
        .collect();
    let keys: Vec<_> = settings
        .iter()
        .map(|(key, value)| format!("hub.{key} = {value}"))
        .collect();
    let folder = Folder::new();
    let with_options = folder.spawn(
        folder
            .command("hub --store other.redb --job train --listen 127.0.0.1:0")
            .args(options),
    );
    let hub = start(&folder, &keys.join("\n"));
    for key in &keys {
        let others = keys.join("\n").replace(key, "");
        let (name, _) = key.split_once(' ').unwrap();
        let failure = matches!(name, "hub.lease" | "hub.keep-results")
            .then(|| format!("reloaded, except for keys that need a restart: {name}"));
        assert_eq!(hub.reload(&config(&others))["failure"], json!(failure));
        // So that the test also shows that a reload applies the key.
        assert_eq!(
            hub.reload(&config(&keys.join("\n")))["failure"],
            json!(null)
        );
    }
    let run = async |hub: &Service| test(hub, &hub.admit(app("caller")).await.unwrap()).await;
    tokio::join!(run(&with_options), run(&hub));
}

/// A worker that fails, hangs, or returns its argument.
pub(crate) fn worker(name: &str) -> Builder {
    app(name).job(
        "train",
        async |_: JobContext, argument: String| match argument.as_str() {
            "fail" => Err(HandlerError::from(std::io::Error::other("failed"))),
            "hang" => pending().await,
            _ => Ok(argument),
        },
    )
}

/// Submits a job. Returns the error as text.
pub(crate) async fn submit(caller: &NApp, key: &str, argument: &str) -> Result<JobRecord, String> {
    let submitted = caller.enqueue("hub", "train", key, argument).await;
    submitted.map_err(|error| error.to_string())
}

pub(crate) async fn result(caller: &NApp, key: &'static str) -> Option<String> {
    let mut job = caller.join("hub", "train", key).await.unwrap();
    timeout(DEADLINE, job.response()).await.unwrap().ok()
}

pub(crate) async fn history(caller: &NApp) -> Vec<JobRecord> {
    caller
        .job_history("hub", &JobQuery::default())
        .await
        .unwrap()
        .jobs
}

pub(crate) async fn history_until(
    caller: &NApp,
    holds: impl Fn(&[JobRecord]) -> bool,
) -> Vec<JobRecord> {
    let mut clock = interval(Duration::from_millis(20));
    let polling = async {
        loop {
            clock.tick().await;
            let jobs = history(caller).await;
            if holds(&jobs) {
                return jobs;
            }
        }
    };
    timeout(DEADLINE, polling).await.unwrap()
}

async fn attempt_ends(caller: &NApp) -> Vec<AttemptEnd> {
    let jobs = history_until(caller, |jobs| jobs[0].stage.is_finished()).await;
    jobs[0]
        .attempts
        .iter()
        .filter_map(|attempt| attempt.end)
        .collect()
}

#[tokio::test]
async fn queued_jobs_survive_a_restart_and_are_counted() {
    let folder = Folder::new();
    let mut hub = start(&folder, "");
    submit(&hub.admit(app("caller")).await.unwrap(), "k", "done")
        .await
        .unwrap();
    let note = "jobs.redb is in use, so its contents are not checked\n";
    folder.assert_run("hub service.toml --check", 0, note);
    folder.assert_run("hub service.toml", 8, "jobs.redb");
    hub.signal(UnixSignal::TERM);
    assert_eq!(hub.process.0.wait().unwrap().code(), Some(0));

    let hub = start(&folder, "");
    hub.wait_for_metric("nacp_hub_jobs{app=\"hub\",name=\"train\",stage=\"queued\"} 1")
        .await;
    let _worker = hub.admit(worker("worker")).await.unwrap();
    let caller = hub.admit(app("caller")).await.unwrap();
    assert_eq!(result(&caller, "k").await.unwrap(), "done");
    assert_eq!(
        &*caller.introduce("hub").await.unwrap().events[0].description,
        "Trains"
    );
    let moved = hub.reload(&config("hub.lease = 5").replace("jobs.redb", "moved.redb"));
    assert_eq!(moved["needs_restart"], json!(["hub"]));
    assert_eq!(
        moved["failure"],
        "reloaded, except for keys that need a restart: hub.store, hub.lease"
    );
}

#[tokio::test]
async fn a_running_attempt_and_its_caller_outlast_a_graceful_restart() {
    let folder = Folder::new();
    let args = format!(
        "hub --store jobs.redb --job train --listen unix:{}",
        folder.path("socket").display()
    );
    let mut hub = folder.spawn(&mut folder.command(&args));
    let (release, released) = tokio::sync::watch::channel(false);
    let train = move |ctx: JobContext, (): ()| {
        let mut released = released.clone();
        async move {
            ctx.progress(&0)?;
            released.wait_for(|released| *released).await?;
            Ok::<_, HandlerError>(ctx.attempt())
        }
    };
    let _worker = hub.admit(app("worker").job("train", train)).await.unwrap();
    let caller = hub.admit(app("caller")).await.unwrap();
    let mut job = caller.run("hub", "train", &()).key("k").await.unwrap();
    timeout(DEADLINE, job.next()).await.unwrap().unwrap();
    hub.signal(UnixSignal::TERM);
    hub.process.0.wait().unwrap();
    disconnected(&caller).await;
    let mut submitted_meanwhile = caller.run("hub", "train", &()).key("later").await.unwrap();
    let _hub = folder.spawn(&mut folder.command(&args));
    release.send(true).unwrap();
    timeout(DEADLINE, submitted_meanwhile.response::<u32>())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        timeout(DEADLINE, job.response::<u32>())
            .await
            .unwrap()
            .unwrap(),
        1
    );
}

#[tokio::test]
async fn retries_their_delay_and_the_attempt_timeout_take_effect() {
    let times_out_thrice = async |hub: &Service, caller: &NApp| {
        let _worker = hub.admit(worker("worker")).await.unwrap();
        submit(caller, "k", "hang").await.unwrap();
        // Less than the default `stop-timeout`.
        let ends = timeout(Duration::from_secs(25), attempt_ends(caller)).await;
        assert_eq!(ends.unwrap(), [AttemptEnd::TimedOut; 3]);
    };
    let for_all_jobs = as_options_and_keys(
        &[
            ("retries", "2"),
            ("retry-delay", "'1ms'"),
            ("attempt-timeout", "'50ms'"),
            // The handler ignores the request to stop.
            ("stop-timeout", "'50ms'"),
        ],
        times_out_thrice,
    );
    let folder = Folder::new();
    let hub = start(
        &folder,
        "hub.stop-timeout = '50ms'\nhub.retries = 1\nhub.retry-delay = '1h'\nhub.jobs.train.retries = 2\n\
        hub.jobs.train.retry-delay = '1ms'\nhub.jobs.train.attempt-timeout = '50ms'",
    );
    let caller = hub.admit(app("caller")).await.unwrap();
    tokio::join!(for_all_jobs, times_out_thrice(&hub, &caller));

    as_options_and_keys(
        &[("retries", "1"), ("retry-delay", "'10m'")],
        async |hub, caller| {
            let _worker = hub.admit(worker("worker")).await.unwrap();
            submit(caller, "k", "fail").await.unwrap();
            let job = history_until(caller, |jobs| jobs[0].retry_at.is_some())
                .await
                .remove(0);
            let delay = (job.retry_at.unwrap() - job.attempts[0].ended_at.unwrap()) / 1000;
            // Jitter adds up to a quarter.
            assert!((600..=750).contains(&delay), "{delay} s");
        },
    )
    .await;
}

#[tokio::test]
async fn lease_and_max_losses_take_effect() {
    as_options_and_keys(
        &[("lease", "'400ms'"), ("max-losses", "1")],
        async |hub, caller| {
            let worker = hub.admit(worker("worker")).await.unwrap();
            submit(caller, "k", "hang").await.unwrap();
            // The hub lists an attempt before it sends it, and one that it has not sent is no loss.
            let mut clock = interval(Duration::from_millis(20));
            let running = async {
                while worker.jobs("worker").await.unwrap().is_empty()
                    && !history(caller).await[0].stage.is_finished()
                {
                    clock.tick().await;
                }
            };
            timeout(DEADLINE, running).await.unwrap();
            worker.terminate_now();
            // Less than the default lease.
            let ends = timeout(Duration::from_secs(20), attempt_ends(caller)).await;
            assert_eq!(ends.unwrap(), [AttemptEnd::Lost]);
        },
    )
    .await;
}

#[tokio::test]
async fn each_queue_limit_refuses_by_name() {
    for (key, value) in [
        ("max-jobs", "1"),
        ("max-jobs-per-caller", "1"),
        ("max-job-bytes", "'10kB'"),
        ("max-value-bytes", "'7kB'"),
    ] {
        as_options_and_keys(&[(key, value)], async |_, caller| {
            submit(caller, "first", &"x".repeat(6000)).await.unwrap();
            let error = submit(caller, "second", &"x".repeat(8000))
                .await
                .unwrap_err();
            assert!(error.contains(&key.replace('-', "_")), "{key}: {error}");
        })
        .await;
    }
}

#[tokio::test]
async fn each_retention_limit_evicts_outcomes() {
    for (key, value, kept) in [
        ("max-results", "1", 1),
        ("max-result-bytes", "'15kB'", 2),
        ("keep-results", "'100ms'", 0),
    ] {
        as_options_and_keys(&[(key, value)], async |hub, caller| {
            for key in ["a", "b", "c"] {
                submit(caller, key, &"x".repeat(6000)).await.unwrap();
            }
            let _worker = hub.admit(worker("worker")).await.unwrap();
            history_until(caller, |jobs| {
                jobs.len() == kept && jobs.iter().all(|job| job.stage.is_finished())
            })
            .await;
        })
        .await;
    }
}

#[tokio::test]
async fn apps_without_a_credential_have_one_share_of_the_retained_outcomes() {
    let folder = Folder::new();
    folder.write("secret", "s");
    let hub = start(
        &folder,
        "hub.max-results = 3\n[apps]\nknown = { secret-file = 'secret', watch = '*' }\n'*'.run = '*'\nworker.offer = '*'",
    );
    let _worker = hub.admit(worker("worker")).await.unwrap();
    let known = hub.admit(app("known").auth("s")).await.unwrap();
    submit(&known, "kept", "").await.unwrap();
    result(&known, "kept").await.unwrap();
    for key in ["a", "b", "c", "d"] {
        let caller = hub.admit(app(key)).await.unwrap();
        submit(&caller, key, "").await.unwrap();
        result(&caller, key).await.unwrap();
    }
    let jobs = history_until(&known, |jobs| jobs.len() == 3).await;
    let keys: Vec<_> = jobs.iter().filter_map(|job| job.key.as_deref()).collect();
    assert_eq!(keys, ["d", "c", "kept"]);
}

#[tokio::test]
async fn run_watch_and_control_are_separate_and_reloadable() {
    let folder = Folder::new();
    let hub = start(
        &folder,
        "[apps]\n'*'.run = []\nowner.run = 'train'\nuser.watch = 'train'",
    );
    let (owner, user) = (
        hub.admit(app("owner")).await.unwrap(),
        hub.admit(app("user")).await.unwrap(),
    );
    let job = submit(&owner, "k", "").await.unwrap();
    let permissions = async || {
        let watches = history(&user)
            .await
            .iter()
            .any(|listed| listed.id == job.id);
        let controls = user.steer("hub", &job.id, Signal::Pause).await.is_ok();
        [submit(&user, "own", "").await.is_ok(), watches, controls]
    };
    assert_eq!(permissions().await, [false, true, false]);
    for (setting, expected) in [
        ("watch = []", [false, false, false]),
        ("watch = '*'", [false, true, false]),
        ("control = 'train'", [false, true, true]),
        ("run = 'train'", [true, false, false]),
    ] {
        hub.reload(&config(&format!("apps.'*'.run = []\napps.user.{setting}")));
        assert_eq!(permissions().await, expected, "{setting}");
    }
}

#[tokio::test]
async fn a_credential_hides_a_job_from_an_app_that_guesses_its_key() {
    let folder = Folder::new();
    folder.write("s", "sesame");
    let hub = start(
        &folder,
        "[apps]\n'*'.run = '*'\nalice.secret-file = 's'\nadmin.control = '*'",
    );
    let (alice, bob) = (
        hub.admit(app("alice").auth("sesame")).await.unwrap(),
        hub.admit(app("bob")).await.unwrap(),
    );
    let job = submit(&alice, "k", "private").await.unwrap();
    assert_eq!(result(&bob, "k").await, None);
    assert!(history(&bob).await.is_empty());
    assert!(bob.job_log("hub", &job, 0).await.is_err());
    assert!(bob.steer("hub", &job.id, Signal::Abort).await.is_err());
    let admin = hub.admit(app("admin")).await.unwrap();
    admin.steer("hub", &job.id, Signal::Abort).await.unwrap();
    assert!(bob.retry_job("hub", &job, true).await.is_err());
}

#[tokio::test]
async fn only_an_app_with_offer_receives_jobs() {
    let folder = Folder::new();
    let hub = start(&folder, "apps.'*'.offer = []\napps.b.offer = 'train'");
    let _workers = [
        hub.admit(worker("a")).await.unwrap(),
        hub.admit(worker("b")).await.unwrap(),
    ];
    let caller = hub.admit(app("caller")).await.unwrap();
    for (keys, expected) in [(["1", "2", "3"], "b"), (["4", "5", "6"], "a")] {
        for key in keys {
            submit(&caller, key, "").await.unwrap();
            result(&caller, key).await.unwrap();
            assert_eq!(
                history(&caller).await[0].attempts[0].worker.as_str(),
                expected
            );
        }
        hub.reload(&config(
            "apps.'*'.offer = []\napps.a.offer = ['train', 'trian']",
        ));
    }
    assert!(hub.log().contains("`trian`, which is not a job"));
}

#[tokio::test]
async fn a_reload_cannot_make_the_strangers_of_a_public_hub_its_workers() {
    let folder = Folder::new();
    let proxied = "listen = 'ws://127.0.0.1:0'\ntrusted-proxies = '127.0.0.1'\neverybody = true\n";
    folder.write("service.toml", format!("{proxied}apps.w.offer = 'train'"));
    let hub = folder.spawn(&mut folder.command("hub service.toml --store s --job train"));
    assert!(hub.log().contains("any client can claim the name `w`"));
    assert_eq!(
        hub.reload(&format!("{OPEN}apps.'*' = {{ run = '*', control = '*' }}"))["needs_restart"],
        json!(["listen", "metrics", "trusted-proxies"])
    );
    let stranger = hub.admit(worker("w")).await.unwrap();
    hub.wait_for_log("ignoring a worker").await;
    assert_eq!(stranger.queues("hub").await.unwrap()[0].workers.len(), 0);
}

#[test]
fn mistakes_are_named_without_printing_a_password() {
    let folder = Folder::new();
    folder.write("notes", "not a store");
    for (args, code, cause) in [
        ("--job j", 2, "needs a store"),
        ("--store s --job *", 2, "not a valid job name"),
        ("--store s --job j --lease 1ms", 2, "at least 80ms"),
        ("--store s --job j --max-jobs 0", 2, "--max-jobs"),
        ("--job j --store notes", 8, "notes"),
        ("--job j --store notes/s", 8, "notes/s"),
        ("--job j --store absent/s", 8, "absent/s"),
        (
            "--job j --store mysql://a:hunter2@127.0.0.1:0",
            2,
            "postgres://",
        ),
        (
            "--job j --store postgres:/a:hunter2@127.0.0.1:0",
            2,
            "postgres://",
        ),
        ("--job j --store postgres://a:hunter2@127.0.0.1:x", 2, ""),
        ("--job j postgres://a:hunter2@127.0.0.1:0", 2, "not a URL"),
    ] {
        for check in [" --check", ""] {
            let ran = folder.run(&format!("hub --listen 127.0.0.1:0 {args}{check}"));
            assert!(
                ran.0 == code && ran.1.contains(cause) && !ran.1.contains("hunter2"),
                "{args}{check}: {ran:?}"
            );
        }
    }
    assert_eq!(folder.read("notes"), "not a store");
}

#[tokio::test]
async fn the_apps_of_a_prefix_share_their_jobs_only_if_it_says_so() {
    let folder = Folder::new();
    let apps = |shares| format!("apps.'*'.run = '*'\napps.'team/*'.shared-jobs = {shares}");
    let hub = start(&folder, &apps(false));
    let owner = hub.admit(app("team/a")).await.unwrap();
    submit(&owner, "k", "argument").await.unwrap();
    let colleague = hub.admit(app("team/b")).await.unwrap();
    let stranger = hub.admit(app("others/b")).await.unwrap();
    assert_eq!(history(&colleague).await.len(), 0);
    hub.reload(&config(&apps(true)));
    assert_eq!(history(&stranger).await.len(), 0);
    let [job] = history(&colleague).await.try_into().unwrap();
    colleague
        .steer("hub", &job.id, Signal::Abort)
        .await
        .unwrap();
}

pub(crate) const DEPLOYED: &str = include_str!("../../../deploy/hub.toml");

#[test]
fn the_deployment_example_is_valid() {
    let folder = Folder::new();
    folder.keys("keys", "hub");
    folder.write("hub.toml", DEPLOYED);
    assert_eq!(
        folder.run("hub hub.toml --check --store jobs.redb"),
        (
            0,
            "jobs.redb does not exist, so the hub will start without jobs\n".into()
        )
    );
    assert!(!folder.path("jobs.redb").exists());
    folder.assert_run("gateway hub.toml --check", 2, "belongs to `nacp-cli hub`");
}

#[test]
fn the_deployment_example_allows_parallel_submissions_and_an_abort_beside_a_follower() {
    let folder = Folder::new();
    let keys = DEPLOYED
        .split('`')
        .find_map(|code| code.strip_prefix("nacp-cli keys "));
    folder.keys("keys", &keys.unwrap().replace('\'', ""));
    folder.write("hub.toml", DEPLOYED);
    let hub = folder.spawn(&mut folder.command(
        "hub hub.toml --store jobs.redb --listen tls://127.0.0.1:0 --metrics 127.0.0.1:0",
    ));
    let spawn = |app: &str, args: &str| {
        let dial = format!("-t hub@{} --keys keys --as {app}", hub.address());
        let mut command = folder.command(&format!("{dial} {args}"));
        command.env("XDG_STATE_HOME", folder.path("state"));
        Process(
            command
                .stdout(Stdio::null())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap(),
        )
    };
    let first_note = |process: &mut Process| {
        let notes = BufReader::new(process.0.stderr.as_mut().unwrap());
        notes.lines().next().unwrap().unwrap()
    };
    let code = |mut process: Process| process.0.wait().unwrap().code();
    let mut callers =
        ["a", "b", "c"].map(|key| spawn("backend/*", &format!("call train 1 --job-key {key}")));
    let mut places = callers.each_mut().map(first_note);
    places.sort();
    assert_eq!(
        places,
        [1, 2, 3].map(|place| format!("queued, position {place}"))
    );
    let mut follower = spawn("admin/*", "logs -f a");
    assert_eq!(
        first_note(&mut follower),
        "the job is queued; waiting for output"
    );
    assert_eq!(code(spawn("admin/*", "abort a")), Some(0));
    assert_eq!(code(follower), Some(0));
    let _worker = spawn("worker/*", "work train -- /bin/cat");
    assert_eq!(callers.map(code), [Some(1), Some(0), Some(0)]);
}

#[tokio::test]
async fn a_file_store_follows_its_hub_to_another_name() {
    let folder = Folder::new();
    for (name, queued) in [("render", 1), ("mail", 2)] {
        folder.write("service.toml", format!("name = '{name}'\n{}", config("")));
        let hub = folder.spawn(&mut folder.command("hub service.toml"));
        let caller = hub.admit(app("caller")).await.unwrap();
        caller.enqueue(name, "train", name, &()).await.unwrap();
        assert_eq!(caller.queues(name).await.unwrap()[0].queued, queued);
    }
}
