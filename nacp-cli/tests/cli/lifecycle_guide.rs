//! Plays the walk-through of the guide's lifecycle page in two terminals.

use std::fs;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::support::signal;
use crate::support::terminal::Terminal;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guide/lifecycle.md");

/// Nothing scrolls or wraps.
const SIZE: (u16, u16) = (100, 160);

/// One terminal, and the lines that the page has shown for it so far.
struct Window {
    terminal: Terminal,
    /// The lines at the top that the page omits.
    banner: usize,
    expected: Vec<String>,
}

impl Window {
    fn open(command: &str, address: &str) -> Self {
        let (command, _comment) = command.split_once('#').unwrap();
        let args = command.strip_prefix("nacp-cli ").unwrap();
        let args: Vec<_> = args.split_whitespace().chain([address]).collect();
        Self {
            terminal: Terminal::start_sized(SIZE, &args, &[]),
            banner: 0,
            expected: Vec::new(),
        }
    }

    /// Waits until the server reads keys, and returns its address.
    fn skip_banner(&mut self) -> String {
        self.terminal.wait_for("n emits a notify");
        let screen = self.terminal.screen();
        self.banner = screen.lines().count();
        let (_, address) = screen.lines().next().unwrap().split_once('@').unwrap();
        address.to_owned()
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.terminal.pid().cast_signed()).unwrap()
    }

    fn enter(&mut self, input: &str) {
        match input {
            // Without a shell, the terminal has no job control.
            "Ctrl-Z" => {
                signal(self.terminal.pid(), "STOP");
                // Until then, one of its threads could still acknowledge a message.
                waitid(WaitId::Pid(self.pid()), WaitIdOptions::STOPPED).unwrap();
            }
            "fg" => signal(self.terminal.pid(), "CONT"),
            keys => self.terminal.press(keys),
        }
    }

    fn catch_up(&mut self) {
        let (banner, expected) = (self.banner, &self.expected);
        self.terminal.wait_until(&expected.join("\n"), |screen| {
            agrees(expected, screen.lines().skip(banner))
        });
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        // A stopped process would not notice that its terminal has closed.
        let _ = kill_process(self.pid(), Signal::KILL);
        let _ = waitid(WaitId::Pid(self.pid()), WaitIdOptions::EXITED);
    }
}

/// Whether exactly the expected lines were printed, with the two liberties that the page states: there may be further samples of the
/// queues, and other lines may swap. A swap cannot span an input, because each input waits for the lines above it.
fn agrees<'a>(expected: &[String], printed: impl Iterator<Item = &'a str>) -> bool {
    let (samples, events) = split(expected.iter().cloned());
    let (printed_samples, printed_events) = split(printed.map(without_time));
    let mut printed_samples = printed_samples.iter();
    events == printed_events && samples.iter().all(|it| printed_samples.any(|s| s == it))
}

/// Returns the samples in order, and the other lines sorted.
fn split(lines: impl Iterator<Item = String>) -> (Vec<String>, Vec<String>) {
    let (samples, mut events): (Vec<_>, Vec<_>) =
        lines.partition(|line| line.contains(": backlog "));
    events.sort_unstable();
    (samples, events)
}

fn without_time(line: &str) -> String {
    match line.split_once(' ') {
        Some((time, rest)) if humantime::parse_rfc3339(time).is_ok() => format!("… {rest}"),
        _ => line.to_owned(),
    }
}

/// Starts the two commands of a section's `sh` block, and follows its `text` block.
fn play(heading: &str) {
    let page = fs::read_to_string(PAGE).unwrap();
    let (_, section) = page.split_once(&format!("\n### {heading}\n")).unwrap();
    let block = |language| {
        section
            .split("```")
            .find_map(|it| it.strip_prefix(language))
    };
    let (serve, watch) = block("sh\n").unwrap().split_once('\n').unwrap();
    let mut server = Window::open(serve, "127.0.0.1:0");
    let client = Window::open(watch, &server.skip_banner());
    let mut windows = [server, client];
    for line in block("text\n").unwrap().lines() {
        let (mark, text) = line.split_at(3);
        let index = mark[..1].parse::<usize>().unwrap() - 1;
        if mark.contains('>') {
            windows.iter_mut().for_each(Window::catch_up);
            windows[index].enter(text);
        } else {
            windows[index].expected.push(text.to_owned());
        }
    }
    windows.iter_mut().for_each(Window::catch_up);
}

#[test]
fn an_ack_timeout_causes_a_replay_whose_duplicate_is_not_handled() {
    play("An ACK timeout and a duplicate");
}

#[test]
fn after_a_missed_heartbeat_the_backlog_evicts_in_three_steps() {
    play("A missed heartbeat and a full backlog");
}

#[test]
fn a_full_ack_pending_table_evicts_and_the_end_of_the_grace_period_drops_the_link() {
    play("A full ack-pending table and a dropped link");
}
