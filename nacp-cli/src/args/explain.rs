use clap::Args;

const EXAMPLES: &str = "\
Examples:
  nacp-cli explain appId-in-use    a reason code from an error or a log
  nacp-cli explain 4               an exit code of this program
  nacp-cli explain                 list all codes";

/// Explain a reason or an exit code
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ExplainArgs {
    /// A reason, such as appId-in-use, or an exit code
    pub(crate) code: Option<String>,
}
