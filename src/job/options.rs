//! The setters that the builders of jobs share.

/// Defines the setters of a builder whose field `job` is an `OutgoingJob`. `balanced` adds those that choose a worker.
macro_rules! job_options {
    () => {
        nacp_runtime::request_options!(job: timeout, header, headers, within, max_away, idempotent);

        /// Sets a job's idempotency key, of 1 to 256 bytes.
        ///
        /// A request to the same app with the same job name and key joins the running job or gets its retained result. A different
        /// argument is refused with `key-in-use`.
        ///
        /// A keyed job outlives its callers. If the worker restarts or its link expires, the request is resubmitted when the worker
        /// returns, even after a [`disconnect`](crate::NApp::disconnect). Drop the [handle](crate::Job) to stop resubmitting to a named app.
        ///
        /// A load-balanced request joins the job of any reachable worker that has the key. Otherwise it waits for a slot on the worker
        /// that the key hashes to, on which independent dispatchers agree. A job that may have started stays with an unreachable worker
        /// until that has unregistered or its grace period has expired, unless it is `idempotent`. It then starts again on another.
        ///
        /// Foreign peers ignore keys and always run the job; see [`is_joined`](crate::Job::is_joined).
        #[doc(alias = "idempotency_key")]
        pub fn key(mut self, key: impl Into<nacp_proto::Text>) -> Self {
            self.job.key = Some(key.into());
            self
        }

        /// Retries a failed job up to `times` times, waiting `pause` after each failure. Refused and aborted jobs are not retried.
        /// By default there are no retries.
        pub const fn retry(mut self, times: u32, pause: std::time::Duration) -> Self {
            self.job.retries = times;
            self.job.retry_delay = pause;
            self
        }

        /// Makes each [`retry`](Self::retry) of a keyed job resume from its last checkpoint instead of the start.
        pub const fn retry_from_checkpoint(mut self) -> Self {
            self.job.resumes = true;
            self
        }

        /// Discards [repeated](crate::jobs::JobItem::is_repeat) parts. This is correct only if the handler produces the same parts each time.
        pub const fn skip_repeated_parts(mut self) -> Self {
            self.job.skips_repeats = true;
            self
        }

        /// Sets how a hub schedules the job. Unless they are the defaults, any other peer fails the job with
        /// [`Refused`](crate::RequestError::Refused) and does not run it.
        #[doc(alias("priority", "delay", "concurrency_key"))]
        pub fn options(mut self, options: nacp_jobs::JobOptions) -> Self {
            let is_default = options == nacp_jobs::JobOptions::default();
            self.job.options = (!is_default).then(|| Box::new(options));
            self
        }
    };
    (balanced) => {
        job_options!();
        nacp_runtime::request_options!(job: among, fail_fast);

        /// Places the new key of a load-balanced job on any free slot instead of by its hash. Use it only with a single dispatcher:
        /// two that submit a key at the same time could both start it.
        ///
        /// A request to a named app is refused with this option.
        pub const fn any_free_slot(mut self) -> Self {
            self.job.outgoing.placement.any_slot = true;
            self
        }
    };
}

pub(crate) use job_options;
