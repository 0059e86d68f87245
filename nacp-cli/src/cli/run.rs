//! What surrounds every command: the output, the log, the runtime and the exit code.

use std::ffi::OsString;
use std::io::ErrorKind;

use clap::{CommandFactory, FromArgMatches};
use futures_util::future::LocalBoxFuture;
use tokio::runtime::{Builder, Runtime};

use super::{Args, carry_out, log, unused, usage};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Format, Output};
use crate::ui::typed_options::TypedOptions;

/// Runs what was typed, and returns the exit code.
pub(crate) fn run() -> u8 {
    let (name, args, typed) = match parse(Args::command(), std::env::args_os()) {
        Ok(parsed) => parsed,
        Err(error) => return usage::answer(error),
    };
    let Args {
        global, command, ..
    } = args;
    let name = name.as_str();
    let mut output = Output::new(global.format(), global.color(), global.quiet)
        .without_progress(global.no_progress);
    let Some(command) = command else {
        return usage::print_help(&Args::command().render_help());
    };
    let service = command.service();
    // The readers of its output must not hold a service up.
    if command.is_stream()
        && service.is_some()
        && let Err(error) = output.spool()
    {
        return usage::written(Err(error)).number();
    }
    log::init(&global, service);
    typed.install(output.notes());
    if command.is_stream() {
        output.stream();
    }
    if command.is_open_ended() {
        output.stop_when_closed();
    }
    let result = if output.format() == Format::Csv && !command.has_table() {
        let failure = Failure::usage(format!("{name} does not support csv output"));
        Err(failure
            .hint("csv is available only for tabular results")
            .into())
    } else {
        carry_out(command, &mut output)
    };
    let code = match result {
        Ok(()) => Exit::Fine.number(),
        Err(Stop::Status(number)) => number,
        Err(stop) => ended(name, stop, &mut output).number(),
    };
    match output.flush() {
        // The spool has already printed the error.
        Err(error) if code == Exit::Fine.number() && error.kind() != ErrorKind::BrokenPipe => {
            Exit::Local.number()
        }
        Ok(()) | Err(_) => code,
    }
}

/// Returns the name of the command, which is empty if there is none, the arguments, and which options were typed.
pub(super) fn parse(
    mut program: clap::Command,
    words: impl Iterator<Item = OsString>,
) -> Result<(String, Args, TypedOptions), clap::Error> {
    let matches = program.try_get_matches_from_mut(words)?;
    let name = matches.subcommand_name().unwrap_or_default().to_owned();
    let args = Args::from_arg_matches(&matches)?;
    let typed = unused::find(&program, &matches, &args);
    Ok((name, args, typed))
}

fn ended(name: &str, stop: Stop, output: &mut Output) -> Exit {
    let (failure, written) = match stop {
        Stop::Output(error) => return usage::written(Err(error)),
        Stop::Status(_) => return Exit::Fine,
        Stop::Told(failure) => (failure, Ok(())),
        Stop::Failed(failure) => {
            output.continue_when_closed();
            let written = output.failure_document(name, &failure);
            (failure, written)
        }
    };
    if let Err(error) = written {
        return usage::written(Err(error));
    }
    output.notes().failure(name, &failure);
    failure.exit
}

type Running<'a> = LocalBoxFuture<'a, Result<(), Stop>>;
type Start = Box<dyn for<'a> FnOnce(&'a mut Output, &'a Interrupt) -> Running<'a>>;

/// Runs what needs a network, and Ctrl-C to end it.
pub(super) fn online(
    output: &mut Output,
    command: impl for<'a> FnOnce(&'a mut Output, &'a Interrupt) -> Running<'a> + 'static,
) -> Result<(), Stop> {
    block_on(output, Box::new(command))
}

/// Not generic, so that the runtime's entry point is compiled once for all commands.
fn block_on(output: &mut Output, command: Start) -> Result<(), Stop> {
    #[cfg(unix)]
    crate::client::descriptors::raise_limit();
    let runtime = runtime().map_err(|error| Failure::local("runtime", error.to_string()))?;
    let result = runtime.block_on(async {
        let interrupt = Interrupt::listen();
        let interrupt = interrupt.map_err(|error| Failure::local("signals", error.to_string()))?;
        interrupt.supervise(command(output, &interrupt)).await
    });
    // A resolver that hangs on a thread of its own is not waited for.
    runtime.shutdown_background();
    result
}

/// Two threads beside the caller's: while it waits for a slow reader of its output, the link lives.
fn runtime() -> std::io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
}
