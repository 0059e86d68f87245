//! Runs the examples in the help texts verbatim.

use std::assert_matches;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nacp::{Builder, HandlerError, JobContext, NApp, Payload, RequestError};

use crate::help;
use crate::support::farm::Farm;
use crate::support::native::NativePeer;
use crate::support::spooler::Spooler;
use crate::support::{Run, command, finish, run, signal};

/// The peers and files that the examples name.
struct World {
    weather: NativePeer,
    store: NativePeer,
    farm: Farm,
    batches: Farm,
    schedules: Farm,
    folder: PathBuf,
}

impl World {
    fn new() -> Self {
        let folder = PathBuf::from(crate::every::folder());
        let write = |name: &str, bytes: &[u8]| std::fs::write(folder.join(name), bytes).unwrap();
        write("record.json", b"{}");
        write(
            "gateway.toml",
            b"listen = [\"127.0.0.1:0\"]\neverybody = true\n",
        );
        write(
            "hub.toml",
            b"everybody = true\n[hub]\nstore = 'hub.redb'\n[hub.jobs.train]\n",
        );
        write("files.jsonl", br#"{"path":"a.csv"}"#);
        write("files.csv", b"path\na.csv");
        std::fs::create_dir_all(folder.join("data/a.csv")).unwrap();
        Spooler::example(folder.join("readings.spool"));
        let (batches, files) = (Farm::standalone("cat"), folder.join("files.jsonl"));
        batches.ok(&format!(
            "submit train {} --batch june --wait",
            files.display()
        ));
        let weather = busy("weather");
        weather.runtime.spawn(want_a_job(weather.address()));
        Self {
            weather,
            store: busy("store"),
            farm: Farm::with_history(),
            batches,
            schedules: Farm::with_schedule(),
            folder,
        }
    }

    /// The example with the addresses and names that there are here.
    fn here(&self, example: &str) -> String {
        let (weather, store) = (self.weather.address(), self.store.address());
        if example.contains("--batch") || example.contains("queue") {
            let here = format!("nacp-cli -t {} ", self.batches.target);
            let example = example.replace("summarize", "train");
            return example
                .replace("transcode", "train")
                .replace("nacp-cli ", &here);
        }
        if example.contains("--schedule") {
            return format!("{example} -t {}", self.schedules.target);
        }
        if example.contains("run-11") {
            self.farm
                .ok("call train --job-key run-11 --detach --delay 1h");
        }
        if example.contains("run-10") {
            self.farm.ok("pause --queue train");
            self.farm.submit("run-10");
        }
        if [" run-", "jobs --", "--dry-run"]
            .iter()
            .any(|word| example.contains(word))
            && !example.contains("--watch")
        {
            let hub = &self.farm.target;
            return format!("{} -t {hub}", example.replace("host:7420", hub));
        }
        let mut line = example.to_owned();
        for (there, here) in [
            // A busy machine exceeds these.
            ("-w 50ms -c 500ms", "-w 1h -c 2h".to_owned()),
            // What listens does so on a free port.
            ("serve '[::]:7420'", "serve '[::]:0'".to_owned()),
            ("127.0.0.1:7421 ", "127.0.0.1:0 ".to_owned()),
            ("127.0.0.1:7430", "127.0.0.1:0".to_owned()),
            ("/usr/share/man/man1", "man".to_owned()),
            ("log@host:7420", self.weather.target()),
            ("host:7421", store),
            ("[::1]:7420", weather.clone()),
            ("host:7420", weather.clone()),
            ("127.0.0.1:7420", weather),
        ] {
            line = line.replace(there, &here);
        }
        if line.starts_with("nacp-cli serve") && !line.contains(":0") {
            line.push_str(" 127.0.0.1:0");
        }
        if line == "nacp-cli gateway" {
            line.push_str(" gateway.toml");
        }
        if line.starts_with("nacp-cli bench") {
            line.push_str(" -d 5ms");
        }
        line
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// Goes on until it is aborted.
async fn transcode(ctx: JobContext, (): ()) -> Result<(), HandlerError> {
    loop {
        ctx.pause_point().await?;
        ctx.next_signal().await;
    }
}

/// Has the job of the examples done, and done again when one of them has ended it.
async fn want_a_job(address: String) -> Result<(), RequestError> {
    let studio = NApp::builder("studio").start().await.unwrap();
    let weather = studio.connect(&*address).await.unwrap();
    loop {
        let job = studio.run(&weather, "transcode", &()).key("cat-1");
        // It has been aborted.
        let _ = job.await?.response::<()>().await;
    }
}

/// A peer with all that the examples call, which emits what they listen to, and listens to what they
/// emit.
fn busy(app: &str) -> NativePeer {
    let countdown = async |_: JobContext, _| Ok::<_, HandlerError>(Payload::empty());
    let abilities = |builder: Builder| {
        let names = ["add", "today", "store", "sum"];
        names
            .into_iter()
            .fold(builder.gateway(), |builder, name| {
                builder.ability_raw(name, async |_, payload| Ok(payload))
            })
            .job_raw("countdown", countdown)
            .job("transcode", transcode)
            .job("cat", crate::streams::cat)
    };
    let peer = NativePeer::start(app, abilities);
    let node = peer.node.clone();
    let mut changes = node.watch_links();
    peer.runtime.spawn(async move {
        while let Some(change) = changes.next().await {
            // To none of them but `emit` is it of use.
            let node = node.clone();
            tokio::spawn(async move {
                for pattern in ["order:7:paid", "a:b", "a:c"] {
                    if let Ok(mut events) = node.subscribe(change.app.clone(), pattern).await {
                        tokio::spawn(async move { while events.next().await.is_some() {} });
                    }
                }
            });
        }
    });
    let node = peer.node.clone();
    peer.runtime.spawn(async move {
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        loop {
            pace.tick().await;
            for name in ["clock:tick", "login:new"] {
                node.emit(name, &1).unwrap();
            }
        }
    });
    peer
}

/// The lines below "Examples:", without what explains them.
fn examples(command: &str) -> Vec<String> {
    let help = run(&[command, "--help"]);
    let (_, after) = help.stdout.split_once("\nExamples:\n").unwrap();
    let lines = after.lines().take_while(|line| line.starts_with("  "));
    let lines = lines.map(|line| {
        let line = line.trim_start();
        line.split_once("  ").map_or(line, |(example, _)| example)
    });
    lines.map(str::to_owned).collect()
}

/// What comes before the program in a pipe, and its own arguments; what comes after it is not ours.
fn parts(line: &str) -> (Option<&str>, &str) {
    let (before, own) = match line.split_once("| nacp-cli ") {
        Some((before, own)) => (Some(before), own),
        None => (None, line.strip_prefix("nacp-cli ").unwrap()),
    };
    let own = own.split(" | ").next().unwrap_or(own);
    (before, own.split(" > ").next().unwrap_or(own))
}

fn shell(line: &str, folder: &Path) -> Command {
    let mut shell = Command::new("bash");
    shell.args(["-c", line]).current_dir(folder);
    shell
}

/// Runs an example until it has ended or has printed something, and then ends it.
fn carry_out(line: &str, world: &World) -> Run {
    let (before, own) = parts(line);
    let input = before.map(|before| shell(before, &world.folder).output().unwrap().stdout);
    let mut shell = shell(&format!("exec \"$cli\" {own}"), &world.folder);
    // An example that listens ends by timing out, because nobody connects.
    let timeout = if own.starts_with("emit --listen") {
        "1ms"
    } else {
        "30s"
    };
    shell
        .env("cli", command().get_program())
        .env("NO_COLOR", "1")
        .env("NACP_CONFIG", "/nonexistent/nacp-cli.toml")
        .env("NACP_TARGET", world.weather.address())
        .env("NACP_LISTEN", "127.0.0.1:0")
        .env("NACP_TIMEOUT", timeout)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = shell.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(&input.unwrap_or_default()).unwrap();
    drop(stdin);
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let mut first = String::new();
    stdout.read_line(&mut first).unwrap();
    let goes_on = [
        "demo",
        "serve",
        "proxy",
        "sub",
        "console",
        "gateway",
        "hub",
        "probe --watch",
        "jobs --watch",
        "watch",
        "work",
    ];
    if goes_on.iter().any(|command| own.starts_with(command)) {
        signal(child.id(), "INT");
    }
    std::io::Read::read_to_string(&mut stdout, &mut first).unwrap();
    let run = finish(child);
    Run {
        stdout: first,
        ..run
    }
}

#[test]
fn the_commands_to_begin_with_work() {
    let world = World::new();
    let welcome = run(&[]);
    let commands = welcome.stdout.lines();
    let commands: Vec<_> = commands
        .filter_map(|line| line.strip_prefix("  nacp-cli "))
        .collect();
    assert_eq!(commands.len(), 6, "{welcome:?}");
    for line in commands {
        let example = line.split_once("  ").unwrap().0;
        let run = carry_out(&world.here(&format!("nacp-cli {example}")), &world);
        assert_matches!(run.code, 0 | 130, "{example}: {run:?}");
        assert!(!run.stdout.is_empty(), "{example}: {run:?}");
    }
}

#[test]
fn every_example_of_every_help_works() {
    let world = World::new();
    for command in help::commands() {
        let examples = examples(&command);
        assert!(!examples.is_empty(), "{command}");
        for example in examples {
            let line = world.here(&example);
            let run = carry_out(&line, &world);
            // Nobody comes to where one listens, and two runs of one bench may differ by anything.
            let may_fail = line.contains("--listen") || line.contains("--compare");
            let is_well = matches!(run.code, 0 | 130) || may_fail && run.code == 1;
            assert!(is_well, "{example}: {line}: {run:?}");
            let is_silent =
                line.contains("--dir") || line.contains(" -q ") || line.starts_with("nacp-cli mcp");
            assert!(!run.stdout.is_empty() || is_silent || may_fail, "{line}");
        }
    }
}
