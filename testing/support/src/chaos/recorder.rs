//! The append-only log that all processes write to one pipe, which orders their events.

use std::fs::File;
use std::io::{BufRead, BufReader, PipeReader, Write};
use std::sync::{Arc, Mutex, MutexGuard};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Appends an event to the log.
pub fn write_event(event: &impl Serialize, mut pipe: impl Write) {
    // One write below PIPE_BUF is atomic. The first newline ends the test harness's own output.
    let line = format!("\n{}\n", serde_json::to_string(event).unwrap());
    pipe.write_all(line.as_bytes()).unwrap();
}

/// The events so far. Clones share them.
pub struct History<E>(Arc<Mutex<Vec<E>>>);

impl<E> Default for History<E> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<E> Clone for History<E> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<E: DeserializeOwned> History<E> {
    /// Reads events until all writers have closed the pipe, and copies them and all other output to a file.
    pub fn record(&self, pipe: PipeReader, mut file: File) {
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

    pub fn events(&self) -> MutexGuard<'_, Vec<E>> {
        self.0.lock().unwrap()
    }
}
