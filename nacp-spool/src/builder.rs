//! The options of a spool, and opening it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use nacp::service::HeaderFuture;
use nacp::{NApp, RequestError};

use crate::config::{Config, Overflow};
use crate::driver::{self, Hooks};
use crate::error::{OpenError, OpenErrorKind};
use crate::record::Destination;
use crate::spool::Spool;

/// The options of a [`Spool`]. None is stored, so each start may choose others.
#[must_use = "a builder does nothing until `open` is awaited"]
pub struct Builder {
    app: NApp,
    path: PathBuf,
    config: Config,
    hooks: Hooks,
}

impl Spool {
    /// Opens a spool with the default options. See [`Builder::open`].
    ///
    /// # Errors
    ///
    /// Fails if the spool is already open, the path is something else, or the disk fails.
    pub async fn open(app: &NApp, path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::builder(app, path).open().await
    }

    /// Prepares to open the spool at `path`, whose calls `app` makes.
    pub fn builder(app: &NApp, path: impl AsRef<Path>) -> Builder {
        Builder {
            app: app.clone(),
            path: path.as_ref().to_owned(),
            config: Config::default(),
            hooks: Hooks::default(),
        }
    }
}

impl Builder {
    /// Caps the records and dead letters of each destination. The default is 20,000,000.
    pub const fn max_records(mut self, records: u64) -> Self {
        self.config.max_records = records;
        self
    }

    /// Caps the bytes of each destination's records and dead letters. The default is 4 GiB.
    ///
    /// A record takes its argument, its headers, its two names and about 35 bytes. The files are larger by what is delivered but not
    /// yet freed. A dead letter is never refused, and its error adds up to 1 KiB.
    pub const fn max_bytes(mut self, bytes: u64) -> Self {
        self.config.max_bytes = bytes;
        self
    }

    /// Chooses what a send does at a cap. By default it waits.
    pub const fn overflow(mut self, overflow: Overflow) -> Self {
        self.config.overflow = overflow;
        self
    }

    /// Limits the calls in flight to each destination, from 1 to 4,096. The default is 256. A crash repeats at most four times as many.
    ///
    /// The spool sends fewer while they have 8 MiB, if they would queue on a slow link, or if the destination would not finish them in
    /// half of their timeout.
    pub const fn window(mut self, calls: usize) -> Self {
        self.config.window = calls;
        self
    }

    /// Sends a destination's next call only once the previous one has succeeded or is a dead letter, so a failure blocks it.
    ///
    /// Each call then costs a round trip and a sync, and a crash repeats at most one.
    #[doc(alias("fifo", "ordered"))]
    pub const fn strict_order(mut self) -> Self {
        self.config.is_ordered = true;
        self
    }

    /// Delivers every record as whoever is logged in then, also those that are already stored. Set it if the records belong to the
    /// device, as when it always logs in as the same principal. Never set it if people share the device.
    ///
    /// By default, a record that was made under a principal waits for that user. If the app restarts or reauthenticates before the
    /// destination has named a record's user, the record runs as no principal at all.
    pub const fn any_user(mut self) -> Self {
        self.config.is_for_any_user = true;
        self
    }

    /// Limits each attempt of a call that has no timeout of its own. A call that times out is retried.
    ///
    /// The default is 60 s, and 1 s more for each 2 KiB of the record, up to an hour. A limit that you set must cover the transfer too.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.config.timeout = limit;
        self.config.has_own_timeout = true;
        self
    }

    /// Lets a send return once the operating system has the record, and syncs at this interval, of 1 ms to 1 hour.
    ///
    /// A kill still loses nothing. A power cut can lose the sends of the last interval and of the sync that it interrupts, which are
    /// at most 1 MiB for each destination. After a failed sync, sends fail until those records have been written again.
    pub const fn sync_every(mut self, interval: Duration) -> Self {
        self.config.sync_interval = Some(interval);
        self
    }

    /// Adds the headers that a function returns to each attempt, so that a token is fresh and is never stored. They win over the
    /// call's own headers, and replace the function of its client.
    ///
    /// The function gets the destination, and is called once a named app is online. Calls that start together share its result. If it
    /// fails, panics or times out as a client's does, they are retried. A call that is interrupted, or that waits for any app, keeps its headers for up
    /// to its timeout, so a server must not refuse an expired token as `permanent`.
    pub fn headers_from<F: HeaderFuture>(
        mut self,
        function: impl Fn(&Destination) -> F + Send + Sync + 'static,
    ) -> Self {
        self.hooks.headers = Some(Arc::new(move |to| function(to).into_headers().boxed()));
        self
    }

    /// Also makes a dead letter of a call whose error the function accepts, as it does for a [permanent](RequestError::is_permanent)
    /// one. It is not asked about a call that never left, or whose named app is offline. If it panics, the call is retried.
    ///
    /// To match a method's own error, convert it with [`CallError::from`](nacp::CallError).
    pub fn dead_letter_if(
        mut self,
        is_final: impl Fn(&RequestError) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.hooks.is_final = Some(Box::new(is_final));
        self
    }

    /// Opens the spool, and begins to deliver what it holds. The path is a folder, which is created if its parent exists.
    ///
    /// It waits up to 2 s for a predecessor to close the spool. An existing spool also opens on a full disk.
    ///
    /// # Errors
    ///
    /// Fails if the spool is already open, the path is something else, an option is out of range, or the disk fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the spool again.
    pub async fn open(self) -> Result<Spool, OpenError> {
        let failed = |kind| OpenError::new(&self.path, kind);
        check(&self.config).map_err(|text| failed(OpenErrorKind::InvalidOption(text)))?;
        let started = driver::start(self.app, &self.path, self.config, self.hooks);
        started.await.map(Spool::new).map_err(failed)
    }
}

fn check(config: &Config) -> Result<(), &'static str> {
    let intervals = Duration::from_millis(1)..=Duration::from_secs(3600);
    if config.max_records == 0 || config.max_bytes == 0 {
        Err("`max_records` and `max_bytes` must not be 0")
    } else if !(1..=Config::MAX_WINDOW).contains(&config.window) {
        Err("`window` must be from 1 to 4,096")
    } else if config.timeout.is_zero() {
        Err("`timeout` must not be 0")
    } else if (config.sync_interval).is_some_and(|it| !intervals.contains(&it)) {
        Err("`sync_every` must be from 1 ms to 1 hour")
    } else {
        Ok(())
    }
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}
