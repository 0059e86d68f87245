use clap::Args;

use super::DialArgs;
use crate::target::Target;

const EXAMPLES: &str = r#"Examples:
  nacp-cli mcp host:7420    the command for an MCP client to run

A typical client configuration:
  {"mcpServers": {"studio": {"command": "nacp-cli", "args": ["mcp", "host:7420"]}}}

Each ability and job becomes a tool. Jobs report progress, and cancelling the
call aborts them. If the client supports MCP tasks, a job continues after the
client exits and can be found again after a restart."#;

/// Offer apps to AI assistants as tools, over standard input and output
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct McpArgs {
    /// One or more [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(value_name = "TARGET")]
    pub(crate) targets: Vec<Target>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}
