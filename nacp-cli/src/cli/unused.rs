//! Finds the options that the command line alone shows to have no effect. Those that depend on the target are left to `Plan`.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use super::{Args, Command, Service};
use crate::client::options::CONNECTION;
use crate::client::target::Place;
use crate::client::tls::TlsArgs;
use crate::ui::output::Format;
use crate::ui::typed_options::TypedOptions;

const DIALLING: &[&str] = &[
    "target",
    "connect-timeout",
    "auth-file",
    "http-headers-file",
    "proxy",
    "expose-auth",
];
const FORMAT: &[&str] = &["json", "output"];

/// `program` must be the one that has parsed `matches`, because parsing hands the global options down to the command.
pub(super) fn find(program: &clap::Command, matches: &ArgMatches, args: &Args) -> TypedOptions {
    let Some(((name, matches), command)) = matches.subcommand().zip(args.command.as_ref()) else {
        return TypedOptions::new([]);
    };
    let options = || {
        program
            .find_subcommand(name)
            .into_iter()
            .flat_map(clap::Command::get_arguments)
    };
    let is_typed =
        |arg: &&Arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine);
    let mut typed = TypedOptions::new(options().filter(is_typed).filter_map(Arg::get_long));
    let inherited: Vec<_> = options()
        .filter(|arg| is_inherited(arg))
        .filter_map(Arg::get_long)
        .collect();
    if matches!(command, Command::Serve(_)) {
        typed.unused(
            &["target"],
            "on `serve`: give the address to listen on as its argument",
        );
    }
    if command.service() == Some(Service::Configured) {
        let when = format!("on `{name}`: set it in the configuration file");
        typed.unused(&[&["as", "auth-file"], TlsArgs::NAMES].concat(), when);
    }
    typed.unused(&inherited, format_args!("on `{name}`"));
    of_listener(command, &mut typed);
    of_output(name, command, args, &mut typed);
    of_command(command, &mut typed);
    typed
}

/// Whether a command accepts this option only because connection options may precede any command.
fn is_inherited(arg: &Arg) -> bool {
    arg.is_hide_set() && arg.get_help_heading() == Some(CONNECTION)
}

fn of_listener(command: &Command, typed: &mut TypedOptions) {
    if matches!(command, Command::Emit(args) if args.listen.is_none())
        || matches!(command, Command::Top(args) if args.listen.is_none())
    {
        typed.unused(&["everybody"], "without --listen");
    }
    match command {
        Command::Serve(args) => of_listen_address(&args.listen, typed),
        Command::Emit(args) => {
            if let Some(place) = &args.listen {
                typed.unused(DIALLING, "with --listen");
                of_listen_address(place, typed);
            }
        }
        Command::Top(args) => {
            if let Some(place) = args.listen.as_ref().filter(|_| args.targets.is_empty()) {
                typed.unused(DIALLING, "with --listen, unless an argument names a target");
                of_listen_address(place, typed);
            }
        }
        #[cfg(feature = "server")]
        Command::Work(args) => {
            if let Some(place) = &args.listen {
                typed.unused(
                    &[DIALLING, &["timeout", "chunk-size"]].concat(),
                    "with --listen",
                );
                of_listen_address(place, typed);
            }
        }
        _ => {}
    }
}

fn of_listen_address(place: &Place, typed: &mut TypedOptions) {
    if !place.is_encrypted() {
        // A CA still has an effect: it selects the policy that asks for certificates.
        typed.warn(
            TlsArgs::NAMES,
            "does not turn on TLS: listen on tls:// or wss://",
        );
    }
    if !place.is_web() {
        typed.unused(&["origin"], "without ws:// or wss://");
    }
}

/// `--quiet`, `--no-progress` and `--color` have no rule, because every command does what they ask.
fn of_output(name: &str, command: &Command, args: &Args, typed: &mut TypedOptions) {
    if args.global.json && args.global.output != Some(Format::Json) {
        typed.unused(&["output"], "with --json");
    }
    if matches!(name, "completions" | "decode" | "explain" | "keys" | "man") {
        typed.unused(&["verbose"], format_args!("on `{name}`"));
    }
    if args.global.format() == Format::Human {
        return;
    }
    if typed.has("nagios") {
        typed.unused(FORMAT, "with --nagios");
    }
    if matches!(command, Command::Check(args) if args.overrides_json()) {
        typed.unused(FORMAT, "with --format");
    }
    if matches!(command, Command::Sub(args) if args.format.is_some()) {
        typed.unused(FORMAT, "on events with --format");
    }
    typed.unused(&["histogram"], "with JSON or CSV output");
}

fn of_command(command: &Command, typed: &mut TypedOptions) {
    if typed.has("ca") && typed.has("cert") {
        typed.unused(&["keys"], "with both --ca and --cert");
    }
    match command {
        Command::Probe(args) if args.count == 0 => {
            typed.unused(&["warn", "critical"], "with --count 0")
        }
        Command::Bench(args) => {
            if args.compare.is_none() {
                typed.unused(&["max-regress"], "without --compare");
            }
            if args.rate.is_some() {
                typed.unused(&["concurrency"], "with --rate");
            }
        }
        #[cfg(feature = "server")]
        Command::Console(args) => {
            typed.unused(&["chunk-size"], "on `console`");
            let connecting = args
                .dial
                .connect_timeout
                .unwrap_or(crate::client::dial::CONNECT_TIMEOUT);
            if args.dial.timeout > Some(connecting) {
                typed.unused(
                    &["timeout"],
                    "on `console`, except as a limit on --connect-timeout",
                );
            }
        }
        #[cfg(feature = "server")]
        Command::Keys(args) if args.apps.is_empty() => typed.unused(&["days"], "on the CA"),
        _ => {}
    }
}

#[cfg(test)]
#[cfg(feature = "default")]
mod tests;
