//! The options that every command takes.

use anstream::ColorChoice;
use clap::{ArgAction, Args, ValueEnum};

use crate::ui::output::Format;

/// How results are shown; the same for every command.
#[derive(Debug, Clone, Args)]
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
