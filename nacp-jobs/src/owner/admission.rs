//! What a request for a keyed job does: start it, join it, or read its outcome (specification, 15.3.7 and 15.3.12).

use std::time::Duration;

use nacp_link::{Answer, JobAction};
use nacp_proto::Payload;

use super::digest::Digest;
use super::keyed::Keyed;
use super::record::Verdict;
use crate::failure::KEY_IN_USE;
use crate::failure::{self, Failure};
use crate::wire::Mode;

/// What the owner has under a request's key. `J` names a job.
#[derive(Debug)]
pub enum Found<J> {
    Nothing {
        /// Whether the request's submission has run, and its outcome has been discarded.
        has_run: bool,
        /// For how long the owner would still have the outcome of a job that it had accepted.
        retention: Duration,
    },
    Unfinished(J, Option<Digest>),
    Finished(J, Previous),
    /// A success whose outcome has been evicted.
    Evicted,
}

/// A retained outcome.
#[derive(Debug)]
pub struct Previous {
    pub verdict: Verdict,
    pub digest: Option<Digest>,
    pub is_reported: bool,
    /// Whether middleware has refused it for its load, so that its handler has not run.
    pub is_shed: bool,
    /// Whether it no longer answers unmarked requests.
    pub is_stale: bool,
    /// Whether the request's submission has already started a job.
    pub has_run: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Admission<J> {
    Join(J),
    Read(J),
    /// With the outcome that the new job replaces.
    Start(Option<J>),
}

/// Decides on a request, or returns its refusal. `allows` says whether its sender has a permission for that key.
pub fn decide<J>(
    keyed: &Keyed,
    found: Found<J>,
    allows: impl Fn(JobAction) -> bool,
) -> Result<Admission<J>, Answer> {
    let authorize = |action| allows(action).then_some(()).ok_or_else(failure::forbidden);
    if keyed.mode == Some(Mode::Abort) {
        authorize(JobAction::Control)?;
    }
    let start = |replaced| authorize(JobAction::Start).map(|()| Admission::Start(replaced));
    let (existing, digest) = match found {
        Found::Evicted => (Err(failure::evicted()), None),
        Found::Unfinished(job, digest) => (Ok(Admission::Join(job)), digest),
        Found::Finished(job, previous) if replaces(keyed, &previous) => return start(Some(job)),
        Found::Finished(job, previous) => (Ok(Admission::Read(job)), previous.digest),
        Found::Nothing { .. } if keyed.is_join => (Err(keyed.key.not_found()), None),
        Found::Nothing { has_run: true, .. } => (Err(failure::expired()), None),
        Found::Nothing { retention, .. } if keyed.mode == Some(Mode::Join) => {
            match keyed.age.is_some_and(|age| age < retention) {
                true => (Err(failure::unknown_here()), None),
                false => (Err(failure::expired()), None),
            }
        }
        Found::Nothing { .. } => return start(None),
    };
    authorize(JobAction::Watch)?;
    if keyed.differs_from(digest) {
        return Err(Answer::not_ok(KEY_IN_USE, Payload::empty()));
    }
    existing
}

/// Returns whether a request starts a job in place of a retained outcome.
fn replaces(keyed: &Keyed, previous: &Previous) -> bool {
    let differs = keyed.differs_from(previous.digest);
    match (keyed.mode, previous.verdict) {
        (Some(Mode::Abort), Verdict::Failed) => !differs,
        _ if previous.has_run => false,
        (None, _) if previous.is_stale => true,
        (None, Verdict::Failed | Verdict::Aborted) => previous.is_reported || differs,
        (Some(Mode::Reattach), Verdict::Failed) => differs,
        (Some(Mode::Once), Verdict::Failed) => previous.is_shed,
        (Some(Mode::Retry | Mode::Resume), Verdict::Failed) => true,
        _ => false,
    }
}

/// Refuses a job that would exceed a limit. Each is given as its option, the amount needed and the amount allowed.
pub fn check_limits<const N: usize>(
    whose: &str,
    limits: [(&str, u64, u64); N],
) -> Result<(), Answer> {
    match limits.into_iter().find(|(_, needed, limit)| needed > limit) {
        Some((option, _, limit)) => Err(Failure::new(format!("{whose} `{option}` is {limit}"))
            .unavailable()
            .answer("limit-reached")),
        None => Ok(()),
    }
}
