//! The situations that the seeds must reach for a pass to mean something.

use nacp_jobs::Interrupted;
use nacp_link::{LinkState, Undelivered};

use crate::history::{End, Fact, Reply};
use crate::scenario::{Action, Boundary};
use crate::stored::Record;

pub(crate) type Situation = (&'static str, fn(&Fact) -> bool);

pub(crate) const EVICTIONS: &[Situation] = &[
    ("evicted key", |it| {
        matches!(it, Fact::Stored(_, Record::Evicted))
    }),
    (
        "expired",
        |it| matches!(it, Fact::Finished { reply, .. } if reply.is("expired")),
    ),
];

macro_rules! situations {
    ($($name:literal: $pattern:pat $(if $guard:expr)?,)+) => {
        pub(crate) const SITUATIONS: &[Situation] = &[$(($name, |fact| matches!(fact, $pattern $(if $guard)?))),+];
    };
}

situations! {
    "crash before a commit": Fact::Exited(Some(Boundary::BeforeCommit)),
    "crash after a commit": Fact::Exited(Some(Boundary::AfterCommit)),
    "crash with messages in flight": Fact::Exited(Some(Boundary::AfterReport)),
    "failed write": Fact::Written { is_ok: false, .. },
    "stalled write": Fact::Did(Action::StallWrites { .. }),
    "damaged record": Fact::Did(Action::Damage),
    "clock step": Fact::Did(Action::StepClock { .. }),
    "suspended process": Fact::Did(Action::Suspend { .. }),
    "dropped link": Fact::Link(_, LinkState::Dropped),
    "start from a checkpoint": Fact::Started { step: 1.., .. },
    "poison job": Fact::Booted(jobs) if jobs.iter().flat_map(|job| &job.1).any(|why| why.starts_with("started")),
    "missing handler": Fact::Booted(jobs) if jobs.iter().flat_map(|job| &job.1).any(|why| why.starts_with("no handler")),
    "undecodable job": Fact::Ended { end: End::Undecodable, .. },
    "declined job": Fact::Ended { end: End::Declined, .. },
    "drained run": Fact::Interrupted { reason: Interrupted::Cancelled(Undelivered::Terminated), .. },
    "superseded run": Fact::Interrupted { reason: Interrupted::Cancelled(Undelivered::Discarded), .. },
    "aborted run": Fact::Interrupted { reason: Interrupted::Aborted, .. },
    "confirmed abort": Fact::AbortConfirmed { .. },
    "stored failure": Fact::Stored(_, Record::Failed(_)),
    "input": Fact::Input { .. },
    "gap": Fact::Part { missed: Some(1..), .. },
    "repeat": Fact::Part { is_repeat: true, .. },
    "mode join": Fact::Received { mode: Some(mode), .. } if mode == "join",
    "mode reattach": Fact::Received { mode: Some(mode), .. } if mode == "reattach",
    "mode retry": Fact::Received { mode: Some(mode), .. } if mode == "retry",
    "mode resume": Fact::Received { mode: Some(mode), .. } if mode == "resume",
    "mode abort": Fact::Received { mode: Some(mode), .. } if mode == "abort",
    "success": Fact::Finished { reply: Reply::Ok(_), .. },
    "timeout": Fact::Finished { reply: Reply::Unanswered(Undelivered::Timeout), .. },
    "lost session": Fact::Finished { reply: Reply::Unanswered(Undelivered::SessionLost), .. },
    "no worker": Fact::Finished { reply: Reply::NoWorker, .. },
    "expired": Fact::Finished { reply, .. } if reply.is("expired"),
    "key in use": Fact::Finished { reply, .. } if reply.is("key-in-use"),
    "limit reached": Fact::Finished { reply, .. } if reply.is("limit-reached"),
    "quarantined": Fact::Finished { reply, .. } if reply.is("quarantined"),
    "unavailable": Fact::Finished { reply, .. } if reply.is("unavailable"),
}
