//! The log on standard error.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anstream::ColorChoice;
use tracing::callsite::Identifier;
use tracing::field::Field;
use tracing::{Event, Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Context, Filter, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use super::{GlobalArgs, Service};
use crate::ui::blocking::resolve_color;
use crate::ui::output::{LogWriter, Notes};

/// Peers can cause warnings at will, so each kind is limited to `BURST` per `WINDOW`.
const BURST: u32 = 20;
const WINDOW: Duration = Duration::from_secs(10);

/// Starts logging. Servers log warnings, and the creation or conversion of a store, by default; `-v` adds link events, and `-vv` everything.
pub(super) fn init(global: &GlobalArgs, service: Option<Service>) {
    let is_server = matches!(service, Some(Service::TestServer | Service::Configured));
    let filter = match global.verbose {
        // A worker prints its own lines for failed jobs and failed connection attempts.
        0 if service == Some(Service::Worker) && !global.quiet => {
            "nacp=warn,nacp_link::out=error,nacp_jobs::worker::transition=error,nacp_store::file=info"
        }
        // It prints the warnings of its links itself.
        0 if service == Some(Service::WatchedServer) && !global.quiet => {
            "nacp=warn,nacp_link::out=error,nacp_store::file=info"
        }
        // A hub prints the warnings about its schedules itself, also as a standby and with `--check`.
        0 if is_server && !global.quiet => {
            "nacp=warn,nacp_hub::recurrence=error,nacp_hub::storage=info,nacp_store::file=info"
        }
        0 => return,
        1 => "nacp=debug",
        _ => "debug",
    };
    let (filter, is_complete) = match EnvFilter::try_from_default_env() {
        Ok(asked) => (asked, true),
        Err(_) => (EnvFilter::new(filter), global.verbose > 1),
    };
    let log = tracing_subscriber::fmt::layer()
        .with_writer(|| LogWriter)
        .with_target(global.verbose > 0)
        .with_ansi(is_coloured(global))
        .log_internal_errors(false)
        .with_filter((!is_complete).then(NoiseFilter::default));
    // Fails only if a subscriber is already set.
    let _ = tracing_subscriber::registry()
        .with(filter)
        .with(log)
        .try_init();
}

/// Drops per-message events and routine refusals, and limits the rate of warnings.
#[derive(Debug, Default)]
struct NoiseFilter {
    /// For each log statement: the start of its window, and its events since then.
    windows: Mutex<HashMap<Identifier, (Instant, u32)>>,
}

impl NoiseFilter {
    /// Counts an event, and returns its number within the current window.
    fn count(&self, callsite: Identifier) -> u32 {
        let now = Instant::now();
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        let (start, count) = windows.entry(callsite).or_insert((now, 0));
        if now.duration_since(*start) >= WINDOW {
            (*start, *count) = (now, 0);
        }
        *count = count.saturating_add(1);
        *count
    }
}

impl<S> Filter<S> for NoiseFilter {
    fn enabled(&self, metadata: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        !is_of_message(metadata)
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        let metadata = event.metadata();
        // The library already limits refusals, per source.
        if *metadata.level() != Level::WARN || metadata.target() == "nacp::refused" {
            return true;
        }
        if is_routine(event) {
            return false;
        }
        let count = self.count(metadata.callsite());
        if count == BURST + 1 {
            Notes::DEFAULT.warning(format_args!(
                "similar warnings are suppressed for up to {WINDOW:?}"
            ));
        }
        count <= BURST
    }
}

/// `expect-mismatch` is how a client learns an app's name, and `unauthorized` is also logged as a refusal.
fn is_routine(event: &Event<'_>) -> bool {
    let mut is_routine = false;
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        is_routine |= field.name() == "reason"
            && matches!(
                format!("{value:?}").trim_matches('"'),
                "expect-mismatch" | "unauthorized"
            );
    });
    is_routine && event.metadata().fields().field("id").is_none()
}

/// Whether the event traces a single message, rather than a link or a fault.
fn is_of_message(metadata: &Metadata<'_>) -> bool {
    metadata.fields().field("id").is_some() && *metadata.level() >= Level::DEBUG
}

fn is_coloured(global: &GlobalArgs) -> bool {
    resolve_color(&std::io::stderr(), global.color()) != ColorChoice::Never
}
