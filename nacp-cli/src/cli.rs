//! The command line: the list of commands, their help, and dispatch.

mod global;
mod log;
mod run;
mod unused;
mod usage;

use clap::{Arg, CommandFactory, Parser, Subcommand};
use nacp::jobs::Signal;

use crate::client::options::{CONNECTION, DialArgs};
#[cfg(feature = "mcp")]
use crate::commands::mcp;
#[cfg(feature = "spool")]
use crate::commands::spool;
#[cfg(feature = "store-upgrade")]
use crate::commands::upgrade_store;
use crate::commands::{
    bench, call, check, completions, decode, delete, emit, explain, jobs, logs, ls, man, ping,
    priority, probe, proxy, queues, result, results, retry, serve, signal, start, steer, sub,
    submit, top, watch,
};
#[cfg(feature = "server")]
use crate::commands::{console, demo, gateway, hub, keys, work};
use crate::error::failure::Stop;
use crate::error::features;
use crate::ui::output::Output;
use global::GlobalArgs;
use run::online;

pub(crate) use run::run;

/// The one-screen overview, shown by `--help` and when no command is given.
const PAGE: &str = "\
\x1b[1mnacp-cli\x1b[0m calls, probes and operates NACP apps.

\x1b[1mStart with these\x1b[0m
  nacp-cli demo                       a job survives a disconnect and a crash
  nacp-cli serve                      run a test server
  nacp-cli ls                         list its handlers, in another terminal
  nacp-cli call add '{\"a\":1,\"b\":2}'   call it; a job shows its progress
  nacp-cli sub                        stream its events
  nacp-cli probe 127.0.0.1:7420       test its health and diagnose failures

\x1b[1mCommands\x1b[0m, each with examples in nacp-cli COMMAND --help
  look   probe watch ls jobs logs result console spool
  talk   call sub emit pause resume abort retry start signal
  batch  submit queues results priority delete
  run    serve gateway hub work mcp keys
  test   demo bench proxy
  read   explain completions man

\x1b[1mOptions\x1b[0m
  -t [APP@]HOST:PORT   the target [default: 127.0.0.1:7420]
  --timeout TIME       how long to wait, such as 500ms or 2m
  --json               for scripts; tables also with -o csv
  -q                   suppress status messages; -v logs link events
";

/// Call, probe and operate NACP apps
#[derive(Debug, Parser)]
#[command(
    name = "nacp-cli",
    version = features::VERSION.as_str(),
    help_template = features::adapt_overview(PAGE),
    mut_args = hidden_here,
    mut_subcommands = examples_first,
)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) global: GlobalArgs,

    /// So that they may come before the command, too; the commands that dial have them as their own.
    #[command(flatten)]
    pub(crate) dial: DialArgs,

    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

/// Commands that do not dial take the options of those that do, and do not show them.
fn hidden_here(arg: Arg) -> Arg {
    let is_dial = arg.get_help_heading() == Some(CONNECTION);
    arg.hide(is_dial)
}

/// How the help of a command is laid out: the examples come before the options.
const HELP: &str = "{about-with-newline}\n{usage-heading} {usage}{after-help}\n\n{all-args}";

/// The short help has room for the first two of the examples.
fn examples_first(command: clap::Command) -> clap::Command {
    let long = command
        .get_after_long_help()
        .map_or_default(ToString::to_string);
    let few: Vec<_> = long.lines().take(3).collect();
    command.after_help(few.join("\n")).help_template(HELP)
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Command {
    Probe(probe::ProbeArgs),
    #[cfg(feature = "server")]
    Console(console::ConsoleArgs),
    #[cfg(feature = "mcp")]
    Mcp(mcp::McpArgs),
    Call(call::CallArgs),
    Jobs(jobs::JobsArgs),
    Result(result::ResultArgs),
    Logs(logs::LogsArgs),
    Retry(retry::RetryArgs),
    Start(start::StartArgs),
    Submit(submit::SubmitArgs),
    Queues(queues::QueuesArgs),
    Results(results::ResultsArgs),
    Delete(delete::DeleteArgs),
    Priority(priority::PriorityArgs),
    #[cfg(feature = "server")]
    Work(work::WorkArgs),
    /// Pause a job, a queue or a schedule
    #[command(override_usage = "nacp-cli pause [OPTIONS] [TARGET] [JOB]")]
    Pause(steer::SteerArgs),
    /// Resume a paused job, queue or schedule
    #[command(override_usage = "nacp-cli resume [OPTIONS] [TARGET] [JOB]")]
    Resume(steer::SteerArgs),
    Abort(steer::AbortArgs),
    Signal(signal::SignalArgs),
    Sub(sub::SubArgs),
    Watch(watch::WatchArgs),
    Emit(emit::EmitArgs),
    Serve(serve::ServeArgs),
    #[cfg(feature = "server")]
    Gateway(gateway::GatewayArgs),
    #[cfg(feature = "server")]
    Hub(hub::HubArgs),
    Ls(ls::LsArgs),
    #[cfg(feature = "spool")]
    Spool(spool::SpoolArgs),
    Bench(bench::BenchArgs),
    Proxy(proxy::ProxyArgs),
    Explain(explain::ExplainArgs),
    #[cfg(feature = "server")]
    Keys(keys::KeysArgs),
    Completions(completions::CompletionsArgs),
    Man(man::ManArgs),
    #[cfg(feature = "server")]
    Demo(demo::DemoArgs),
    // Supported, but not on the front page.
    Check(check::CheckArgs),
    Decode(decode::DecodeArgs),
    Ping(ping::PingArgs),
    Top(top::TopArgs),
    #[cfg(feature = "store-upgrade")]
    UpgradeStore(upgrade_store::UpgradeStoreArgs),
}

/// A command that other programs depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Service {
    TestServer,
    /// `serve --watch`.
    WatchedServer,
    /// A gateway or a hub, which takes its identity from a configuration file.
    Configured,
    Worker,
    #[cfg(feature = "mcp")]
    Mcp,
}

impl Command {
    const fn service(&self) -> Option<Service> {
        match self {
            Self::Serve(args) if args.watch => Some(Service::WatchedServer),
            Self::Serve(_) => Some(Service::TestServer),
            #[cfg(feature = "server")]
            Self::Gateway(_) | Self::Hub(_) => Some(Service::Configured),
            #[cfg(feature = "server")]
            Self::Work(_) => Some(Service::Worker),
            #[cfg(feature = "mcp")]
            Self::Mcp(_) => Some(Service::Mcp),
            _ => None,
        }
    }

    /// Whether it prints a document for each thing that happens, and not one at the end.
    pub(crate) const fn is_stream(&self) -> bool {
        match self {
            Self::Sub(_) | Self::Serve(_) | Self::Proxy(_) | Self::Results(_) | Self::Watch(_) => {
                true
            }
            #[cfg(feature = "mcp")]
            Self::Mcp(_) => true,
            #[cfg(feature = "server")]
            Self::Console(_) | Self::Work(_) => true,
            #[cfg(feature = "server")]
            Self::Demo(_) | Self::Keys(_) => false,
            Self::Jobs(args) => args.watch,
            Self::Logs(args) => args.follow,
            #[cfg(feature = "spool")]
            Self::Spool(args) => args.dead_letters,
            Self::Top(args) => !args.once,
            #[cfg(feature = "store-upgrade")]
            Self::UpgradeStore(_) => false,
            #[cfg(feature = "server")]
            Self::Gateway(args) => !args.check,
            #[cfg(feature = "server")]
            Self::Hub(args) => !args.check,
            Self::Probe(args) => args.watch.is_some(),
            Self::Call(_)
            | Self::Result(_)
            | Self::Retry(_)
            | Self::Start(_)
            | Self::Submit(_)
            | Self::Queues(_)
            | Self::Delete(_)
            | Self::Priority(_)
            | Self::Ls(_)
            | Self::Pause(_)
            | Self::Resume(_)
            | Self::Abort(_)
            | Self::Signal(_)
            | Self::Emit(_)
            | Self::Bench(_)
            | Self::Explain(_)
            | Self::Completions(_)
            | Self::Check(_)
            | Self::Decode(_)
            | Self::Ping(_)
            | Self::Man(_) => false,
        }
    }

    /// Whether it prints as it goes, for so long that a reader must be able to end it by closing the pipe.
    const fn is_open_ended(&self) -> bool {
        match self {
            Self::Call(_) | Self::Jobs(_) | Self::Logs(_) | Self::Ping(_) | Self::Result(_) => true,
            #[cfg(feature = "server")]
            Self::Demo(_) => true,
            // These stop by themselves, with what they have found so far.
            Self::Probe(_) | Self::Results(_) | Self::Sub(_) => false,
            _ => self.is_stream(),
        }
    }

    /// Whether its results have the form of a table.
    pub(crate) const fn has_table(&self) -> bool {
        #[cfg(feature = "spool")]
        if matches!(self, Self::Spool(_)) {
            return true;
        }
        matches!(
            self,
            Self::Probe(_)
                | Self::Jobs(_)
                | Self::Queues(_)
                | Self::Results(_)
                | Self::Ls(_)
                | Self::Sub(_)
                | Self::Bench(_)
                | Self::Explain(_)
                | Self::Ping(_)
                | Self::Top(_)
                | Self::Watch(_)
        )
    }
}

fn carry_out(command: Command, output: &mut Output) -> Result<(), Stop> {
    match command {
        Command::Probe(args) => online(output, |o, i| Box::pin(probe::run(args, o, i))),
        Command::Call(args) => online(output, |o, i| Box::pin(call::run(args, o, i))),
        Command::Jobs(args) => online(output, |o, i| Box::pin(jobs::run(args, o, i))),
        Command::Result(args) => online(output, |o, i| Box::pin(result::run(args, o, i))),
        Command::Logs(args) => online(output, |o, i| Box::pin(logs::run(args, o, i))),
        Command::Retry(args) => online(output, |o, i| Box::pin(retry::run(args, o, i))),
        Command::Start(args) => online(output, |o, i| Box::pin(start::run(args, o, i))),
        Command::Submit(args) => online(output, |o, i| Box::pin(submit::run(args, o, i))),
        Command::Queues(args) => online(output, |o, i| Box::pin(queues::run(args, o, i))),
        Command::Results(args) => online(output, |o, i| Box::pin(results::run(args, o, i))),
        Command::Delete(args) => online(output, |o, i| Box::pin(delete::run(args, o, i))),
        Command::Priority(args) => online(output, |o, i| Box::pin(priority::run(args, o, i))),
        #[cfg(feature = "server")]
        Command::Work(args) => online(output, |o, i| Box::pin(work::run(args, o, i))),
        Command::Pause(args) => run_steer(("pause", "paused"), args, Signal::Pause, output),
        Command::Resume(args) => run_steer(("resume", "resumed"), args, Signal::Resume, output),
        Command::Abort(args) => online(output, |o, i| Box::pin(steer::abort(args, o, i))),
        Command::Signal(args) => online(output, |o, i| Box::pin(signal::run(args, o, i))),
        Command::Sub(args) => online(output, |o, i| Box::pin(sub::run(args, o, i))),
        Command::Emit(args) => online(output, |o, i| Box::pin(emit::run(args, o, i))),
        Command::Bench(args) => online(output, |o, i| Box::pin(bench::run(args, o, i))),
        Command::Serve(args) => online(output, |o, i| Box::pin(serve::run(args, o, i))),
        #[cfg(feature = "server")]
        Command::Gateway(args) => online(output, |o, i| Box::pin(gateway::run(args, o, i))),
        #[cfg(feature = "server")]
        Command::Hub(args) => online(output, |o, i| Box::pin(hub::run(args, o, i))),
        Command::Ls(args) => online(output, |o, i| Box::pin(ls::run(args, o, i))),
        Command::Proxy(args) => online(output, |o, i| Box::pin(proxy::run(args, o, i))),
        #[cfg(feature = "server")]
        Command::Console(args) => online(output, |o, i| Box::pin(console::run(args, o, i))),
        #[cfg(feature = "mcp")]
        Command::Mcp(args) => online(output, |o, i| Box::pin(mcp::run(args, o, i))),
        Command::Check(args) => online(output, |o, i| Box::pin(check::run(args, o, i))),
        #[cfg(feature = "server")]
        Command::Demo(args) => online(output, |o, i| Box::pin(demo::run(args, o, i))),
        Command::Ping(args) => online(output, |o, i| Box::pin(ping::run(args, o, i))),
        Command::Top(args) => online(output, |o, i| Box::pin(top::run(args, o, i))),
        Command::Watch(args) => online(output, |o, i| Box::pin(watch::run(args, o, i))),
        Command::Decode(args) => decode::run(&args, output),
        #[cfg(feature = "spool")]
        Command::Spool(args) => spool::run(&args, output),
        #[cfg(feature = "store-upgrade")]
        Command::UpgradeStore(args) => upgrade_store::run(&args, output),
        Command::Explain(args) => explain::run(&args, output),
        #[cfg(feature = "server")]
        Command::Keys(args) => keys::run(&args, output),
        Command::Completions(args) => completions::run(&args, Args::command(), output),
        Command::Man(args) => man::run(&args, Args::command(), output),
    }
}

fn run_steer(
    name: (&'static str, &'static str),
    args: steer::SteerArgs,
    signal: Signal,
    output: &mut Output,
) -> Result<(), Stop> {
    online(output, move |output, interrupt| {
        Box::pin(steer::run(name, args, signal, output, interrupt))
    })
}

#[cfg(test)]
mod tests {
    use super::{Args, PAGE};
    use clap::CommandFactory;

    #[test]
    fn the_arguments_are_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn every_command_is_on_the_page_unless_it_is_hidden() {
        let words: Vec<_> = PAGE.split_whitespace().collect();
        for command in Args::command().get_subcommands() {
            let is_listed = words.contains(&command.get_name());
            assert_eq!(is_listed, !command.is_hide_set(), "{command}");
        }
    }
}
