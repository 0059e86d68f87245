//! Generates shell completions.

use clap::Args;
use clap_complete::Shell;
use serde::Serialize;

use crate::error::failure::Stop;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli completions bash > /etc/bash_completion.d/nacp-cli
  nacp-cli completions zsh > ~/.zfunc/_nacp-cli
  nacp-cli completions fish > ~/.config/fish/completions/nacp-cli.fish";

/// Print completions for a shell
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct CompletionsArgs {
    /// The shell
    pub(crate) shell: Shell,
}

#[derive(Serialize)]
struct Script {
    shell: String,
    script: String,
}

pub(crate) fn run(
    args: &CompletionsArgs,
    mut program: clap::Command,
    output: &mut Output,
) -> Result<(), Stop> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut program, "nacp-cli", &mut script);
    let script = String::from_utf8_lossy_owned(script);
    output.human(script.trim_end())?;
    let shell = args.shell.to_string();
    Ok(output.document("completions", Script { shell, script }, None)?)
}
