//! Runs the MCP server.

use clap::Args;

use crate::client::dial::Plan;
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::failure::Stop;
use crate::mcp;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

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

pub(crate) async fn run(
    args: McpArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::with_targets(&args.dial, &args.targets)?;
    let mut targets = args.targets.clone();
    if targets.is_empty() {
        targets.push(plan.target.clone());
    }
    mcp::serve(targets, &plan, output.notes(), interrupt).await
}
