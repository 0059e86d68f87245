use std::time::Duration;

use clap::CommandFactory as _;

use super::*;
use crate::cli::run::parse;
use crate::client::config::Secret;
use crate::client::dial::Plan;
use crate::client::probe::find_unused_thresholds;

fn parsed(program: clap::Command, line: &str) -> (Args, TypedOptions) {
    let words = ["nacp-cli"].into_iter().chain(line.split(' '));
    let (_, args, typed) = parse(program, words.map(Into::into)).unwrap();
    (args, typed)
}

/// Returns the options that the warnings name.
fn named(mut typed: TypedOptions) -> String {
    let warnings = typed.take_warnings();
    let names: Vec<_> = warnings
        .iter()
        .filter_map(|it| it.split(' ').next())
        .collect();
    names.join(" ")
}

#[test]
fn exactly_the_commands_that_do_not_dial_inherit_connection_options() {
    let mut program = Args::command();
    program.build();
    let inheriting = program.get_subcommands().filter_map(|command| {
        let count = command
            .get_arguments()
            .filter(|it| is_inherited(it))
            .count();
        (count > 0).then(|| format!("{} {count}", command.get_name()))
    });
    assert_eq!(
        inheriting.collect::<Vec<_>>().join(", "),
        "serve 9, gateway 14, hub 14, spool 14, proxy 13, explain 14, keys 14, completions 14, man 14, demo 14, decode 14, upgrade-store 14"
    );
}

#[test]
fn an_option_that_the_command_ignores_is_named_once() {
    for (line, expected) in [
        ("serve -t h:1 --as a", "--target"),
        ("-t h:1 --as a serve", "--target"),
        ("serve --keys k --origin o", "--keys --origin"),
        ("serve wss://h:1 --keys k --origin o", ""),
        ("hub --as a --timeout 1", "--as --timeout"),
        ("proxy h:1 h:2 --connect-timeout 1 --ca c", "--ca"),
        ("explain -vq --no-progress --color never", "--verbose"),
        ("emit --listen h:1 -t h:2 --timeout 1", "--target"),
        ("emit --everybody", "--everybody"),
        ("serve --everybody", ""),
        ("top --listen tls://h:1 --keys k --everybody", ""),
        ("top --listen h:1 --keys k", "--keys"),
        ("top --listen h:1 --keys k tls://h:2", ""),
        (
            "work j --listen h:1 --store s -t h:2 --ca c -- true",
            "--target --ca",
        ),
        ("ls --json -o csv", "--output"),
        ("ls --keys k --ca c --cert c --key k", "--keys"),
        ("probe --nagios --json -n 0 -c 1", "--json --critical"),
        ("check --format nagios --json", "--json"),
        ("check --format json -o ndjson", ""),
        ("sub --format x --json", "--json"),
        ("ping -H --json", "--histogram"),
        (
            "bench rtt --max-regress 1% --rate 1 --concurrency 2",
            "--max-regress --concurrency",
        ),
        ("bench rtt", ""),
        (
            "console --chunk-size 99 --timeout 1m",
            "--chunk-size --timeout",
        ),
        ("keys --days 1", "--days"),
        ("keys --days 1 ann", ""),
    ] {
        assert_eq!(named(parsed(Args::command(), line).1), expected, "{line}");
    }
}

#[test]
fn a_value_from_the_environment_gets_no_warning() {
    for (line, expected) in [("man", ""), ("--keys k man", "--keys")] {
        let (args, typed) = parsed(Args::command().mut_arg("keys", |it| it.env("PATH")), line);
        assert!(args.dial.tls.knows_apps());
        assert_eq!(named(typed), expected);
    }
}

#[test]
fn an_option_that_applies_to_no_target_is_named() {
    for (line, expected) in [
        ("top h:1 -t h:2", "--target"),
        ("top -t h:1 --keys k", "--keys"),
        ("top ws://h:1 --ca c --proxy env", "--ca"),
        ("top h:1 a@wss://h:2 --keys k --proxy env --auth-file f", ""),
        ("top tcp://h:1,tls://h:2 --keys k", ""),
        (
            "top h:1 --proxy env --http-headers-file f",
            "--proxy --http-headers-file",
        ),
        ("top h:1 --auth-file f", "--auth-file"),
        ("top a@h:1 --auth-file f --expose-auth", ""),
        (
            "top a@tls://h:1 --auth-file f --expose-auth",
            "--expose-auth",
        ),
        ("top a@h:1 --expose-auth", "--expose-auth"),
        ("top h:1 --connect-timeout 10", ""),
        ("top h:1 --connect-timeout 11", "--connect-timeout"),
    ] {
        let (args, mut typed) = parsed(Args::command(), line);
        let Some(Command::Top(args)) = args.command else {
            panic!("{line}");
        };
        let target = args.targets.first().or(args.dial.target.as_ref());
        let mut plan = Plan::with_defaults(target.unwrap().clone());
        plan.auth = typed.has("auth-file").then(|| Secret::new("s".into()));
        plan.find_unused(&args.dial, &args.targets, &mut typed);
        assert_eq!(named(typed), expected, "{line}");
    }
}

#[test]
fn a_threshold_that_cannot_decide_is_named() {
    for (warn, critical, expected) in [
        (50, 100, "--warn --critical"),
        (1, 11, "--critical"),
        (1, 10, ""),
        (2, 2, "--warn"),
    ] {
        let mut typed = TypedOptions::new(["warn", "critical"]);
        let [warn, critical, timeout] = [warn, critical, 10].map(Duration::from_secs);
        find_unused_thresholds(Some(warn), Some(critical), timeout, &mut typed);
        assert_eq!(named(typed), expected);
    }
}
