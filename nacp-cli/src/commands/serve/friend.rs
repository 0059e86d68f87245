use nacp::{Builder, NApp};

use super::{Trouble, abilities};
use crate::client::dial::part;
use crate::client::target::Target;
use crate::error::failure::Failure;
use crate::ui::interrupt::Interrupt;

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
        let node = abilities::add_to(builder, trouble).start().await?;
        Ok(Self { node })
    }

    pub(crate) const fn node(&self) -> &NApp {
        &self.node
    }

    /// Whether it can be reached from this machine alone.
    pub(super) fn is_private(&self) -> bool {
        self.node
            .listen_addrs()
            .iter()
            .all(|addr| addr.ip().is_loopback())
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

    /// Unregisters at everybody, unless the user is in a hurry.
    pub(crate) async fn close(self, interrupt: &Interrupt) {
        part(&self.node, interrupt).await;
    }
}
