//! The builder's options for storing, limiting and dispatching jobs.

use std::sync::Arc;
use std::time::Duration;

use super::{Builder, StartError};
use crate::connection::{Target, TargetError};
use crate::store::JobStorage;

/// # Jobs
impl Builder {
    /// Makes keyed jobs durable, for example in a `JobStore` (feature `store`).
    ///
    /// After a restart, unfinished jobs resume from their last [checkpoint](crate::JobContext::checkpoint) and their callers
    /// rejoin them. A job is [quarantined](crate::jobs::JobInfo::quarantined) if it cannot be decoded, or if it has crashed the
    /// process five times without a new checkpoint. Failed writes are retried; see [`NApp::health`](crate::NApp::health).
    pub fn jobs(mut self, storage: impl JobStorage) -> Self {
        self.options.storage = Some(Arc::new(storage));
        self.restore = Some(nacp_runtime::Driver::restore);
        self
    }

    /// Keeps the keyed jobs at a hub, such as `hub@tls://queue.internal:7420`, so that every replica of this app serves every job.
    ///
    /// The hub stores the jobs and gives each to one of the replicas. Handlers and clients are the same as with [`jobs`](Self::jobs).
    /// Calls, streams and jobs without a key stay in this process, and work while the hub is down.
    ///
    /// The app dials the hub in the background until it terminates, with this builder's credential and TLS. The hub knows a replica of
    /// `api` by a [generated id](crate::NApp::builder) under `api/*`, and must grant it `offer = ["api/*"]`. The hub's options decide how
    /// long outcomes are retained.
    ///
    /// With `jobs` as well, the keys in that store stay there until they expire, and all others go to the hub.
    #[doc(alias("replicas", "cluster"))]
    pub fn jobs_at<T>(mut self, hub: T) -> Self
    where
        T: TryInto<Target>,
        T::Error: Into<TargetError>,
    {
        match hub.try_into() {
            Ok(hub) => self.jobs_at = Some(hub),
            Err(error) => return self.fail(StartError::Hub(error.into().into())),
        }
        self
    }

    /// Sets how long the outcome of a keyed job is retained, and so how long a key that has succeeded cannot run again. Default 24 hours.
    ///
    /// A caller that returns later gets [`RequestError::Expired`](crate::RequestError::Expired). After a restart, stored
    /// outcomes can be joined for another full period. That one counts only the time for which the worker runs, and further
    /// restarts do not renew it.
    pub const fn keep_results(mut self, time: Duration) -> Self {
        self.jobs.keep_results = time;
        self
    }

    /// Limits the unread bytes of each incoming [stream](crate::stream), unless one item is larger. At least 1 KiB; default 8 MiB.
    /// A stream carries at most that in each round trip. Windows are smaller when memory is short.
    pub const fn stream_window(mut self, bytes: u64) -> Self {
        self.jobs.stream_window = bytes;
        self
    }

    /// Limits the number of retained outcomes. Default 65,536.
    ///
    /// Beyond it, the oldest outcome of the caller that has the most is evicted. If it is a success, its key stays for the rest of
    /// [`keep_results`](Self::keep_results), and a repeat gets [`RequestError::Expired`](crate::RequestError::Expired). Each user can have
    /// 2²⁰ such keys, and all together 2²¹.
    pub const fn max_results(mut self, count: usize) -> Self {
        self.jobs.max_results = count;
        self
    }

    /// Limits the bytes of retained outcomes, as [`max_results`](Self::max_results) does their number. Default 256 MiB.
    pub const fn max_result_bytes(mut self, bytes: usize) -> Self {
        self.jobs.max_result_bytes = bytes;
        self
    }

    /// Limits the number of unfinished keyed jobs. More are refused with `limit-reached`. Default 65,536.
    pub const fn max_jobs(mut self, count: usize) -> Self {
        self.jobs.max_jobs = count;
        self
    }

    /// Limits the number of unfinished keyed jobs that one caller has started. Default 16,384.
    ///
    /// The first request for each does not count against [`Config::max_requests`](crate::connection::Config::max_requests).
    pub const fn max_jobs_per_caller(mut self, count: usize) -> Self {
        self.jobs.max_jobs_per_caller = count;
        self
    }

    /// Sets how long [`run_any`](crate::NApp::run_any) and [`request_any`](crate::NApp::request_any) wait for an unreachable
    /// worker before idempotent work fails over. Default 3 s. Other keyed work that may have started also waits until the worker has
    /// unregistered, or its grace period has expired.
    ///
    /// Set it above the time that a worker takes to restart: new keys wait only so long to learn whether it has them. They also wait this
    /// long after this app has started or reconnected, in case a worker that holds one has not appeared yet.
    pub const fn failover_delay(mut self, delay: Duration) -> Self {
        self.jobs.failover_delay = delay;
        self
    }

    /// Sets how often dispatched work may lose its worker before it fails, since it may be the cause. A graceful shutdown
    /// does not count. Default 5; 0 counts as 1.
    pub const fn max_attempts(mut self, attempts: u32) -> Self {
        self.jobs.max_attempts = attempts;
        self
    }
}
