//! Runs the commands of the guide's pages on the hub, and their example programs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use tempfile::TempDir;

use crate::support::farm::{Daemon, Farm};
use crate::support::{command, finish};

fn file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Runs the lines of a page in one directory, and keeps its servers running.
struct Shell {
    daemons: Vec<Daemon>,
    target: Option<String>,
    folder: TempDir,
}

impl Shell {
    fn new() -> Self {
        Self {
            daemons: Vec::new(),
            target: None,
            folder: TempDir::new().unwrap(),
        }
    }

    /// Returns the output of a line, unless it starts a server.
    fn run(&mut self, line: &str) -> Option<String> {
        let line = line.replace(":7420", ":0");
        let cli = PathBuf::from(command().get_program());
        let path = format!(
            "{}:{}",
            cli.parent().unwrap().display(),
            env::var("PATH").unwrap()
        );
        let mut shell = Command::new("sh");
        shell
            .arg("-ec")
            .current_dir(&self.folder)
            .env_clear()
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .stdin(Stdio::null());
        shell.envs([
            ("PATH", &*path),
            ("NACP_CONFIG", "none"),
            ("NACP_LISTEN", "127.0.0.1:0"),
        ]);
        shell.envs(self.target.iter().map(|target| ("NACP_TARGET", target)));
        if line.starts_with("nacp-cli hub") || line.starts_with("nacp-cli work") {
            let daemon = Daemon::start(shell.arg(format!("exec {line}")));
            // Like the default target, this names no app.
            self.target
                .get_or_insert_with(|| daemon.line().split_once('@').unwrap().1.to_owned());
            self.daemons.push(daemon);
            return None;
        }
        let run = finish(shell.arg(&line).spawn().unwrap());
        assert_eq!(
            run.code,
            i32::from(line.ends_with("# exits with 1")),
            "{line}: {run:?}"
        );
        Some(run.stdout)
    }
}

/// Runs each line of a page's `sh` block. The last one's output must end with the page's `text` block.
fn play(page: &str, example: &str) {
    let page = fs::read_to_string(file("docs/guide").join(page)).unwrap();
    let block = |language| {
        page.split("```")
            .find_map(|block| block.strip_prefix(language))
            .unwrap()
    };
    let mut shell = Shell::new();
    fs::copy(
        file("examples/work").join(example),
        shell.folder.path().join(example),
    )
    .unwrap();
    let mut outputs: Vec<_> = block("sh\n")
        .lines()
        .filter_map(|line| shell.run(line))
        .collect();
    let printed = outputs.pop().unwrap();
    assert!(printed.ends_with(block("text\n")), "{printed}");
}

#[test]
fn every_block_of_the_batches_page_prints_what_follows_it() {
    let page = fs::read_to_string(file("docs/guide/batches.md")).unwrap();
    assert!(page.contains("```text\n"));
    let (mut shell, mut printed) = (Shell::new(), String::new());
    for block in page.split("```").skip(1).step_by(2) {
        match block.strip_prefix("sh\n") {
            Some(lines) => printed = lines.lines().filter_map(|line| shell.run(line)).collect(),
            None => assert_eq!(block, format!("text\n{printed}")),
        }
    }
    let wait = "ls data/* | nacp-cli submit count - --lines --batch july --job-key {line} --wait";
    let expected = "batch july: 0 created, 3 existing\n\
        existing jobs keep their results and options\nbatch july: 3 succeeded\n";
    assert_eq!(shell.run(wait).unwrap(), expected);
}

#[test]
#[ignore = "needs python"]
fn the_commands_of_the_hub_page_work_as_typed() {
    play("hub.md", "train.py");
}

#[test]
fn the_commands_for_a_worker_without_a_hub_work() {
    play("commands.md", "squares.sh");
}

#[test]
fn the_commands_of_the_scheduling_page_work() {
    play("scheduling.md", "squares.sh");
}

/// Fails a job after a checkpoint, retries it with an example, and returns the log and the result.
fn resume(checkpoint: &str, argument: &str, example: &str, command: &str) -> String {
    let farm = Farm::new();
    let mut first = farm.worker(
        "",
        &format!(r#"echo '{{"checkpoint":{checkpoint}}}' >$NACP_FIFO; exit 1"#),
    );
    assert_eq!(
        farm.run(&format!("call train {argument} --job-key k")).code,
        1
    );
    first.signal("TERM");
    assert_eq!(first.exit_code(), 0);
    fs::copy(file("examples/work").join(example), farm.path(example)).unwrap();
    let _second = farm.spawn(&format!("work train -- {command}"));
    farm.ok("retry k");
    farm.ok("logs -f k") + &farm.run("result k --json").json()["result"].to_string()
}

#[test]
fn the_shell_example_resumes_from_its_checkpoint() {
    assert_eq!(
        resume(
            r#""3 1000""#,
            r#"{"count":4}"#,
            "squares.sh",
            "sh squares.sh {count}"
        ),
        "starting after 3\n1016"
    );
}

#[test]
#[ignore = "needs python"]
fn the_python_example_resumes_from_its_checkpoint() {
    assert_eq!(
        resume(
            "[1,[3,1]]",
            r#"{"epochs":2}"#,
            "train.py",
            "python train.py"
        ),
        "starting after epoch 1\nfinished epoch 2\n{\"bias\":1.0,\"weight\":3.0}"
    );
}
