//! A running `programs/peer`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// Behind a gateway, a lost message may be resent only after several ACK timeouts.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Version {
    V0_1,
    V0_2,
    Current,
}

pub(crate) struct Peer {
    pub(crate) name: &'static str,
    pub(crate) version: Version,
    pub(crate) address: String,
    child: Child,
    replies: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    pub(crate) async fn start(version: Version, name: &'static str, other: &str) -> Result<Self> {
        let program = match version {
            Version::V0_1 => "target/compat/0.1.0/target/debug/examples/peer_0_1",
            Version::V0_2 => "target/compat/0.2.0/target/debug/examples/peer_0_2",
            Version::Current => "target/debug/examples/peer_0_2",
        };
        let mut child = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join(program))
            .args([name, other])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {program}: run `.ci/release interop`"))?;
        let mut replies = BufReader::new(child.stdout.take().unwrap()).lines();
        let address = replies.next_line().await?.context("the peer exited")?;
        Ok(Self {
            name,
            version,
            address,
            child,
            replies,
        })
    }

    /// Sends a command and checks the reply.
    pub(crate) async fn check(&mut self, command: &str, expected: &str) -> Result<()> {
        let input = self.child.stdin.as_mut().unwrap();
        input.write_all(format!("{command}\n").as_bytes()).await?;
        let step = format!("`{command}` at {} ({:?})", self.name, self.version);
        let reply = timeout(REPLY_TIMEOUT, self.replies.next_line()).await;
        let reply = reply.with_context(|| step.clone())??;
        ensure!(
            reply.as_deref() == Some(expected),
            "{step}: expected {expected:?}, got {reply:?}"
        );
        Ok(())
    }
}
