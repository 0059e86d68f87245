//! Runs every `console` block of the documentation, and compares its output.
//!
//! A line that starts with `$` is run, and must print the lines below it. `…` matches any text or any number of lines, and
//! `^C` interrupts the command. Blocks with the same name, such as `console worker`, share a terminal. `$ cat FILE` creates
//! that file. Ports are replaced with free ones.
//!
//! Any process may be delayed at any point, so a page must hold whoever wins a race with real time. If a job has to be unfinished
//! at some step, make it wait for a later step, as `restarts.md` does.
#![cfg(unix)]
#![expect(
    clippy::disallowed_methods,
    reason = "real processes need real deadlines"
)]

use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, pipe};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::Once;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use tokio::signal::unix::{SignalKind, signal};

use crate::markdown;

/// The ports that the pages use.
const PORTS: [u16; 5] = [7420, 7421, 7422, 7423, 9420];
const LIMIT: Duration = Duration::from_secs(60);

/// The terminals of one page.
struct Session {
    folder: PathBuf,
    /// The page's ports follow this one.
    first_port: u16,
    _held: TcpListener,
    commands: Vec<Running>,
    /// The index of each terminal's current command.
    terminals: HashMap<String, usize>,
}

impl Session {
    fn new() -> Self {
        catch_interrupts();
        let held = hold_ports();
        let first_port = held.local_addr().unwrap().port();
        let folder = env::temp_dir().join(format!("nacp-guide-{}-{first_port}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        Self {
            folder,
            first_port,
            _held: held,
            commands: Vec::new(),
            terminals: HashMap::new(),
        }
    }

    fn with_real_ports(&self, shown: &str) -> String {
        let ports = PORTS.iter().zip(self.first_port + 1..);
        ports.fold(shown.to_owned(), |text, (port, free)| {
            text.replace(&format!(":{port}"), &format!(":{free}"))
        })
    }

    fn play(&mut self, page: &str) -> Result<()> {
        let mut lines = (1..).zip(page.lines());
        while let Some((number, line)) = lines.next() {
            let Some(terminal) = line.strip_prefix("```console") else {
                continue;
            };
            let terminal = match terminal.trim() {
                "" => number.to_string(),
                terminal => terminal.to_owned(),
            };
            let block = lines.by_ref().map(|(_, line)| line);
            let block: Vec<_> = block.take_while(|line| *line != "```").collect();
            if let Some(file) = block[0].strip_prefix("$ cat ") {
                let text = self.with_real_ports(&block[1..].join("\n"));
                fs::write(self.folder.join(file), text)?;
                continue;
            }
            for (number, line) in (number + 1..).zip(block) {
                self.step(&terminal, &self.with_real_ports(line))
                    .with_context(|| format!("line {number}"))?;
            }
        }
        Ok(())
    }

    fn step(&mut self, terminal: &str, line: &str) -> Result<()> {
        let current = self.terminals.get(terminal);
        let current = current.map(|index| &mut self.commands[*index]);
        if let Some(command) = line.strip_prefix("$ ") {
            current.map_or(Ok(()), Running::end)?;
            let target = self.with_real_ports("127.0.0.1:7420");
            self.terminals
                .insert(terminal.to_owned(), self.commands.len());
            self.commands
                .push(Running::start(command, &self.folder, &target));
            return Ok(());
        }
        let current = current.context("a command comes first")?;
        match line {
            "^C" => current.interrupt(),
            shown => current.expect(shown),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.commands.clear();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// A command, and what it has printed.
struct Running {
    command: String,
    child: Child,
    lines: Receiver<String>,
    printed: Vec<String>,
    /// Whether the page has said `…`.
    may_say_more: bool,
    /// Whether any output was compared. If not, the command must at least succeed.
    is_checked: bool,
}

impl Running {
    fn start(command: &str, folder: &Path, default_target: &str) -> Self {
        let command = if command.starts_with("cargo run") {
            command.replace("cargo run --bin ", "").replace(" -- ", " ")
        } else {
            command.to_owned()
        };
        let programs = Path::new(env!("CARGO_BIN_EXE_greeter")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), env::var("PATH").unwrap());
        let (output, input) = pipe().unwrap();
        let child = Command::new("sh")
            .args(["-c", &format!("exec {command}")])
            .current_dir(folder)
            .env("PATH", path)
            .env("HOME", folder)
            .env("NACP_TARGET", default_target)
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_STATE_HOME")
            .stdin(Stdio::null())
            .stdout(input.try_clone().unwrap())
            .stderr(input)
            .spawn()
            .unwrap();
        let (sender, lines) = channel();
        thread::spawn(move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            lines.for_each(|line| drop(sender.send(line)));
        });
        Self {
            command,
            child,
            lines,
            printed: Vec::new(),
            may_say_more: false,
            is_checked: false,
        }
    }

    /// Returns `None` at the end of the output.
    fn next_line(&mut self, deadline: Instant) -> Result<Option<String>> {
        let time_left = deadline.saturating_duration_since(Instant::now());
        match self.lines.recv_timeout(time_left) {
            Ok(line) => {
                self.printed.push(line.clone());
                Ok(Some(line))
            }
            Err(RecvTimeoutError::Disconnected) => Ok(None),
            Err(RecvTimeoutError::Timeout) => bail!("timed out after {LIMIT:?}"),
        }
    }

    fn expect(&mut self, shown: &str) -> Result<()> {
        if shown == "…" {
            self.may_say_more = true;
            return Ok(());
        }
        let deadline = Instant::now() + LIMIT;
        loop {
            let line = self
                .next_line(deadline)
                .and_then(|line| line.context("the output ended"))
                .with_context(|| format!("`{shown}` was not printed"))?;
            if fits(shown, &line) {
                (self.may_say_more, self.is_checked) = (false, true);
                return Ok(());
            }
            ensure!(
                self.may_say_more,
                "`{line}` was printed instead of `{shown}`"
            );
        }
    }

    fn end(&mut self) -> Result<()> {
        let deadline = Instant::now() + LIMIT;
        while let Some(line) = self
            .next_line(deadline)
            .context("the previous command did not end")?
        {
            ensure!(self.may_say_more, "`{line}` is not shown");
        }
        let status = self.child.wait()?;
        ensure!(
            self.is_checked || status.success(),
            "the previous command failed"
        );
        Ok(())
    }

    fn interrupt(&self) -> Result<()> {
        // A program may print that it is up just before it installs its handler, which no person could get between.
        let deadline = Instant::now() + LIMIT;
        while self.is_busy() {
            ensure!(Instant::now() < deadline, "the command never waits");
            thread::sleep(Duration::from_millis(1));
        }
        let kill = format!("kill -INT {}", self.child.id());
        let killed = Command::new("sh").args(["-c", &kill]).status()?;
        ensure!(killed.success(), "the command cannot be interrupted");
        Ok(())
    }

    /// Whether the main thread is running, stopped or waiting for the disk.
    fn is_busy(&self) -> bool {
        if !cfg!(target_os = "linux") {
            let (mut ps, pid) = (Command::new("ps"), self.child.id().to_string());
            let state = ps.args(["-o", "state=", "-p", &pid]).output().unwrap();
            return matches!(state.stdout.trim_ascii(), [b'R' | b'T' | b'U', ..]);
        }
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        let status = status.unwrap_or_default();
        let state = status.lines().find_map(|line| line.strip_prefix("State:"));
        state.is_some_and(|state| state.trim().starts_with(['R', 'T', 't', 'D']))
    }

    /// Returns the command, its state, and all its output so far, including lines that the page has not reached.
    fn transcript(&mut self) -> String {
        self.printed.extend(self.lines.try_iter());
        let status = self.child.try_wait().unwrap();
        let status = status.map_or("running".to_owned(), |status| status.to_string());
        let mut text = format!("$ {} [{status}]\n", self.command);
        for line in &self.printed {
            writeln!(text, "    {line}").unwrap();
        }
        text
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Lets `^C` end a command that has no handler of its own, as in a terminal.
///
/// A script runs `cargo test &` with SIGINT ignored. Child processes inherit that, and `sh` cannot undo it. A signal that is
/// caught, by contrast, is reset to its default action in a child.
fn catch_interrupts() {
    static CAUGHT: Once = Once::new();
    CAUGHT.call_once(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .unwrap();
        let mut interrupts = runtime.block_on(async { signal(SignalKind::interrupt()).unwrap() });
        thread::spawn(move || {
            runtime.block_on(interrupts.recv());
            process::exit(130);
        });
    });
}

/// Whether a line is as shown, with anything in the place of each `…`.
fn fits(shown: &str, line: &str) -> bool {
    let Some((before, behind)) = shown.split_once('…') else {
        return shown == line;
    };
    let Some(rest) = line.strip_prefix(before) else {
        return false;
    };
    rest.char_indices()
        .map(|(at, _)| at)
        .chain([rest.len()])
        .any(|at| fits(behind, &rest[at..]))
}

/// Ports for one page: they follow the one that is held, and are below those that the system gives away.
fn hold_ports() -> TcpListener {
    let mut firsts = (10_000..30_000).step_by(10);
    let held = firsts.find_map(|first| TcpListener::bind(("127.0.0.1", first)).ok());
    held.expect("there are free ports")
}

/// Does what a page shows. An error includes the output of every command.
fn play(page: &str) -> Result<()> {
    let mut session = Session::new();
    session.play(page).map_err(|error| {
        let commands = session.commands.iter_mut();
        let transcripts: String = commands.map(Running::transcript).collect();
        anyhow!("{error:#}\n{transcripts}")
    })
}

#[test]
fn what_the_chapters_show_happens() {
    play_pages(|text| !text.contains("$ curl "));
}

#[test]
#[ignore = "needs curl"]
fn what_the_chapters_with_curl_show_happens() {
    play_pages(|text| text.contains("$ curl "));
}

fn play_pages(is_selected: fn(&str) -> bool) {
    let cli = Path::new(env!("CARGO_BIN_EXE_greeter")).with_file_name("nacp-cli");
    assert!(
        cli.exists(),
        "test with `--workspace`, or run `cargo build -p nacp-cli` first"
    );
    let mut pages = markdown::pages();
    pages.retain(|(_, text)| text.contains("```console") && is_selected(text));
    assert!(!pages.is_empty());
    let failures: Vec<_> = thread::scope(|scope| {
        let playing = pages.iter().map(|(path, text)| {
            scope.spawn(move || play(text).map_err(|error| format!("{}, {error}", path.display())))
        });
        let playing: Vec<_> = playing.collect();
        let results = playing.into_iter().map(|page| page.join().unwrap());
        results.filter_map(Result::err).collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_failure_shows_the_output_of_every_command() {
    let page = "\
```console
$ echo one
one
$ sh -c 'echo two; exec sleep 600'
two
```
```console
$ sh -c 'echo three; exit 3'
three
$ sh -c 'echo four; exec sleep 600'
five
```";
    let report = "\
line 11: `four` was printed instead of `five`
$ echo one [exit status: 0]
    one
$ sh -c 'echo two; exec sleep 600' [running]
    two
$ sh -c 'echo three; exit 3' [exit status: 3]
    three
$ sh -c 'echo four; exec sleep 600' [running]
    four
";
    assert_eq!(play(page).unwrap_err().to_string(), report);
}

#[test]
fn an_interrupt_ends_a_command_although_the_tests_ignore_sigint() {
    let script = r#"trap '' INT; exec "$0" --ignored --exact sessions::subprocess_main"#;
    let output = Command::new("sh")
        .args(["-c", script])
        .arg(env::current_exe().unwrap())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.contains(" 1 passed"), "{stdout}");
}

#[test]
#[ignore = "the child process of another test"]
fn subprocess_main() {
    let page = "\
```console
$ sh -c 'echo up; exec sleep 600'
up
^C
$ echo next
next
```";
    play(page).unwrap();
}
