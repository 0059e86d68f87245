//! The kinds of failures, which the payload of an error response names.

use super::{Known, Met};

pub(super) const KINDS: &[Known] = &[
    Known {
        word: "not-found",
        met: Met::Answer,
        meaning: "The `kind` of a failure: there is no ability or job of this name, key or id.",
        heals: "Not by itself.",
        advice: "`nacp-cli ls` lists what the app offers, and `nacp-cli jobs --all` the jobs of a hub",
    },
    Known {
        word: "bad-argument",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the argument or an option is not acceptable.",
        heals: "Not by itself, and a hub does not retry it.",
        advice: "fix what the error message names",
    },
    Known {
        word: "permanent",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the handler has failed in a way that no retry can fix.",
        heals: "Not by itself, and a hub does not retry it.",
        advice: "read the error, fix its cause, and then `nacp-cli retry` the job",
    },
    Known {
        word: "panicked",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the handler has panicked.",
        heals: "Depends on the handler.",
        advice: "read the worker's log",
    },
    Known {
        word: "aborted",
        met: Met::Answer,
        meaning: "The `kind` of a failure: an app has aborted the job.",
        heals: "Not by itself.",
        advice: "at a hub, `nacp-cli retry` continues it from its checkpoint",
    },
    Known {
        word: "timed-out",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the job's last attempt exceeded the hub's `attempt-timeout`.",
        heals: "Not by itself.",
        advice: "raise `attempt-timeout` or save checkpoints, and `nacp-cli retry` the job",
    },
    Known {
        word: "worker-lost",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the job has lost its worker too often, perhaps because it crashes the worker.",
        heals: "Not by itself.",
        advice: "check why those workers stopped, and then `nacp-cli retry` the job",
    },
    Known {
        word: "expired",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the app no longer has the job or its outcome.",
        heals: "Not by itself.",
        advice: "to run the job again, free its key with `nacp-cli delete`; a hub's `keep-results`, `max-results` and `max-result-bytes` limit what it retains",
    },
    Known {
        word: "unknown-here",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the app has no record of a job that an app of its name has accepted.",
        heals: "Only if the request reaches the server that has the job.",
        advice: "the job may still run where it was accepted; servers of one name share their jobs only with `jobs_at`",
    },
    Known {
        word: "quarantined",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the worker has stored the job, but cannot run it.",
        heals: "Not by itself.",
        advice: "read the worker's log for the cause",
    },
    Known {
        word: "unsupported",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the app is not a hub, or is a hub of a release that lacks this feature. \
         Or the call and its job disagree about streams: the job or its app has none, the job reads one that the \
         call has not opened, or the call has a key.",
        heals: "Not by itself.",
        advice: "address a hub, or upgrade it; for streams, add or omit --pipe, omit the key, or upgrade the app",
    },
    Known {
        word: "dependency-failed",
        met: Met::Answer,
        meaning: "The `kind` of a failure: the job has not run, because a job of its --after batch has \
         not succeeded, or the hub no longer has that batch.",
        heals: "Not by itself. A retried job waits for the batch again.",
        advice: "if the batch still has its failures, retry them and then this job; `nacp-cli retry --failed` does both, in order",
    },
];
