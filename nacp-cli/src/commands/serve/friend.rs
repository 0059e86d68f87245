use std::time::Duration;

use nacp::{Builder, NApp};

use super::{Trouble, abilities};
use crate::client::audience;
use crate::client::dial::part;
use crate::client::target::Target;
use crate::error::failure::Failure;
use crate::ui::interrupt::{GRACE, Interrupt};

/// How long running calls and jobs may take at a shutdown. The unregister needs the rest of the time after SIGTERM.
const DRAIN: Duration = GRACE.checked_div(2).unwrap();

/// The app that `serve` runs.
#[derive(Debug)]
pub(crate) struct Friend {
    node: NApp,
}

impl Friend {
    /// One that listens as the builder says.
    ///
    /// # Errors
    ///
    /// If the operating system does not let it.
    pub(super) async fn start(builder: Builder, trouble: Trouble) -> Result<Self, Failure> {
        let node = abilities::add_to(builder, trouble).start().await;
        let node =
            node.map_err(|error| audience::refusal(&error).unwrap_or_else(|| error.into()))?;
        Ok(Self { node })
    }

    pub(crate) const fn node(&self) -> &NApp {
        &self.node
    }

    /// Where it can be reached: `APP@HOST:PORT`.
    ///
    /// # Errors
    ///
    /// If it listens nowhere.
    pub(crate) fn target(&self) -> Result<Target, Failure> {
        let address = self.node.listen_addresses().into_iter().next();
        let target = address.map(|address| format!("{}@{address}", self.node.app_id().as_str()));
        let target = target.and_then(|target| target.parse().ok());
        target.ok_or_else(|| Failure::local("listen", "the server has no listen address"))
    }

    /// Drains and then unregisters at everybody, unless the user is in a hurry.
    pub(crate) async fn close(self, interrupt: &Interrupt) {
        interrupt.limit(DRAIN, self.node.drain(Duration::MAX)).await;
        part(&self.node, interrupt).await;
    }
}

#[cfg(test)]
mod tests {
    use nacp::Undelivered;
    use nacp::connection::MemoryTransport;
    use serde_json::{Value, json};
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Closes the server 10 ms into a call that takes `ms`. Returns the call's outcome, and the time until it.
    async fn close_during_a_call(ms: u64) -> (Result<Value, Option<Undelivered>>, Duration) {
        let network = MemoryTransport::new();
        let builder = NApp::builder("server").transport(network.clone());
        let server = Friend::start(builder.listen("127.0.0.1:7420"), Trouble::default());
        let server = server.await.unwrap();
        let client = NApp::builder("client").transport(network);
        let client = client.start().await.unwrap();
        client.connect("server@127.0.0.1:7420").await.unwrap();

        let start = Instant::now();
        let calling = async {
            let outcome = client
                .request("server", "sleep", &json!({ "ms": ms }))
                .await;
            let outcome = outcome.map_err(|error| error.undelivered());
            (outcome, start.elapsed())
        };
        let closing = async {
            sleep(Duration::from_millis(10)).await;
            server.close(&Interrupt::never()).await;
        };
        tokio::join!(calling, closing).0
    }

    #[tokio::test(start_paused = true)]
    async fn a_running_call_is_answered_before_the_server_leaves() {
        let expected = (Ok(json!({ "slept_ms": 200 })), Duration::from_millis(200));
        assert_eq!(close_during_a_call(200).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_call_delays_the_unregister_by_250_ms() {
        let expected = (Err(Some(Undelivered::PeerGone)), Duration::from_millis(260));
        assert_eq!(close_during_a_call(60_000).await, expected);
    }
}
