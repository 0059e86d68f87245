//! Incoming connections (specification, section 10).
//!
//! The driver asks the [`policy`](crate::policy) when one registers, and [`revoke`] applies a change to those that were admitted.

mod revoke;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use nacp_link::{Origin, Source};
use nacp_net::{Channel, Listener, OnRefused, TransportError};

use crate::clock::now;
use crate::driver::Driver;
use crate::driver::authorize::{REFUSED, source_of};

impl Driver {
    /// Accepts connections until the node ends.
    pub fn accept_from(self: &Arc<Self>, mut listener: Box<dyn Listener>) {
        let driver = Arc::clone(self);
        if self.options.is_local_only() {
            listener.serve_only_local();
        }
        let weak = Arc::downgrade(self);
        listener.on_refused(OnRefused::new(move |from, why| {
            if let Some(driver) = weak.upgrade() {
                driver.report_refusal(Some(from), why);
            }
        }));
        self.spawn(async move {
            while let Some(channel) = listener.accept().await {
                driver.accept(channel);
                driver.may_accept().await;
            }
        });
    }

    /// Takes over a connection once an HTTP server has upgraded it. It waits while too many others have yet to register, which
    /// does not slow that server down.
    #[doc(hidden)]
    pub fn accept_upgraded(
        self: &Arc<Self>,
        upgrade: impl Future<Output = io::Result<Channel>> + Send + 'static,
    ) {
        let driver = Arc::clone(self);
        self.spawn(async move {
            match upgrade.await {
                Ok(channel) => {
                    driver.may_accept().await;
                    driver.accept(channel);
                }
                Err(why) => tracing::debug!(%why, "an upgrade has failed"),
            }
        });
    }

    /// Counts and logs a connection that was refused before it could register. The log is limited for each address.
    #[doc(hidden)]
    pub fn report_refusal(&self, from: Option<SocketAddr>, why: &TransportError) {
        #[cfg(feature = "metrics")]
        self.count_failed_handshake();
        let source = from.map(|from| Source::address(from.ip()));
        let door = self.refusals.door(source.unwrap_or_default());
        if door.is_news(&why.to_string()) {
            let from = from.map(tracing::field::display);
            tracing::warn!(target: REFUSED, from, %why, "refused");
        }
    }

    pub(crate) async fn may_accept(&self) {
        while let Some(delay) = self.defer_accept() {
            tokio::time::sleep(delay).await;
        }
    }

    fn defer_accept(&self) -> Option<Duration> {
        self.lock().node().defer_accept(now())
    }

    /// Takes over a connection that was accepted elsewhere.
    pub fn accept(self: &Arc<Self>, channel: Channel) {
        let (channel, source) = self.amend(channel);
        self.attach(channel, Origin::Accepted(source), Weak::new());
    }

    /// Returns an accepted connection as the policy is to see it, and where it comes from.
    pub(crate) fn amend(&self, mut channel: Channel) -> (Channel, Source) {
        if let Some(amend) = &self.options.on_accept {
            channel = amend(channel);
        }
        let source = source_of(channel.peer_address(), channel.peer_proof());
        (channel, source)
    }
}
