//! The setters that the request builders of this crate share with those of other crates.

/// Defines the named setters of a request builder, over its field of type [`OutgoingCall`](crate::OutgoingCall) or
/// [`OutgoingJob`](crate::OutgoingJob).
///
/// The names are `timeout`, `header`, `headers`, `within`, `among`, `fail_fast`, `idempotent` and, for a job, `max_away`.
///
/// ```
/// pub struct Lookup {
///     call: nacp_runtime::OutgoingCall,
/// }
///
/// impl Lookup {
///     nacp_runtime::request_options!(call: timeout, header, within);
/// }
/// ```
#[macro_export]
macro_rules! request_options {
    ($field:ident: $($option:ident),+) => {
        $($crate::request_options!(@$option $field);)+
    };
    (@timeout $field:ident) => {
        /// Limits the time from the first poll or the start to the result, including any wait for capacity or for a worker. It
        /// replaces the client's timeout. By default there is no limit.
        ///
        /// A call that times out is cancelled as if it had been dropped.
        #[inline]
        pub const fn timeout(mut self, limit: ::std::time::Duration) -> Self {
            self.$field.outgoing.timeout = Some(limit);
            self
        }
    };
    (@header $field:ident) => {
        /// Adds a header, such as `traceparent`, which middleware and the handler can read. It replaces only one of the same name.
        ///
        /// A request's headers, with those of its client, may have 8 KiB. Foreign peers do not receive them. A keyed job keeps the
        /// headers of its first request, even across restarts.
        pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
            self.$field.outgoing.headers.push((name.into(), value.into()));
            self
        }
    };
    (@headers $field:ident) => {
        /// Attaches a map of headers, in place of an earlier map. Its values win over the client's, and lose to those of
        /// [`header`](Self::header), whose limits apply.
        pub fn headers(mut self, headers: ::std::collections::HashMap<String, String>) -> Self {
            self.$field.outgoing.set_headers(headers);
            self
        }
    };
    (@within $field:ident) => {
        /// Inherits the deadline and the cancellation of the handler with this context. A shorter timeout still applies.
        ///
        /// Once that handler's caller has given up, this request is not sent, or else a call is cancelled and a job or stream is
        /// aborted. A job with a key continues, and only the wait for its items and its result ends. The result is `TimedOut` if the
        /// deadline has passed, and otherwise `discarded`. Headers are not inherited.
        #[doc(alias("propagate", "inherit"))]
        pub fn within(mut self, context: &impl AsRef<$crate::Invocation>) -> Self {
            self.$field.outgoing.parent = Some(context.as_ref().clone());
            self
        }
    };
    (@among $field:ident) => {
        /// Confines a load-balanced request to one app, or to the apps of a name prefix such as `worker/*`. Others see neither its
        /// argument nor its key. Each distinct value has its own queue and its own count of used slots.
        ///
        /// A request to a named app is refused with this option.
        pub fn among(mut self, workers: impl $crate::IntoAppId) -> Self {
            self.$field.outgoing.set_among(workers.into_app_id());
            self
        }
    };
    // As `now_or_never`, it would hide the method of `FutureExt` on the builders that are futures.
    (@fail_fast $field:ident) => {
        /// Fails a load-balanced request with `NoWorker` instead of waiting for a worker. A keyed job still waits for a slot.
        ///
        /// A request to a named app is refused with this option.
        pub const fn fail_fast(mut self) -> Self {
            self.$field.outgoing.placement.now_or_never = true;
            self
        }
    };
    (@idempotent $field:ident) => {
        /// Declares that running twice is harmless. If no ACK has arrived, the request is then also replayed to a server that has
        /// restarted, or to another replica. A load-balanced one fails over after the app's `failover_delay`, up to its `max_attempts`.
        ///
        /// Without this, a request that may have started at one process fails with `Gone` instead of reaching a second.
        pub const fn idempotent(mut self) -> Self {
            self.$field.outgoing.is_idempotent = true;
            self
        }
    };
    (@max_away $field:ident) => {
        /// Sets an offline timeout: the job fails with `Gone` if its worker is continuously unreachable for `limit`.
        /// By default a keyed job waits indefinitely. One without a key never waits longer than the reconnect grace period.
        ///
        /// A load-balanced job that is keyed or idempotent fails over instead, and is refused with this option.
        #[doc(alias = "offline_timeout")]
        pub const fn max_away(mut self, limit: ::std::time::Duration) -> Self {
            self.$field.max_away = Some(limit);
            self
        }
    };
}
