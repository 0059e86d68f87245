//! The browser modules of NACP's JavaScript package, for the console of `nacp-cli`.

macro_rules! modules {
    ($($name:literal),+ $(,)?) => {
        /// Returns the source of `nacp.js`, or of a module that it imports in a browser.
        pub fn module(name: &str) -> Option<&'static str> {
            match name {
                $($name => Some(include_str!($name)),)+
                _ => None,
            }
        }
    };
}

modules! {
    "abandon.js",
    "address.js",
    "admission.js",
    "attempts.js",
    "batches.js",
    "bigint.js",
    "budget.js",
    "callback.js",
    "calls.js",
    "cbor.js",
    "channel.js",
    "collections.js",
    "dialler.js",
    "digest.js",
    "error.js",
    "fields.js",
    "flow.js",
    "frames.js",
    "handlers.js",
    "heartbeat.js",
    "ids.js",
    "introduction.js",
    "job.js",
    "keyed.js",
    "limits.js",
    "link.js",
    "listeners.js",
    "listing.js",
    "memory.js",
    "nacp.js",
    "names.js",
    "outbox.js",
    "parts.js",
    "queries.js",
    "registering.js",
    "relay.js",
    "reporter.js",
    "responder.js",
    "router.js",
    "run.js",
    "scheduling.js",
    "sender.js",
    "sentinel.js",
    "sha256.js",
    "signals.js",
    "slots.js",
    "sockets.js",
    "stages.js",
    "stream.js",
    "submission.js",
    "subscriptions.js",
    "timer.js",
    "turn.js",
    "validation.js",
}
