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

impl Log {
    pub(crate) fn capture() -> Self {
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
