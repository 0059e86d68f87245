//! The command line: the list of commands, their help, and dispatch.

mod global;
mod log;
mod run;
mod usage;

use clap::{Arg, CommandFactory, Parser, Subcommand};
use nacp::Signal;

use crate::client::options::{CONNECTION, DialArgs};
use crate::commands::{
    bench, call, check, completions, console, decode, delete, demo, emit, explain, gateway, hub,
    jobs, keys, logs, ls, man, mcp, ping, priority, probe, proxy, queues, result, results, retry,
    serve, signal, steer, sub, submit, top, watch, work,
};
use crate::error::failure::Stop;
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
  look   probe ls jobs logs result console
  talk   call sub emit pause resume abort retry signal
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
    version,
    help_template = PAGE,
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
    let long = command.get_after_long_help().map(ToString::to_string);
    let long = long.unwrap_or_default();
    let few: Vec<_> = long.lines().take(3).collect();
    command.after_help(few.join("\n")).help_template(HELP)
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Command {
    Probe(probe::ProbeArgs),
    Console(console::ConsoleArgs),
    Mcp(mcp::McpArgs),
    Call(call::CallArgs),
    Jobs(jobs::JobsArgs),
    Result(result::ResultArgs),
    Logs(logs::LogsArgs),
    Retry(retry::RetryArgs),
    Submit(submit::SubmitArgs),
    Queues(queues::QueuesArgs),
    Results(results::ResultsArgs),
    Delete(delete::DeleteArgs),
    Priority(priority::PriorityArgs),
    Work(work::WorkArgs),
    /// Pause a running job, or a queue
    #[command(override_usage = "nacp-cli pause [OPTIONS] [TARGET] [JOB]")]
    Pause(steer::SteerArgs),
    /// Resume a paused job or queue
    #[command(override_usage = "nacp-cli resume [OPTIONS] [TARGET] [JOB]")]
    Resume(steer::SteerArgs),
    Abort(steer::AbortArgs),
    Signal(signal::SignalArgs),
    Sub(sub::SubArgs),
    Emit(emit::EmitArgs),
    Serve(serve::ServeArgs),
    Gateway(gateway::GatewayArgs),
    Hub(hub::HubArgs),
    Ls(ls::LsArgs),
    Bench(bench::BenchArgs),
    Proxy(proxy::ProxyArgs),
    Explain(explain::ExplainArgs),
    Keys(keys::KeysArgs),
    Completions(completions::CompletionsArgs),
    Man(man::ManArgs),
    Demo(demo::DemoArgs),
    // Commands of 0.1: supported, but not on the front page.
    Check(check::CheckArgs),
    Decode(decode::DecodeArgs),
    Ping(ping::PingArgs),
    Top(top::TopArgs),
    Watch(watch::WatchArgs),
}

impl Command {
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Probe(_) => "probe",
            Self::Console(_) => "console",
            Self::Mcp(_) => "mcp",
            Self::Call(_) => "call",
            Self::Jobs(_) => "jobs",
            Self::Result(_) => "result",
            Self::Logs(_) => "logs",
            Self::Retry(_) => "retry",
            Self::Submit(_) => "submit",
            Self::Queues(_) => "queues",
            Self::Results(_) => "results",
            Self::Delete(_) => "delete",
            Self::Priority(_) => "priority",
            Self::Work(_) => "work",
            Self::Pause(_) => "pause",
            Self::Resume(_) => "resume",
            Self::Abort(_) => "abort",
            Self::Signal(_) => "signal",
            Self::Sub(_) => "sub",
            Self::Emit(_) => "emit",
            Self::Serve(_) => "serve",
            Self::Gateway(_) => "gateway",
            Self::Hub(_) => "hub",
            Self::Ls(_) => "ls",
            Self::Bench(_) => "bench",
            Self::Proxy(_) => "proxy",
            Self::Explain(_) => "explain",
            Self::Keys(_) => "keys",
            Self::Completions(_) => "completions",
            Self::Man(_) => "man",
            Self::Check(_) => "check",
            Self::Decode(_) => "decode",
            Self::Demo(_) => "demo",
            Self::Ping(_) => "ping",
            Self::Top(_) => "top",
            Self::Watch(_) => "watch",
        }
    }
}

