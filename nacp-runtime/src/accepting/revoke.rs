//! Applies changed permissions, or a changed policy or CA, to existing requests and connections.

use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use nacp_link::{PeerId, Verdict};
use nacp_proto::{AppId, Close};

use crate::connections::peer::{Command, PeerIo};
use crate::driver::authorize::decide;
use crate::driver::connection::disconnected;
use crate::driver::{Driver, Flush};
use crate::executor::budget::cooperate;
use crate::policy::Applicant;
use crate::policy::admission::Admission;
use crate::sync::wakes::Wakes;

/// Policy decisions that run concurrently.
const CONCURRENCY: usize = 16;

impl Driver {
    /// Responds `forbidden` to the running requests that the permissions no longer allow.
    pub fn revise_rights(self: &Arc<Self>) {
        let mut wakes = Wakes::default();
        self.scheduler.hand_off(|| {
            self.feed(Flush::Now, |state, now| {
                state.endpoint.revise_rights(now);
                let node = state.endpoint.node_mut();
                state.serving.revise_rights(now, node, &mut wakes);
            });
            wakes.run();
        });
    }

    /// Authenticates each accepted connection again, closes those that fail, and returns their apps in order.
    pub async fn revise_policy(self: &Arc<Self>) -> Vec<AppId> {
        let peers = self.lock().connections.all();
        let revised = stream::iter(peers)
            .map(|(peer, io)| revise_peer(Arc::clone(self), peer, io))
            .map(|revising| self.scheduler.enter(revising))
            .buffer_unordered(CONCURRENCY);
        let mut apps: Vec<_> = revised.filter_map(async |app| app?).collect().await;
        #[cfg(feature = "http")]
        apps.extend(self.revise_visits().await);
        cooperate().await;
        apps.sort_unstable();
        apps.dedup();
        apps
    }

    /// Authenticates each open HTTP request again, and returns the ids of those that fail. Their own tasks end them.
    #[cfg(feature = "http")]
    async fn revise_visits(self: &Arc<Self>) -> Vec<AppId> {
        let passes = Vec::from_iter(self.lock().visitors.passes.values().cloned());
        let revised = stream::iter(passes).map(|pass| {
            let driver = Arc::clone(self);
            self.scheduler.enter(async move {
                let admission = ask_again(&driver, &pass.applicant).await;
                let has_failed = pass.record(&admission, true).is_none();
                has_failed.then(|| report_revoked(&pass.applicant))
            })
        });
        let revised = revised.buffer_unordered(CONCURRENCY);
        revised.filter_map(async |app| app?).collect().await
    }
}

async fn ask_again(driver: &Driver, applicant: &Applicant) -> Admission {
    decide(driver, applicant).await.unwrap_or_else(|failure| {
        tracing::error!(app = %applicant.app, "{failure}");
        Verdict::Later.into()
    })
}

fn report_revoked(applicant: &Applicant) -> AppId {
    tracing::warn!(app = %applicant.app, from = applicant.remote, "disconnected an app that is no longer admitted");
    applicant.app.clone()
}

async fn revise_peer(driver: Arc<Driver>, peer: PeerId, io: Arc<PeerIo>) -> Option<AppId> {
    let mut identity = driver.lock().connections.identity(peer)?.clone();
    let (mut authorize, validity) = (*identity.register.take()?, identity.validity.clone());
    if let Some(info) = driver.lock().node().apps().here(&authorize.app) {
        authorize.info.decl = info.decl.clone();
    }
    let applicant = Applicant::new(authorize, identity);
    let Admission {
        decision, terms, ..
    } = if validity.holds() {
        ask_again(&driver, &applicant).await
    } else {
        Admission::refuse()
    };
    if matches!(decision, Verdict::Refuse | Verdict::Later) {
        io.sender.close(Close::Abort);
        disconnected(&driver, peer, None);
        io.command(Command::Close);
    } else if driver.drive(|state, now| state.node().revise_terms(now, peer, terms)) {
        return None;
    }
    Some(report_revoked(&applicant))
}
