use std::fs::{self, File};

use tempfile::NamedTempFile;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::util::SubscriberInitExt as _;

/// What this thread logs through `tracing` or `log`.
pub(crate) struct Log {
    file: NamedTempFile,
    _guard: DefaultGuard,
}

/// Forwards `log` to `tracing`. `tracing-log` would enable features that make the tests rebuild rustls and all above it.
struct Bridge;

impl log::Log for Bridge {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        tracing::debug!("{}", record.args());
    }

    fn flush(&self) {}
}

impl Log {
    pub(crate) fn capture() -> Self {
        // Fails only if another test has set it.
        let _ = log::set_logger(&Bridge);
        log::set_max_level(log::LevelFilter::Debug);
        let file = NamedTempFile::new().unwrap();
        let writer: File = file.reopen().unwrap();
        let subscriber = tracing_subscriber::fmt().with_max_level(LevelFilter::DEBUG);
        Self {
            file,
            _guard: subscriber.with_writer(writer).finish().set_default(),
        }
    }

    pub(crate) fn text(&self) -> String {
        fs::read_to_string(&self.file).unwrap()
    }
}
