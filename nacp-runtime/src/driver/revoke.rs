//! Applies a changed policy or CA to existing connections.

use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use nacp_link::{PeerId, Verdict};
use nacp_proto::{AppId, Close};

use super::Driver;
use crate::budget::cooperate;
use crate::peer::Order;
use crate::policy::Applicant;

/// Policy decisions that run concurrently.
const CONCURRENCY: usize = 16;

impl Driver {
    /// Authenticates each accepted connection again, closes those that fail, and returns their apps in order.
    pub async fn revise_policy(self: &Arc<Self>) -> Vec<AppId> {
        let peers: Vec<_> = self.lock().peers.keys().collect();
        let revised = stream::iter(peers)
            .map(|peer| self.revise_peer(peer))
            .buffer_unordered(CONCURRENCY);
        let mut apps: Vec<_> = revised.filter_map(std::future::ready).collect().await;
        cooperate().await;
        apps.sort_unstable();
        apps.dedup();
        apps
    }

    async fn revise_peer(self: &Arc<Self>, peer: PeerId) -> Option<AppId> {
        let (applicant, validity, io) = {
            let mut state = self.lock();
            let mut authorize = *state.peers.get(peer)?.register.clone()?;
            if let Some(info) = state.node().here(&authorize.app) {
                authorize.info.decl = info.decl.clone();
            }
            let known = state.peers.get(peer)?;
            let (remote, proof, headers) = (
                known.remote.clone(),
                known.proof.clone(),
                known.headers.clone(),
            );
            let applicant = Applicant::new(authorize, remote, proof, headers, known.is_proven);
            (applicant, known.validity.clone(), Arc::clone(&known.io))
        };
        if validity.holds()
            && !matches!(
                self.decide(&applicant).await,
                Verdict::Refuse | Verdict::Later
            )
        {
            return None;
        }
        tracing::warn!(app = %applicant.app, from = applicant.remote, "disconnected an app that is no longer admitted");
        io.sender.close(Close::Abort);
        self.drive(|state, now| state.disconnected(now, peer, None));
        io.order(Order::Close);
        Some(applicant.app)
    }
}
