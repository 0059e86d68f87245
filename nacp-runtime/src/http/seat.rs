//! Admits an HTTP request, and gives it a place on its party's link (specification, 21.1).

use std::sync::Arc;

use nacp_jobs::http::Problem;
use nacp_link::{Reason, Verdict};
use nacp_net::Channel;
use nacp_proto::Decl;

use super::link;
use crate::driver::Driver;
use crate::driver::authorize::judge_visit;
use crate::policy::Applicant;
use crate::visitors::pass::Pass;
use crate::visitors::{Link, Party};

/// Keeps a link from being idle, and a pass revisable, for as long as its request is open.
#[derive(Debug)]
pub(super) struct Seat {
    pub(super) driver: Arc<Driver>,
    pub(super) link: Arc<Link>,
    /// `None` without a policy.
    listed: Option<Listed>,
    /// Whether no other request can use the link.
    is_alone: bool,
}

/// Removes a pass from those that `revise_policy` finds.
#[derive(Debug)]
struct Listed(Arc<Driver>, Arc<Pass>);

impl Drop for Listed {
    fn drop(&mut self) {
        (self.0.lock().visitors.passes).remove(&self.1.applicant.app);
    }
}

impl Seat {
    pub(super) async fn take(driver: &Arc<Driver>, channel: Channel) -> Result<Self, Problem> {
        let (channel, source) = driver.amend(channel);
        let (is_local, headers) = (channel.is_local(), channel.peer_headers().clone());
        let (_, remote, proof) = channel.into_parts();
        let (party, listed, terms) = if driver.options.policy.is_some() {
            let number = getrandom::u64().map_err(|why| Problem::unavailable(why.to_string()))?;
            let applicant = Applicant {
                app: link::id_of(number)?,
                decl: Decl::default(),
                is_gateway: false,
                auth: None,
                remote,
                is_local,
                proof,
                headers,
                gateway: None,
            };
            let pass = Arc::new(Pass::new(applicant, source));
            let listed = Listed(Arc::clone(driver), pass);
            let admission = judge_visit(driver, &listed.1).await;
            if admission.decision == Verdict::Refuse {
                driver.lock().node().visits().count_refusal();
                return Err(refusal(Reason::Unauthorized));
            }
            let party = listed.1.record(&admission, false);
            let party = party.ok_or_else(|| refusal(Reason::LimitReached))?;
            (party, Some(listed), Some(admission.terms))
        } else {
            (Party::Source(source, None, is_local), None, None)
        };
        Ok(Self {
            is_alone: matches!(party, Party::Request(_)),
            link: link::join(driver, party, (source, is_local), terms)?,
            driver: Arc::clone(driver),
            listed,
        })
    }

    pub(super) fn pass(&self) -> Option<&Arc<Pass>> {
        self.listed.as_ref().map(|listed| &listed.1)
    }

    /// Waits until the admission has ended. It is cancel safe.
    pub(super) async fn lapsed(&self) {
        match self.pass() {
            Some(pass) => pass.lapsed().await,
            None => std::future::pending().await,
        }
    }

    /// Waits until the admission or the link has ended. It is cancel safe.
    pub(super) async fn lost(&self) {
        tokio::select! {
            () = self.lapsed() => {}
            () = self.link.ended.cancelled() => {}
        }
    }

    /// As [`lost`](Self::lost), but a shutdown does not count, since it is no reason to give a response up.
    pub(super) async fn evicted(&self) {
        self.lost().await;
        if self.link.client.lock().visitor.is_dismissed() {
            self.lapsed().await;
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        if self.is_alone {
            return link::close(&self.driver, &self.link);
        }
        self.driver.lock().node().visits().end(self.link.peer);
    }
}

pub(super) fn refusal(reason: Reason) -> Problem {
    match reason == Reason::Unauthorized {
        true => Problem::new(401, "unauthorized", "the credential is missing or invalid"),
        false => {
            Problem::unavailable("the server is at a limit, or cannot check the credential now")
        }
    }
}
