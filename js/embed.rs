//! The browser modules of NACP's JavaScript package, for the console of `nacp-cli`.

/// Returns the source of `nacp.js`, or of a module that it imports in a browser.
///
/// `path` is relative to the package, such as `src/wire/cbor.js`.
pub fn module(path: &str) -> Option<&'static str> {
    MODULES
        .iter()
        .find(|(known, _)| *known == path)
        .map(|(_, source)| *source)
}

macro_rules! modules {
    ($($path:literal),+ $(,)?) => {
        static MODULES: &[(&str, &str)] = &[$(($path, include_str!($path))),+];
    };
}

modules! {
    "nacp.js",
    "src/app/core.js",
    "src/base/callback.js",
    "src/base/clock.js",
    "src/base/collections.js",
    "src/base/error.js",
    "src/base/fields.js",
    "src/base/limits.js",
    "src/base/memory.js",
    "src/base/names.js",
    "src/base/sha256.js",
    "src/base/stream.js",
    "src/base/timer.js",
    "src/base/turn.js",
    "src/base/unproxied.js",
    "src/delivery/flow.js",
    "src/delivery/heartbeat.js",
    "src/delivery/lull.js",
    "src/delivery/outbox.js",
    "src/delivery/overtaking.js",
    "src/delivery/roundtrip.js",
    "src/delivery/sender.js",
    "src/jobs/abandon.js",
    "src/jobs/batches.js",
    "src/jobs/intercept.js",
    "src/jobs/job.js",
    "src/jobs/leave.js",
    "src/jobs/parts.js",
    "src/jobs/reopening.js",
    "src/jobs/resume.js",
    "src/jobs/run.js",
    "src/jobs/scheduling.js",
    "src/jobs/signals.js",
    "src/jobs/stages.js",
    "src/jobs/streamjob.js",
    "src/jobs/streamrun.js",
    "src/jobs/submission.js",
    "src/jobs/unconfirmed.js",
    "src/jobs/waiter.js",
    "src/jobs/watch.js",
    "src/link/calls.js",
    "src/link/current.js",
    "src/link/delivery.js",
    "src/link/departure.js",
    "src/link/holder.js",
    "src/link/link.js",
    "src/link/listeners.js",
    "src/link/logins.js",
    "src/link/outage.js",
    "src/link/queries.js",
    "src/link/responder.js",
    "src/link/sentinel.js",
    "src/link/stall.js",
    "src/link/subscriptions.js",
    "src/link/user.js",
    "src/link/userlink.js",
    "src/routing/accepting.js",
    "src/routing/credentials.js",
    "src/routing/dialler.js",
    "src/routing/failures.js",
    "src/routing/introduction.js",
    "src/routing/registering.js",
    "src/routing/relay.js",
    "src/routing/router.js",
    "src/streams/blob.js",
    "src/streams/claims.js",
    "src/streams/credit.js",
    "src/streams/flight.js",
    "src/streams/inflow.js",
    "src/streams/iterators.js",
    "src/streams/ledger.js",
    "src/streams/limit.js",
    "src/streams/marker.js",
    "src/streams/meter.js",
    "src/streams/multiplexer.js",
    "src/streams/outflow.js",
    "src/streams/pages.js",
    "src/streams/pair.js",
    "src/streams/reader.js",
    "src/streams/reorder.js",
    "src/streams/source.js",
    "src/transport/address.js",
    "src/transport/admission.js",
    "src/transport/channel.js",
    "src/transport/exemptions.js",
    "src/transport/page.js",
    "src/transport/sockets.js",
    "src/wire/bigint.js",
    "src/wire/budget.js",
    "src/wire/cbor.js",
    "src/wire/frames.js",
    "src/wire/ids.js",
    "src/wire/salvage.js",
    "src/wire/segment.js",
    "src/wire/validation.js",
    "src/worker/attempts.js",
    "src/worker/declaration.js",
    "src/worker/digest.js",
    "src/worker/evicted.js",
    "src/worker/failure.js",
    "src/worker/handlers.js",
    "src/worker/keyed.js",
    "src/worker/listing.js",
    "src/worker/reporter.js",
    "src/worker/slots.js",
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_found_only_by_its_whole_path() {
        assert_eq!(
            module("src/wire/cbor.js"),
            Some(include_str!("src/wire/cbor.js"))
        );
        assert_eq!(module("wire/cbor.js"), None);
        assert_eq!(module("cbor.js"), None);
    }
}
