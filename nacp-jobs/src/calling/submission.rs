//! What a caller submits.

use std::time::Duration;

use nacp_link::{Answer, Login, Node, Request};
use nacp_proto::{AppId, RequestKind};

use crate::failure;
use crate::wire::options::JobOptions;
use crate::wire::relay::Relayed;

/// How the application has made an ability call.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "built by the runtime")]
pub struct Made {
    /// The node's login at that time.
    pub login: Login,
    /// As [`Submission::is_idempotent`].
    pub is_idempotent: bool,
}

impl From<Login> for Made {
    fn from(login: Login) -> Self {
        let is_idempotent = false;
        Self {
            login,
            is_idempotent,
        }
    }
}

/// A request with its retry policy.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Submission {
    /// The request. Its `limit` covers all attempts.
    pub request: Request,
    /// Whether running twice is harmless, so that the request may be replayed to another process, and fails over after the failover delay.
    pub is_idempotent: bool,
    /// How often a failed job is retried.
    pub retries: u32,
    /// The delay before each retry.
    pub retry_delay: Duration,
    /// Whether a retry resumes from the last checkpoint.
    pub resumes: bool,
    /// How long the worker may be unreachable at a time.
    pub max_away: Option<Duration>,
    /// Whether parts that repeat after a restart are discarded.
    pub skips_repeats: bool,
    /// The app or name prefix to which the dispatcher is confined.
    pub among: Option<AppId>,
    /// The apps that the dispatcher chooses for work without a key only if no other is free, and then in this order.
    pub avoided: Vec<AppId>,
    /// How a hub schedules the job. With any, a peer that is not a hub refuses it.
    pub options: Option<Box<JobOptions>>,
    /// Whether [`poll_started`](crate::Endpoint::poll_started) waits for the handler itself, and not only for its slot.
    pub awaits_start: bool,
    /// Whether a job without a key is aborted when it is released, without waiting for its worker to ask for that.
    pub aborts_on_drop: bool,
    /// The node's login when the application made it. `None` stands for that at its submission.
    pub login: Option<Login>,
    pub(crate) has_streams: bool,
    /// Set if it is a client's, which this replica passes on to its hub.
    pub(crate) relayed: Option<Box<Relayed>>,
}

impl Submission {
    /// Creates a submission without retries.
    pub const fn new(request: Request) -> Self {
        Self {
            request,
            is_idempotent: false,
            retries: 0,
            retry_delay: Duration::ZERO,
            resumes: false,
            max_away: None,
            skips_repeats: false,
            among: None,
            avoided: Vec::new(),
            options: None,
            awaits_start: false,
            aborts_on_drop: false,
            login: None,
            has_streams: false,
            relayed: None,
        }
    }

    /// Gives the job an input and an output stream. Call it last.
    ///
    /// # Errors
    ///
    /// Returns a refusal unless it is a job that runs at most once.
    #[doc(hidden)]
    pub fn open_streams(&mut self) -> Result<(), Answer> {
        if self.request.kind != RequestKind::Event {
            return Err(failure::mismatch("only a job can have streams"));
        }
        if !self.is_single_request() || self.options.is_some() || self.is_idempotent {
            return Err(failure::unrepeatable());
        }
        self.has_streams = true;
        Ok(())
    }

    /// Returns whether its request has only one form, which only a hub serves.
    pub(crate) const fn needs_hub(&self) -> bool {
        self.options.is_some() || self.relayed.is_some()
    }

    pub(crate) fn login_or_current(&self, node: &Node) -> Login {
        self.login.unwrap_or_else(|| node.users().login())
    }

    /// Returns whether it only joins a job, and can start none.
    #[doc(hidden)]
    pub fn is_join(&self) -> bool {
        self.request.target == crate::wire::JOIN
    }

    /// Returns whether it is never resubmitted to a named worker, so that its request id identifies it.
    #[doc(hidden)]
    pub const fn is_single_request(&self) -> bool {
        self.request.key.is_none() && self.retries == 0
    }
}

/// How the dispatcher chooses and replaces a worker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Placement {
    /// Whether a keyed job takes any free slot instead of the worker that its key hashes to.
    pub any_slot: bool,
    /// Whether to fail instead of waiting for a worker.
    pub now_or_never: bool,
    /// Whether to fail with the refusal once every reachable worker has declined the work, instead of offering it again.
    pub fails_if_declined: bool,
}
