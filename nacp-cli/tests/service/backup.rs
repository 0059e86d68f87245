//! Backups, restores and failovers of a hub's store, with the commands of the guide's operations page.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use nacp::hub::JobQuery;
use nacp_test_support::postgres::Server;
use rustix::process::Signal;

use crate::hub::{result, submit};
use crate::support::{Folder, Service, app, until};

const PAGE: &str = include_str!("../../../docs/guide/operations.md");
const HUB: &str = "hub --store jobs.redb --job train --listen 127.0.0.1:0 --metrics 127.0.0.1:0";

/// Returns a shell that runs `script` in `folder`, and finds the CLI.
fn shell(folder: &Folder, script: &str) -> Command {
    let cli = Path::new(env!("CARGO_BIN_EXE_nacp-cli")).parent().unwrap();
    let path = format!("{}:{}", cli.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell.current_dir(folder.path("")).env_clear();
    shell.env("PATH", path).env("NACP_CONFIG", "none");
    shell.env(
        "NACP_LISTEN",
        format!("unix:{}", folder.path("socket").display()),
    );
    shell.args(["-ec", script, "sh"]);
    shell
}

/// Returns a shell for the first block of commands under a heading of the page.
fn documented(folder: &Folder, heading: &str) -> Command {
    let (_, section) = PAGE.split_once(&format!("# {heading}\n")).unwrap();
    let block = section.split("```").nth(1).unwrap();
    let script = block.strip_prefix("sh\n").unwrap().trim_end();
    if script.contains("--backup-every") {
        return shell(folder, &format!("exec {script} \"$@\""));
    }
    shell(folder, script)
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

async fn keys(hub: &Service) -> Vec<String> {
    let caller = hub.admit(app("reader")).await.unwrap();
    let history = caller.job_history("hub", &JobQuery::default()).await;
    let jobs = history.unwrap().jobs;
    jobs.iter().map(|job| job.key.clone().unwrap()).collect()
}

fn metric(hub: &Service, name: &str) -> Option<f64> {
    let prefix = format!("nacp_hub_backup_{name}_seconds{{app=\"hub\"}} ");
    let metrics = hub.get("/metrics").1;
    metrics
        .lines()
        .find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Logs the checkpoint that it starts from, and saves its key as a checkpoint until it may return that key.
const JOB: &str = r#"k=$NACP_JOB_KEY; echo "$k:$(cat "$NACP_CHECKPOINT")" >>starts
while echo "{\"checkpoint\":\"$k\"}" >"$NACP_FIFO"; touch saved.$k; [ ! -e go.$k ] && [ -e starts ]; do sleep 0.05; done
echo "\"$k\"""#;

#[tokio::test]
async fn a_backup_is_restored_under_running_workers() {
    let folder = Folder::new();
    fs::create_dir(folder.path("backup")).unwrap();
    let exists = async |name: &str| until(name, || folder.path(name).exists()).await;
    let start = || folder.spawn(&mut documented(&folder, "Backing up a file"));
    let hub = start();
    let work = r#"exec nacp-cli work train --json --at-most 8 -- sh -c "$JOB""#;
    let mut work = shell(&folder, work);
    work.env_remove("NACP_LISTEN")
        .envs([("NACP_TARGET", hub.address()), ("JOB", JOB)]);
    let worker = folder.spawn(&mut work);
    submit(&hub.admit(app("first")).await.unwrap(), "kept", "")
        .await
        .unwrap();
    exists("saved.kept").await;
    exists("backup/jobs.redb").await;
    drop(hub);

    // Each start writes a backup, however long the interval.
    fs::remove_file(folder.path("backup/jobs.redb")).unwrap();
    let hub = start();
    exists("backup/jobs.redb").await;
    submit(&hub.admit(app("second")).await.unwrap(), "lost", "")
        .await
        .unwrap();
    exists("saved.lost").await;
    drop(hub);

    // The new job gets the lost one's number before the worker returns with that attempt.
    worker.signal(Signal::STOP);
    run(&mut documented(&folder, "Restoring a file"));
    let hub = start();
    let caller = hub.admit(app("third")).await.unwrap();
    submit(&caller, "new", "").await.unwrap();
    worker.signal(Signal::CONT);
    exists("saved.new").await;
    for key in ["kept", "new"] {
        folder.write(&format!("go.{key}"), "");
        assert_eq!(result(&caller, key).await.unwrap(), key);
    }
    assert_eq!(folder.read("starts"), "kept:null\nlost:null\nnew:null\n");
    assert_eq!(keys(&hub).await, ["new", "kept"]);
}

#[tokio::test]
async fn a_store_that_was_created_by_mistake_does_not_destroy_the_backup() {
    let folder = Folder::new();
    let start = |args: &str| folder.spawn(&mut folder.command(&format!("{HUB}{args}")));
    let back_up = async || {
        start(" --backup copy -v")
            .wait_for_log("wrote a backup")
            .await
    };
    let kept = || {
        let files = fs::read_dir(folder.path("")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = names.filter(|name| name.starts_with("copy.2")).collect();
        names.sort();
        names
    };
    if folder.path("").metadata().unwrap().created().is_err() {
        // The rule needs a file system that records when a file was created.
        assert!(std::env::var_os("CI").is_none(), "CI must test this rule");
        return;
    }
    let hub = start("");
    submit(&hub.admit(app("caller")).await.unwrap(), "k", "")
        .await
        .unwrap();
    drop(hub);
    back_up().await;
    back_up().await;
    assert_eq!(kept(), [""; 0]);

    fs::remove_file(folder.path("jobs.redb")).unwrap();
    drop(start(""));
    back_up().await;
    back_up().await;
    assert_eq!(kept().len(), 1);

    // The operator restores the backup of the empty store.
    // File times are coarse, so the copy is repeated until it is newer.
    until("a newer store", || {
        let (backup, store) = (folder.path("copy"), folder.path("jobs.redb"));
        fs::remove_file(&store).unwrap();
        fs::copy(&backup, &store).unwrap();
        store.metadata().unwrap().created().unwrap()
            > backup.metadata().unwrap().modified().unwrap()
    })
    .await;
    back_up().await;
    let [oldest, _] = kept().try_into().unwrap();
    let hub = folder.spawn(&mut folder.command(&HUB.replace("jobs.redb", &oldest)));
    assert_eq!(keys(&hub).await, ["k"]);
}

#[tokio::test]
async fn the_copy_from_before_an_upgrade_opens() {
    let folder = Folder::new();
    let hub = folder.spawn(&mut folder.command(HUB));
    submit(&hub.admit(app("caller")).await.unwrap(), "k", "")
        .await
        .unwrap();
    assert_eq!([metric(&hub, "age"), metric(&hub, "interval")], [None; 2]);
    assert!(hub.log().contains("created a new job store"));
    drop(hub);
    run(&mut documented(&folder, "Upgrading"));
    let hub = folder.spawn(&mut folder.command(&HUB.replace("jobs.redb", "jobs.old.redb")));
    assert_eq!(keys(&hub).await, ["k"]);
    assert!(!hub.log().contains("created a new job store"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_postgres_dump_restores_the_jobs_of_its_moment() {
    let (folder, server) = (Folder::new(), Server::new().await);
    let start = || {
        let mut hub = folder.spawn(&mut folder.command(&HUB.replace("jobs.redb", &server.url())));
        hub.started = hub.event();
        hub
    };
    let hub = start();
    let caller = hub.admit(app("caller")).await.unwrap();
    submit(&caller, "kept", "").await.unwrap();
    run(documented(&folder, "Backing up PostgreSQL").env("DATABASE_URL", server.url()));
    submit(&caller, "lost", "").await.unwrap();
    drop(hub);
    run(documented(&folder, "Restoring PostgreSQL").env("DATABASE_URL", server.url()));
    let hub = start();
    submit(&hub.admit(app("caller")).await.unwrap(), "new", "")
        .await
        .unwrap();
    assert_eq!(keys(&hub).await, ["new", "kept"]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_hub_follows_a_switchover_without_a_restart() {
    let (folder, primary, mut replica) = (Folder::new(), Server::new().await, Server::empty());
    replica.follow(&primary).await;
    let store = primary.url_with(&replica);
    let mut hub = folder.spawn(&mut folder.command(&HUB.replace("jobs.redb", &store)));
    hub.started = hub.event();
    let caller = hub.admit(app("caller")).await.unwrap();
    submit(&caller, "before", "").await.unwrap();
    let superuser = |server: &Server| server.url().replace("nacp:secret@", "postgres@");
    let urls = [
        ("PRIMARY", superuser(&primary)),
        ("REPLICA", superuser(&replica)),
    ];
    run(documented(&folder, "Failover").envs(urls));
    // The first write after a switchover is repeated on the new primary.
    submit(&caller, "after", "").await.unwrap();
    assert_eq!(keys(&hub).await, ["after", "before"]);
    let records = r"SELECT count(*) FROM nacp_entries WHERE key LIKE 'HR%'";
    assert_eq!([&primary, &replica].map(|it| it.sql(records)), ["1", "2"]);
}

#[tokio::test]
async fn a_failing_backup_is_logged_keeps_the_last_one_and_shows_its_age_across_a_restart() {
    const DAY: Duration = Duration::from_secs(86_400);
    let folder = Folder::new();
    fs::create_dir(folder.path("etc")).unwrap();
    folder.write(
        "etc/hub.toml",
        "everybody = true\n[hub]\nbackup = 'copy'\nbackup-every = '250ms'",
    );
    let start = || folder.spawn(&mut folder.command(&format!("{HUB} etc/hub.toml")));
    let copy = folder.path("etc/copy");
    let hub = start();
    until("a backup", || copy.exists()).await;
    assert_eq!(metric(&hub, "interval"), Some(0.25));
    drop(hub);

    let obstacle = folder.path("etc/copy.partial");
    let _ = fs::remove_file(&obstacle);
    fs::create_dir(&obstacle).unwrap();
    File::open(&copy)
        .unwrap()
        .set_modified(SystemTime::now() - DAY)
        .unwrap();
    let last = fs::read(&copy).unwrap();
    let hub = start();
    hub.wait_for_log("cannot back up jobs.redb to etc/copy")
        .await;
    assert!(metric(&hub, "age").unwrap() >= DAY.as_secs_f64());
    assert!(fs::read(&copy).unwrap() == last);

    fs::remove_dir(&obstacle).unwrap();
    until("a new backup", || {
        metric(&hub, "age").unwrap() < DAY.as_secs_f64()
    })
    .await;
    assert!(copy.metadata().unwrap().modified().unwrap() > SystemTime::now() - DAY);
    assert_eq!(copy.metadata().unwrap().mode() & 0o777, 0o600);
}

#[test]
fn a_backup_that_cannot_work_or_would_destroy_data_is_refused() {
    let folder = Folder::new();
    folder.write("old", "jobs");
    folder.write("empty", "");
    std::os::unix::fs::symlink("old", folder.path("link")).unwrap();
    for (args, code, cause) in [
        ("--store s --backup-every 1h", 2, "needs `backup`"),
        ("--store s --backup b --backup-every 0", 2, "more than zero"),
        ("--store s --backup ./s", 2, "the store itself"),
        ("--store old --backup link", 2, "the store itself"),
        ("--store s --backup .", 2, "is a directory"),
        (
            "--store s --backup=postgres://a:hunter2@/b",
            2,
            "must be a file name",
        ),
        (
            "--store postgres://a@/b?host=/absent --backup b",
            2,
            "pg_dump",
        ),
        ("--store s --backup absent/b", 8, "cannot create the backup"),
        ("--store s --backup old", 8, "would replace the backup"),
        ("--store empty --backup old", 8, "would replace the backup"),
    ] {
        for check in [" --check", ""] {
            folder.assert_run(
                &format!("hub --job j --listen 127.0.0.1:0 {args}{check}"),
                code,
                cause,
            );
        }
    }
    assert_eq!([folder.read("old"), folder.read("empty")], ["jobs", ""]);
    assert!(!folder.path("s").exists());
    drop(nacp::store::JobStore::open(folder.path("s")).unwrap());
    folder.assert_run(
        "hub --job j --store s --backup absent/b --check",
        0,
        "cannot create the backup",
    );
}

#[test]
fn a_check_leaves_an_empty_or_killed_store_as_it_is() {
    let folder = Folder::new();
    let store = folder.path("jobs.redb");
    let check = |warning: &str| {
        let before = fs::read(&store).unwrap();
        assert_eq!(folder.run(&format!("{HUB} --check")), (0, warning.into()));
        assert!(fs::read(&store).unwrap() == before);
    };
    folder.write("jobs.redb", "");
    check("warning: jobs.redb is empty, so the hub will start without jobs\n");
    let hub = folder.spawn(&mut folder.command(HUB));
    drop(hub);
    check("");
}
