//! The keys that a command has submitted, by which `--wait` judges its jobs. A batch's counts include those of other commands.

use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};

use serde::Deserialize;
use serde_json::json;
use tempfile::SpooledTempFile;

use crate::client::jobs::history::History;
use crate::error::exit::Exit;
use crate::error::failure::Failure;

/// More keys than this are kept in a temporary file.
const MEMORY_BYTES: usize = 64 << 20;

/// The protocol's limit on the keys of one `NApp.locate`.
const MAX_LOCATED: usize = 256;

/// One key on each line, as JSON.
pub(super) struct Roster(BufWriter<SpooledTempFile>);

/// Asks the hub what has become of each key.
pub(super) struct Review {
    unread: BufReader<SpooledTempFile>,
    /// The keys that have been read, and have no outcome yet.
    open: Vec<String>,
    pub(super) unsuccessful: u64,
    pub(super) missing: u64,
    /// The successes that have lost their results.
    pub(super) evicted: u64,
}

#[derive(Deserialize)]
struct Located {
    jobs: Vec<Holding>,
    #[serde(default)]
    evicted: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Holding {
    Unknown,
    Active,
    Succeeded,
    Ended,
}

fn unusable(error: impl Into<io::Error>) -> Failure {
    let message = format!("cannot keep the keys in a temporary file: {}", error.into());
    Failure::local("submit", message)
}

impl Roster {
    pub(super) fn new() -> Self {
        Self(BufWriter::new(SpooledTempFile::new(MEMORY_BYTES)))
    }

    pub(super) fn push(&mut self, key: &str) -> Result<(), Failure> {
        writeln!(self.0, "{}", json!(key)).map_err(unusable)
    }

    pub(super) fn review(self) -> Result<Review, Failure> {
        let mut file = self.0.into_inner().map_err(unusable)?;
        file.rewind().map_err(unusable)?;
        Ok(Review {
            unread: BufReader::new(file),
            open: Vec::new(),
            unsuccessful: 0,
            missing: 0,
            evicted: 0,
        })
    }
}

impl Review {
    /// Counts outcomes until it meets an unfinished job, and returns whether it has reached the end.
    pub(super) async fn advance(
        &mut self,
        history: &History<'_>,
        name: &str,
    ) -> Result<bool, Failure> {
        loop {
            for line in (&mut self.unread)
                .lines()
                .take(MAX_LOCATED - self.open.len())
            {
                let key = serde_json::from_str(&line.map_err(unusable)?);
                self.open.push(key.map_err(unusable)?);
            }
            if self.open.is_empty() {
                return Ok(true);
            }
            // Unlike a list, this also shows the jobs that another app has created.
            let (node, argument) = (
                &history.session.node,
                json!({"name": name, "keys": self.open}),
            );
            let locate = async || node.request(&history.app, "NApp.locate", &argument).await;
            let Located { jobs, evicted } = history.persist(locate).await?;
            self.evicted = self.evicted.saturating_add(evicted);
            if jobs.len() != self.open.len() {
                let message = "the hub's response does not match the keys";
                return Err(Failure::new(
                    Exit::Violation,
                    "submit",
                    "malformed",
                    message,
                ));
            }
            for (key, holding) in std::mem::take(&mut self.open).into_iter().zip(jobs) {
                match holding {
                    Holding::Unknown => self.missing += 1,
                    Holding::Active => self.open.push(key),
                    Holding::Succeeded => {}
                    Holding::Ended => self.unsuccessful += 1,
                }
            }
            if !self.open.is_empty() {
                return Ok(false);
            }
        }
    }
}
