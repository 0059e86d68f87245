use std::env;
use std::io::{Error, ErrorKind};
use std::process::Stdio;

use anyhow::Context as _;
use async_trait::async_trait;
use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp::transport::Options;
use nacp::{AppId, NApp};
use tokio::io::join;
use tokio::process::Command;

/// An address is a command, and a connection is its standard input and output.
#[derive(Debug)]
struct Commands;

#[async_trait]
impl Transport for Commands {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        let mut child = Command::new("sh")
            .args(["-c", target.address()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let (Some(output), Some(input)) = (child.stdout.take(), child.stdin.take()) else {
            return Err(Error::from(ErrorKind::BrokenPipe).into());
        };
        Ok(Channel::from_io(join(output, input), &Options::default()).private())
    }

    async fn listen(&self, _: &str) -> Result<Box<dyn Listener>, TransportError> {
        Err(Error::from(ErrorKind::Unsupported).into())
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let command = env::args().nth(1).context("missing command")?;
    let greeter = AppId::new("greeter")?;
    let visitor = NApp::builder("visitor").transport(Commands).start().await?;
    visitor.connect(Target::at(command).expect(greeter)).await?;
    let greeting: String = visitor.request("greeter", "greet", "pipe").await?;
    println!("{greeting}");
    visitor.terminate().await;
    Ok(())
}
