use super::{Known, Met};

/// The `wait_reason` of a job at a hub.
pub(super) const WAITS: &[Known] = &[
    Known {
        word: "delay",
        met: Met::Wait,
        meaning: "The job's start time, or the time of its retry, has not come.",
        heals: "At that time.",
        advice: "wait, or see `nacp-cli start --help`",
    },
    Known {
        word: "dependency",
        met: Met::Wait,
        meaning: "The job waits for the batch named by --after or --after-any.",
        heals: "When that batch has finished.",
        advice: "`nacp-cli queues --batch NAME` shows the batch's progress",
    },
    Known {
        word: "paused-queue",
        met: Met::Wait,
        meaning: "The job's queue is paused.",
        heals: "Not by itself.",
        advice: "run `nacp-cli resume --queue NAME`",
    },
    Known {
        word: "no-worker",
        met: Met::Wait,
        meaning: "No available worker offers the job's name.",
        heals: "When one connects.",
        advice: "start one, as with `nacp-cli work`",
    },
    Known {
        word: "busy-workers",
        met: Met::Wait,
        meaning: "Every worker for the job's name is busy.",
        heals: "When a running job ends.",
        advice: "wait, add workers, or raise their --at-most",
    },
    Known {
        word: "limit",
        met: Met::Wait,
        meaning: "The job would exceed a concurrency limit.",
        heals: "When a job under the same limit ends.",
        advice: "wait, or raise the limit in the hub's configuration",
    },
    Known {
        word: "rate",
        met: Met::Wait,
        meaning: "The job would exceed a rate limit.",
        heals: "When the rate allows another start.",
        advice: "wait, or raise the rate in the hub's configuration",
    },
    Known {
        word: "previous-attempt",
        met: Met::Wait,
        meaning: "The job's last attempt is still stopping.",
        heals: "When it has stopped, or after the hub's `stop-timeout`.",
        advice: "wait; if it repeats, make the handler stop when asked",
    },
    Known {
        word: "unreachable-worker",
        met: Met::Wait,
        meaning: "The hub cannot reach the job's worker.",
        heals: "When the worker returns, or its lease ends.",
        advice: "check the worker and its network",
    },
];
