//! Runs every `console` block of the documentation, and compares its output.
//!
//! A line that starts with `$` is run, and must print the lines below it. `…` matches any text or any number of lines, and
//! `^C` interrupts the command. Blocks with the same name, such as `console worker`, share a terminal. `$ cat FILE` creates
//! that file. Ports are replaced with free ones.
#![cfg(unix)]

mod markdown;

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, pipe};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use std::{env, fs, thread};

/// The ports that the pages use.
const PORTS: [u16; 5] = [7420, 7421, 7422, 7423, 9420];
const LIMIT: Duration = Duration::from_secs(60);

/// The current command of a terminal.
struct Running {
    child: Child,
    lines: Receiver<String>,
    /// Whether the page has said `…`.
    may_say_more: bool,
    /// Whether any output was compared. If not, the command must at least succeed.
    is_checked: bool,
}

impl Running {
    fn start(command: &str, folder: &Path, default_target: &str) -> Self {
        let command = command.replace("cargo run --bin ", "").replace(" -- ", " ");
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
            child,
            lines,
            may_say_more: false,
            is_checked: false,
        }
    }

    fn expect(&mut self, shown: &str, real: impl Fn(&str) -> String) {
        if shown == "…" {
            self.may_say_more = true;
            return;
        }
        loop {
            let line = self.lines.recv_timeout(LIMIT);
            let line = line.unwrap_or_else(|_| panic!("`{shown}` was not printed"));
            if fits(&real(shown), &line) {
                break;
            }
            assert!(
                self.may_say_more,
                "`{line}` was printed instead of `{shown}`"
            );
        }
        self.may_say_more = false;
        self.is_checked = true;
    }

    fn end(mut self) {
        while let Ok(line) = self.lines.recv_timeout(LIMIT) {
            assert!(self.may_say_more, "`{line}` is not shown");
        }
        let status = self.child.wait().unwrap();
        assert!(self.is_checked || status.success(), "{status}");
    }

    fn interrupt(&self) {
        let kill = format!("kill -INT {}", self.child.id());
        let killed = Command::new("sh").args(["-c", &kill]).status();
        assert!(killed.unwrap().success());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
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

/// Does what a page shows.
fn play(page: &Path) {
    let text = fs::read_to_string(page).unwrap();
    let held = hold_ports();
    let id = held.local_addr().unwrap().port();
    let folder = env::temp_dir().join(format!("nacp-guide-{}-{id}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let free = id + 1..;
    let real = |shown: &str| {
        let ports = PORTS.iter().zip(free.clone());
        ports.fold(shown.to_owned(), |text, (port, free)| {
            text.replace(&format!(":{port}"), &format!(":{free}"))
        })
    };

    let mut terminals = HashMap::new();
    let mut lines = text.lines().enumerate();
    while let Some((at, line)) = lines.next() {
        let Some(terminal) = line.strip_prefix("```console") else {
            continue;
        };
        let terminal = match terminal.trim() {
            "" => at.to_string(),
            terminal => terminal.to_owned(),
        };
        let block = lines.by_ref().map(|(_, line)| line);
        let block: Vec<_> = block.take_while(|line| *line != "```").collect();
        if let Some(file) = block[0].strip_prefix("$ cat ") {
            fs::write(folder.join(file), real(&block[1..].join("\n"))).unwrap();
            continue;
        }
        for line in block {
            if let Some(command) = line.strip_prefix("$ ") {
                if let Some(before) = terminals.remove(&terminal) {
                    Running::end(before);
                }
                let running = Running::start(&real(command), &folder, &real("127.0.0.1:7420"));
                terminals.insert(terminal.clone(), running);
                continue;
            }
            let running = terminals.get_mut(&terminal).expect("a command comes first");
            match line {
                "^C" => running.interrupt(),
                shown => running.expect(shown, real),
            }
        }
    }
    drop(terminals);
    fs::remove_dir_all(folder).unwrap();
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
    thread::scope(|scope| {
        for (page, _) in &pages {
            let name = page.display().to_string();
            let playing = thread::Builder::new().name(name);
            playing.spawn_scoped(scope, || play(page)).unwrap();
        }
    });
}