impl Command {
    /// Whether it prints a document for each thing that happens, and not one at the end.
    pub(crate) const fn is_stream(&self) -> bool {
        match self {
            Self::Console(_)
            | Self::Mcp(_)
            | Self::Sub(_)
            | Self::Serve(_)
            | Self::Proxy(_)
            | Self::Work(_)
            | Self::Results(_)
            | Self::Watch(_) => true,
            Self::Jobs(args) => args.watch,
            Self::Logs(args) => args.follow,
            Self::Top(args) => !args.once,
            Self::Gateway(args) => !args.check,
            Self::Hub(args) => !args.check,
            Self::Probe(args) => args.watch.is_some(),
            Self::Call(_)
            | Self::Result(_)
            | Self::Retry(_)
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
            | Self::Keys(_)
            | Self::Completions(_)
            | Self::Demo(_)
            | Self::Check(_)
            | Self::Decode(_)
            | Self::Ping(_)
            | Self::Man(_) => false,
        }
    }

    /// Returns whether other programs depend on it, so that its readers must not hold it up.
    pub(crate) const fn is_service(&self) -> bool {
        self.is_stream()
            && matches!(
                self,
                Self::Gateway(_) | Self::Hub(_) | Self::Serve(_) | Self::Work(_) | Self::Mcp(_)
            )
    }

    /// Whether its results have the form of a table.
    pub(crate) const fn has_table(&self) -> bool {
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
        Command::Probe(args) => online(output, async |o, i| probe::run(args, o, i).await),
        Command::Call(args) => online(output, async |o, i| call::run(args, o, i).await),
        Command::Jobs(args) => online(output, async |o, i| jobs::run(args, o, i).await),
        Command::Result(args) => online(output, async |o, i| result::run(args, o, i).await),
        Command::Logs(args) => online(output, async |o, i| logs::run(args, o, i).await),
        Command::Retry(args) => online(output, async |o, i| retry::run(args, o, i).await),
        Command::Submit(args) => online(output, async |o, i| submit::run(args, o, i).await),
        Command::Queues(args) => online(output, async |o, i| queues::run(args, o, i).await),
        Command::Results(args) => online(output, async |o, i| results::run(args, o, i).await),
        Command::Delete(args) => online(output, async |o, i| delete::run(args, o, i).await),
        Command::Priority(args) => online(output, async |o, i| priority::run(args, o, i).await),
        Command::Work(args) => online(output, async |o, i| work::run(args, o, i).await),
        Command::Pause(args) => run_steer(("pause", "paused"), args, Signal::Pause, output),
        Command::Resume(args) => run_steer(("resume", "resumed"), args, Signal::Resume, output),
        Command::Abort(args) => online(output, async |o, i| steer::abort(args, o, i).await),
        Command::Signal(args) => online(output, async |o, i| signal::run(args, o, i).await),
        Command::Sub(args) => online(output, async |o, i| sub::run(args, o, i).await),
        Command::Emit(args) => online(output, async |o, i| emit::run(args, o, i).await),
        Command::Bench(args) => online(output, async |o, i| bench::run(args, o, i).await),
        Command::Serve(args) => online(output, async |o, i| serve::run(args, o, i).await),
        Command::Gateway(args) => online(output, async |o, i| gateway::run(args, o, i).await),
        Command::Hub(args) => online(output, async |o, i| hub::run(args, o, i).await),
        Command::Ls(args) => online(output, async |o, i| ls::run(args, o, i).await),
        Command::Proxy(args) => online(output, async |o, i| proxy::run(args, o, i).await),
        Command::Console(args) => online(output, async |o, i| console::run(args, o, i).await),
        Command::Mcp(args) => online(output, async |o, i| mcp::run(args, o, i).await),
        Command::Check(args) => online(output, async |o, i| check::run(args, o, i).await),
        Command::Demo(args) => online(output, async |o, i| demo::run(args, o, i).await),
        Command::Ping(args) => online(output, async |o, i| ping::run(args, o, i).await),
        Command::Top(args) => online(output, async |o, i| top::run(args, o, i).await),
        Command::Watch(args) => online(output, async |o, i| watch::run(args, o, i).await),
        Command::Decode(args) => decode::run(&args, output),
        Command::Explain(args) => explain::run(&args, output),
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
    online(output, async |output, interrupt| {
        steer::run(name, args, signal, output, interrupt).await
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
