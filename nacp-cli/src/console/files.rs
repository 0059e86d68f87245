//! The static files of the console, embedded in the binary.

/// A file of the page: its type and what it holds.
pub(super) type File = (&'static str, &'static str);

macro_rules! files {
    ($($name:literal: $kind:literal),+ $(,)?) => {
        /// The file of this name.
        pub(super) fn find(name: &str) -> Option<File> {
            match name {
                $($name => Some(($kind, include_str!(concat!("../../console/", $name)))),)+
                _ => None,
            }
        }
    };
}

files! {
    "index.html": "text/html; charset=utf-8",
    "console.css": "text/css; charset=utf-8",
    "abandon.js": "text/javascript; charset=utf-8",
    "address.js": "text/javascript; charset=utf-8",
    "admission.js": "text/javascript; charset=utf-8",
    "attempts.js": "text/javascript; charset=utf-8",
    "batch-list.mjs": "text/javascript; charset=utf-8",
    "batches.js": "text/javascript; charset=utf-8",
    "bigint.js": "text/javascript; charset=utf-8",
    "budget.js": "text/javascript; charset=utf-8",
    "bulk.mjs": "text/javascript; charset=utf-8",
    "callback.js": "text/javascript; charset=utf-8",
    "calls.js": "text/javascript; charset=utf-8",
    "cbor.js": "text/javascript; charset=utf-8",
    "channel.js": "text/javascript; charset=utf-8",
    "collections.js": "text/javascript; charset=utf-8",
    "console.js": "text/javascript; charset=utf-8",
    "dialler.js": "text/javascript; charset=utf-8",
    "digest.js": "text/javascript; charset=utf-8",
    "dom.mjs": "text/javascript; charset=utf-8",
    "error.js": "text/javascript; charset=utf-8",
    "events.mjs": "text/javascript; charset=utf-8",
    "fields.js": "text/javascript; charset=utf-8",
    "filter.mjs": "text/javascript; charset=utf-8",
    "flow.js": "text/javascript; charset=utf-8",
    "format.mjs": "text/javascript; charset=utf-8",
    "frames.js": "text/javascript; charset=utf-8",
    "handlers.js": "text/javascript; charset=utf-8",
    "heartbeat.js": "text/javascript; charset=utf-8",
    "hub-panels.mjs": "text/javascript; charset=utf-8",
    "ids.js": "text/javascript; charset=utf-8",
    "introduction.js": "text/javascript; charset=utf-8",
    "job-panel.mjs": "text/javascript; charset=utf-8",
    "job-row.mjs": "text/javascript; charset=utf-8",
    "job-source.mjs": "text/javascript; charset=utf-8",
    "job-values.mjs": "text/javascript; charset=utf-8",
    "job.js": "text/javascript; charset=utf-8",
    "json.mjs": "text/javascript; charset=utf-8",
    "keyed.js": "text/javascript; charset=utf-8",
    "limits.js": "text/javascript; charset=utf-8",
    "link.js": "text/javascript; charset=utf-8",
    "listeners.js": "text/javascript; charset=utf-8",
    "listing.js": "text/javascript; charset=utf-8",
    "memory.js": "text/javascript; charset=utf-8",
    "nacp.js": "text/javascript; charset=utf-8",
    "names.js": "text/javascript; charset=utf-8",
    "outbox.js": "text/javascript; charset=utf-8",
    "parts.js": "text/javascript; charset=utf-8",
    "progress.mjs": "text/javascript; charset=utf-8",
    "queries.js": "text/javascript; charset=utf-8",
    "registering.js": "text/javascript; charset=utf-8",
    "relay.js": "text/javascript; charset=utf-8",
    "reporter.js": "text/javascript; charset=utf-8",
    "responder.js": "text/javascript; charset=utf-8",
    "router.js": "text/javascript; charset=utf-8",
    "run.js": "text/javascript; charset=utf-8",
    "scheduling.js": "text/javascript; charset=utf-8",
    "sender.js": "text/javascript; charset=utf-8",
    "sentinel.js": "text/javascript; charset=utf-8",
    "sha256.js": "text/javascript; charset=utf-8",
    "signals.js": "text/javascript; charset=utf-8",
    "slots.js": "text/javascript; charset=utf-8",
    "sockets.js": "text/javascript; charset=utf-8",
    "stages.js": "text/javascript; charset=utf-8",
    "stream.js": "text/javascript; charset=utf-8",
    "submission.js": "text/javascript; charset=utf-8",
    "subscriptions.js": "text/javascript; charset=utf-8",
    "timer.js": "text/javascript; charset=utf-8",
    "turn.js": "text/javascript; charset=utf-8",
    "validation.js": "text/javascript; charset=utf-8",
    "workers.mjs": "text/javascript; charset=utf-8",
}
