use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;
use nacp::Builder;
use nacp::connection::OverflowPolicy;

use crate::value::duration::{duration, interval};
use crate::value::overflow::overflow;
use crate::value::size::size;

/// The timers and caps of the server's links. An omitted one keeps the library's default.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Lifecycle")]
pub(crate) struct LifecycleArgs {
    /// A link goes offline if a message is unacknowledged this long [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    ack_timeout: Option<Duration>,

    /// A link is dropped once it has been offline this long [default: 2m]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    grace: Option<Duration>,

    /// Interval between heartbeats; 0 sends none [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = interval, hide_short_help = true)]
    heartbeat: Option<Duration>,

    /// Most messages in a link's backlog, and in its ack-pending table [default: 1024]
    ///
    /// Unless --overflow is strict, ack-pending holds at most 3072 messages, and 32 for a NASDK
    /// app, so that the app recognizes every duplicate.
    #[arg(long, value_name = "N", hide_short_help = true)]
    queue_max_count: Option<NonZeroUsize>,

    /// Most bytes in a link's backlog, and in its ack-pending table [default: 4GiB]
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    queue_max_bytes: Option<u64>,

    /// At a full queue: evict-offline (default), wait, evict or strict
    #[arg(long, value_name = "POLICY", value_parser = overflow, hide_short_help = true)]
    overflow: Option<OverflowPolicy>,
}

impl LifecycleArgs {
    pub(super) fn apply_to(&self, mut builder: Builder) -> Builder {
        if let Some(timeout) = self.ack_timeout {
            builder = builder.ack_timeout(timeout);
        }
        if let Some(grace) = self.grace {
            builder = builder.reconnect_grace(grace);
        }
        if let Some(interval) = self.heartbeat {
            builder = builder.heartbeat_interval((!interval.is_zero()).then_some(interval));
        }
        if let Some(count) = self.queue_max_count {
            builder = builder.queue_max_count(count.get());
        }
        if let Some(bytes) = self.queue_max_bytes {
            builder = builder.config(|config| config.queue_max_bytes(bytes));
        }
        builder.overflow(self.overflow.unwrap_or_default())
    }
}
