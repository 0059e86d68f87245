use std::io::ErrorKind;

use clap::CommandFactory;
use nacp::Signal;
use tokio::runtime::{Builder, Runtime};

use crate::args::{Args, Command, SteerArgs, TlsArgs};
use crate::cmd;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::{Format, Output};
use crate::usage;

/// Runs what was typed.
pub(crate) fn run(args: Args) -> u8 {
    let Args {
        global,
        dial,
        command,
    } = args;
    let mut output = Output::new(global.format(), global.color(), global.quiet)
        .without_progress(global.no_progress);
    let Some(command) = command else {
        return usage::written(Args::command().print_help()).number();
    };
    if command.is_service()
        && let Err(error) = output.spool()
    {
        return usage::written(Err(error)).number();
    }
    crate::log::init(&global, &command);
    let name = command.name();
    let has_identity =
        dial.own.is_some() || dial.auth_file.is_some() || dial.tls != TlsArgs::default();
    if has_identity && matches!(command, Command::Gateway(_) | Command::Hub(_)) {
        tracing::warn!(
            "{name} ignores --as, --auth-file and the TLS options: set these in its configuration file"
        );
    }
    if command.is_stream() {
        output.stream();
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

fn ended(name: &str, stop: Stop, output: &mut Output) -> Exit {
    let (failure, written) = match stop {
        Stop::Output(error) => return usage::written(Err(error)),
        Stop::Status(_) => return Exit::Fine,
        Stop::Told(failure) => (failure, Ok(())),
        Stop::Failed(failure) => {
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

fn carry_out(command: Command, output: &mut Output) -> Result<(), Stop> {
    match command {
        Command::Probe(args) => online(output, async |o, i| cmd::probe::run(args, o, i).await),
        Command::Call(args) => online(output, async |o, i| cmd::call::run(args, o, i).await),
        Command::Jobs(args) => online(output, async |o, i| cmd::jobs::run(args, o, i).await),
        Command::Result(args) => online(output, async |o, i| cmd::jobs::result(args, o, i).await),
        Command::Logs(args) => online(output, async |o, i| cmd::jobs::logs(args, o, i).await),
        Command::Retry(args) => online(output, async |o, i| cmd::jobs::retry(args, o, i).await),
        Command::Work(args) => online(output, async |o, i| cmd::work::run(args, o, i).await),
        Command::Pause(args) => steer(("pause", "paused"), args, Signal::Pause, output),
        Command::Resume(args) => steer(("resume", "resumed"), args, Signal::Resume, output),
        Command::Abort(args) => steer(("abort", "aborted"), args, Signal::Abort, output),
        Command::Signal(args) => online(output, async |o, i| cmd::jobs::signal(args, o, i).await),
        Command::Sub(args) => online(output, async |o, i| cmd::sub::run(args, o, i).await),
        Command::Emit(args) => online(output, async |o, i| cmd::emit::run(args, o, i).await),
        Command::Bench(args) => online(output, async |o, i| cmd::bench::run(args, o, i).await),
        Command::Serve(args) => online(output, async |o, i| cmd::serve::run(args, o, i).await),
        Command::Gateway(args) => online(output, async |o, i| cmd::gateway::run(args, o, i).await),
        Command::Hub(args) => online(output, async |o, i| cmd::hub::run(args, o, i).await),
        Command::Ls(args) => online(output, async |o, i| cmd::ls::run(args, o, i).await),
        Command::Proxy(args) => online(output, async |o, i| cmd::proxy::run(args, o, i).await),
        Command::Console(args) => online(output, async |o, i| cmd::console::run(args, o, i).await),
        Command::Mcp(args) => online(output, async |o, i| cmd::mcp::run(args, o, i).await),
        Command::Check(args) => online(output, async |o, i| cmd::check::run(args, o, i).await),
        Command::Demo(args) => online(output, async |o, i| cmd::demo::run(args, o, i).await),
        Command::Ping(args) => online(output, async |o, i| cmd::ping::run(args, o, i).await),
        Command::Top(args) => online(output, async |o, i| cmd::top::run(args, o, i).await),
        Command::Watch(args) => online(output, async |o, i| cmd::watch::run(args, o, i).await),
        Command::Decode(args) => cmd::decode::run(&args, output),
        Command::Explain(args) => cmd::explain::run(&args, output),
        Command::Keys(args) => cmd::keys::run(&args, output),
        Command::Completions(args) => cmd::generate::completions(&args, output),
        Command::Man(args) => cmd::generate::man(&args, output),
    }
}

fn steer(
    name: (&'static str, &'static str),
    args: SteerArgs,
    signal: Signal,
    output: &mut Output,
) -> Result<(), Stop> {
    online(output, async |output, interrupt| {
        cmd::jobs::steer(name, args, signal, output, interrupt).await
    })
}

/// Runs what needs a network, and Ctrl-C to end it.
fn online(
    output: &mut Output,
    command: impl AsyncFnOnce(&mut Output, &Interrupt) -> Result<(), Stop>,
) -> Result<(), Stop> {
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
