//! Command-line arguments and help.

mod bench;
mod call;
mod check;
mod console;
mod decode;
mod demo;
mod dial;
mod duration;
mod emit;
mod explain;
mod gateway;
mod generate;
mod hub;
mod job;
mod jobs;
mod keys;
mod ls;
mod mcp;
mod ping;
mod probe;
mod proxy;
mod serve;
mod size;
mod steer;
mod sub;
mod tls;
mod top;
mod watch;
mod words;
mod work;

use anstream::ColorChoice;
use clap::{Arg, ArgAction, Args as ClapArgs, Parser, Subcommand, ValueEnum};

pub(crate) use bench::{BenchArgs, BenchMode};
pub(crate) use call::CallArgs;
pub(crate) use check::{CheckArgs, CheckFormat};
pub(crate) use console::ConsoleArgs;
pub(crate) use decode::{DecodeArgs, What};
pub(crate) use demo::DemoArgs;
pub(crate) use dial::{CONNECTION, DialArgs};
pub(crate) use duration::duration;
pub(crate) use emit::EmitArgs;
pub(crate) use explain::ExplainArgs;
pub(crate) use gateway::GatewayArgs;
pub(crate) use generate::{CompletionsArgs, ManArgs};
pub(crate) use hub::HubArgs;
pub(crate) use job::{JobArgs, LogsArgs, ResultArgs, RetryArgs};
pub(crate) use jobs::JobsArgs;
pub(crate) use keys::KeysArgs;
pub(crate) use ls::LsArgs;
pub(crate) use mcp::McpArgs;
pub(crate) use ping::PingArgs;
pub(crate) use probe::ProbeArgs;
pub(crate) use proxy::ProxyArgs;
pub(crate) use serve::{ServeArgs, share};
pub(crate) use size::size;
pub(crate) use steer::{SignalArgs, SteerArgs};
pub(crate) use sub::SubArgs;
pub(crate) use tls::TlsArgs;
pub(crate) use top::TopArgs;
pub(crate) use watch::WatchArgs;
pub(crate) use words::Words;
pub(crate) use work::{StdoutMode, WorkArgs};

use crate::output::Format;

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

/// How results are shown; the same for every command.
#[derive(Debug, Clone, ClapArgs)]
#[command(next_help_heading = "Output")]
pub(crate) struct GlobalArgs {
    /// Print JSON (one document per line for streams); short for -o json
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) json: bool,

    /// Output format
    #[arg(
        short,
        long,
        global = true,
        env = "NACP_OUTPUT",
        hide_env = true,
        value_name = "FORMAT",
        hide_short_help = true,
        value_enum
    )]
    pub(crate) output: Option<Format>,

    /// When to use colour [default: auto]; respects NO_COLOR
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        hide_short_help = true,
        value_enum
    )]
    pub(crate) color: Option<Color>,

    /// Suppress status messages
    #[arg(short, long, global = true, hide_short_help = true)]
    pub(crate) quiet: bool,

    /// Log link events to standard error; -vv also logs messages
    #[arg(short, long, global = true, action = ArgAction::Count, hide_short_help = true)]
    pub(crate) verbose: u8,

    /// Hide the progress bar
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) no_progress: bool,
}

/// When to colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Color {
    Auto,
    Always,
    Never,
}

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Command {
    Probe(ProbeArgs),
    Console(ConsoleArgs),
    Mcp(McpArgs),
    Call(CallArgs),
    Jobs(JobsArgs),
    Result(ResultArgs),
    Logs(LogsArgs),
    Retry(RetryArgs),
    Work(WorkArgs),
    /// Pause a running job
    #[command(override_usage = "nacp-cli pause [OPTIONS] [TARGET] <JOB>")]
    Pause(SteerArgs),
    /// Resume a paused job
    #[command(override_usage = "nacp-cli resume [OPTIONS] [TARGET] <JOB>")]
    Resume(SteerArgs),
    /// Abort a job
    #[command(override_usage = "nacp-cli abort [OPTIONS] [TARGET] <JOB>")]
    Abort(SteerArgs),
    Signal(SignalArgs),
    Sub(SubArgs),
    Emit(EmitArgs),
    Serve(ServeArgs),
    Gateway(GatewayArgs),
    Hub(HubArgs),
    Ls(LsArgs),
    Bench(BenchArgs),
    Proxy(ProxyArgs),
    Explain(ExplainArgs),
    Keys(KeysArgs),
    Completions(CompletionsArgs),
    Man(ManArgs),
    Demo(DemoArgs),
    // Commands of 0.1: supported, but not on the front page.
    Check(CheckArgs),
    Decode(DecodeArgs),
    Ping(PingArgs),
    Top(TopArgs),
    Watch(WatchArgs),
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

impl GlobalArgs {
    pub(crate) fn format(&self) -> Format {
        if self.json {
            Format::Json
        } else {
            self.output.unwrap_or_default()
        }
    }

    /// What to colour; with `auto`, a stream that is no terminal gets none.
    pub(crate) fn color(&self) -> ColorChoice {
        match self.color {
            None | Some(Color::Auto) => ColorChoice::Auto,
            Some(Color::Always) => ColorChoice::AlwaysAnsi,
            Some(Color::Never) => ColorChoice::Never,
        }
    }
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
