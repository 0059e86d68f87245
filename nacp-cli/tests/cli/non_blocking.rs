//! Standard streams that another process has made non-blocking.

use std::io::{self, Read as _, Write as _};
use std::process::Command;

use rustix::io::{ioctl_fionbio, ioctl_fionread};

use crate::support::farm::{Farm, eventually};
use crate::support::{Served, command, finish};

fn client(args: &str, target: &str) -> Command {
    let mut command = command();
    command.args(args.split(' ')).env("NACP_TARGET", target);
    command
}

#[test]
fn commands_wait_for_non_blocking_input() {
    let (served, hub) = (Served::start(), Farm::new());
    let ping = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}\n";
    let cases = [
        ("call cat --pipe", &served.target, "abc", "abc"),
        ("call echo -", &served.target, "123", "123\n"),
        ("decode -", &served.target, "cabc", "abc"),
        ("emit", &served.target, "\n\n\n", "0 emitted"),
        ("mcp", &served.target, ping, "\"result\""),
        ("submit train - --lines", &hub.target, "a\nb\n", ": 2 "),
        ("submit train - --header", &hub.target, "a,b\n1,2\n", ": 1 "),
    ];
    let failed = cases
        .into_iter()
        .filter_map(|(args, target, input, output)| {
            let (stdin, mut writer) = io::pipe().unwrap();
            ioctl_fionbio(&stdin, true).unwrap();
            let child = client(args, target)
                .stdin(stdin.try_clone().unwrap())
                .spawn();
            // The command finds the pipe empty after the first byte.
            let (first, rest) = input.as_bytes().split_at(1);
            writer.write_all(first).unwrap();
            eventually(|| ioctl_fionread(&stdin) == Ok(0));
            writer.write_all(rest).unwrap();
            drop(writer);
            let run = finish(child.unwrap());
            (run.code != 0 || !run.stdout.contains(output)).then_some((args, run))
        });
    let failed: Vec<_> = failed.collect();
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn commands_wait_for_non_blocking_output() {
    let (served, file) = (Served::start(), tempfile::NamedTempFile::new().unwrap());
    let larger_than_a_pipe = format!("\"{}\"\n", "x".repeat(1 << 18));
    std::fs::write(&file, &larger_than_a_pipe).unwrap();
    let outcomes = ["call cat --pipe", "call echo -"].map(|args| {
        let (mut reader, stdout) = io::pipe().unwrap();
        ioctl_fionbio(&stdout, true).unwrap();
        let child = client(args, &served.target)
            .stdin(file.reopen().unwrap())
            .stdout(stdout)
            .spawn();
        eventually(|| ioctl_fionread(&reader) != Ok(0));
        let mut output = String::new();
        reader.read_to_string(&mut output).unwrap();
        (finish(child.unwrap()).code, output == larger_than_a_pipe)
    });
    assert_eq!(outcomes, [(0, true); 2]);
}
