//! Snapshots and watches of links, members and jobs.

use std::net::SocketAddr;
use std::sync::Arc;

use nacp_jobs::wire::Control;
use nacp_jobs::{Directory, Health, JobInfo, Member, MemberChange, MemberCursor};
use nacp_link::{Answer, LinkInfo, LinkState, NodeInfo, Totals, Undelivered};
use nacp_proto::{AppId, MessageId, Payload, Signal};

use crate::clock::wall_clock_at;
use crate::driver::Driver;
use crate::driver::waits::Waits;
use crate::events::observers::links::LinkWatch;
use crate::executor::budget::cooperate;

impl Driver {
    /// Returns the app's id.
    pub const fn app_id(&self) -> &AppId {
        &self.app
    }

    /// Returns each listener's address in the transport's form, and as a socket address if it has one.
    pub fn listening(&self) -> &[(String, Option<SocketAddr>)] {
        &self.options.listening
    }

    /// Returns a snapshot of the node's resource usage.
    pub fn info(&self) -> NodeInfo {
        self.lock().node().info()
    }

    /// Returns the node's counters.
    pub fn totals(&self) -> Totals {
        *self.lock().node().totals()
    }

    /// Returns whether the job store is working.
    pub fn health(&self) -> Health {
        self.lock().endpoint.health()
    }

    /// Returns all links, in no particular order.
    pub fn links(&self) -> Vec<LinkInfo> {
        self.lock().node().links().collect()
    }

    /// Returns the link to one app.
    pub fn link(&self, app: &AppId) -> Option<LinkInfo> {
        self.lock().node().link(app)
    }

    /// See [`Apps::oldest_request`](nacp_link::internal::Apps::oldest_request).
    #[doc(hidden)]
    pub fn oldest_request(&self, app: &AppId) -> Option<(Payload, nacp_proto::Headers)> {
        self.lock().node().apps().oldest_request(app)
    }

    /// Internal to this workspace, and not covered by semantic versioning.
    #[doc(hidden)]
    pub const fn waits(&self) -> Waits {
        self.waits
    }

    /// Returns the changes of all links from now on.
    pub fn watch_links(&self) -> LinkWatch {
        let watch = self.lock().observers.watches.add();
        if self.ended.is_cancelled() {
            watch.queue.end(());
        }
        watch
    }

    /// Waits until an app is online. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the node ends first.
    pub async fn wait_online(&self, app: &AppId) -> Result<(), Undelivered> {
        cooperate().await;
        let mut changes = self.watch_links();
        while self.lock().node().link_state(app) != Some(LinkState::Online) {
            changes.next().await.ok_or(Undelivered::Terminated)?;
        }
        Ok(())
    }

    /// Returns the reachable apps once the gateways have listed theirs, after 10 s at most. Cancel safe.
    pub async fn members(self: &Arc<Self>) -> Vec<Member> {
        self.read_directory(Directory::members).await
    }

    /// Waits as [`members`](Self::members) does, and returns a cursor for the changes from then on.
    #[doc(hidden)]
    pub async fn member_cursor(self: &Arc<Self>) -> MemberCursor {
        self.read_directory(MemberCursor::new).await
    }

    /// Returns the next change, or `None` once the node has ended. Cancel safe.
    #[doc(hidden)]
    pub async fn next_member_change(&self, cursor: &mut MemberCursor) -> Option<MemberChange> {
        self.wait_for_directory(|directory| cursor.next(directory))
            .await
    }

    async fn read_directory<R>(self: &Arc<Self>, read: fn(&Directory) -> R) -> R {
        self.drive(|state, now| state.endpoint.track_members(now));
        self.wait_for_directory(|directory| directory.is_complete().then_some(()))
            .await;
        read(self.lock().endpoint.directory())
    }

    async fn wait_for_directory<R>(
        &self,
        mut check: impl FnMut(&Directory) -> Option<R>,
    ) -> Option<R> {
        cooperate().await;
        loop {
            let changed = self.members_changed.notified();
            if let Some(found) = check(self.lock().endpoint.directory()) {
                return Some(found);
            }
            self.ended.run_until_cancelled(changed).await?;
        }
    }

    /// Returns this app's unfinished jobs, oldest first.
    pub fn jobs(self: &Arc<Self>) -> Vec<JobInfo> {
        self.drive(|state, now| state.endpoint.jobs(now))
    }

    /// Signals one of this app's jobs, and returns the response to `NApp.steer`. Once polled, the signal is delivered.
    ///
    /// # Errors
    ///
    /// Fails if the runtime shuts down first.
    pub async fn control(
        self: &Arc<Self>,
        job: &MessageId,
        signal: Signal,
    ) -> Result<Answer, Undelivered> {
        self.operate(|endpoint, now, token| endpoint.control(now, job, signal, token))
            .await
    }

    /// As [`control`](Self::control), with everything that `NApp.steer` takes.
    ///
    /// # Errors
    ///
    /// Fails if the runtime shuts down first.
    #[doc(hidden)]
    pub async fn control_with(self: &Arc<Self>, control: &Control) -> Result<Answer, Undelivered> {
        self.operate(|endpoint, now, token| endpoint.control_with(now, control, token))
            .await
    }

    /// Calls an ability of this app's own hub, or of its worker if it has none. Once polled, the call takes effect.
    ///
    /// # Errors
    ///
    /// Fails if the node ends first.
    #[doc(hidden)]
    pub async fn call_hub(
        self: &Arc<Self>,
        ability: &str,
        argument: &Payload,
    ) -> Result<Answer, Undelivered> {
        let calling = self.operate(|endpoint, now, token| {
            endpoint.set_hub_clock(now, wall_clock_at(now));
            endpoint.call_hub(now, ability, argument, token);
        });
        calling.await
    }
}
