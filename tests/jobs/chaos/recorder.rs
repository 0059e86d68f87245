//! The append-only log that all processes write to one pipe, which orders their events.

use std::fs::File;
use std::io::{BufRead, BufReader, PipeReader, Write};
use std::sync::{Arc, Mutex, MutexGuard};

use super::history::Event;

impl Event {
    pub(super) fn write(&self, mut pipe: impl Write) {
        // One write below PIPE_BUF is atomic. The first newline ends the test harness's own output.
        let line = format!("\n{}\n", serde_json::to_string(self).unwrap());
        pipe.write_all(line.as_bytes()).unwrap();
    }
}

#[derive(Clone, Default)]
pub(super) struct History(Arc<Mutex<Vec<Event>>>);

impl History {
    /// Reads events until all writers have closed the pipe, and copies them and all other output to a file.
    pub(super) fn record(&self, pipe: PipeReader, mut file: File) {
        let start = tokio::time::Instant::now();
        let mut panics = Vec::new();
        for line in BufReader::new(pipe)
            .lines()
            .map(Result::unwrap)
            .filter(|line| !line.is_empty())
        {
            writeln!(file, "{:.3} {line}", start.elapsed().as_secs_f64()).unwrap();
            if line.starts_with('{') {
                self.events().push(serde_json::from_str(&line).unwrap());
            } else if line.contains("panicked") {
                panics.push(line);
            }
        }
        assert!(panics.is_empty(), "{panics:#?}");
    }

    pub(super) fn events(&self) -> MutexGuard<'_, Vec<Event>> {
        self.0.lock().unwrap()
    }
}
