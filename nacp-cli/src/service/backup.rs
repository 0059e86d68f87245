//! Periodic backups of a hub's file.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use humantime::format_rfc3339_millis;
use metrics::{Gauge, describe_gauge, gauge};
use nacp::AppId;
use nacp::store::JobStore;
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::creation_time::creation_time;
use super::store::has_data;
use crate::error::failure::Failure;
use crate::ui::output::Notes;

pub(super) const DEFAULT_INTERVAL: Duration = Duration::from_hours(1);

/// A failed backup is repeated after this time, unless the interval is shorter.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// How often the age metric is brought up to date.
const AGE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Backups {
    pub(super) store: PathBuf,
    pub(super) path: PathBuf,
    pub(super) interval: Duration,
}

impl Backups {
    /// Refuses a start that would destroy the store or its backup. Call it before the store is opened.
    pub(crate) fn check(&self, notes: Notes) -> Result<(), Failure> {
        let (store, path) = (self.store.display(), self.path.display());
        if is_same_file(&self.store, &self.path) {
            return Err(
                Failure::usage(format!("the backup {path} is the store itself"))
                    .hint("name another file, preferably on another volume"),
            );
        }
        if self.path.is_dir() {
            return Err(Failure::usage(format!("the backup {path} is a directory"))
                .hint("name a file in it"));
        }
        if has_data(&self.path) && !has_data(&self.store) {
            let message = format!(
                "{store} is missing or empty, and a new store would replace the backup {path}"
            );
            return Err(Failure::local("store", message)
                .hint("copy the backup to the store, or move it away to start without its jobs"));
        }
        if let Err(error) = check_creatable(&self.path) {
            let message = format!("cannot create the backup {path}: {}", error.kind());
            // Its volume may return with a backup, which a new store would then replace.
            if !has_data(&self.store) {
                let hint = if error.kind() == io::ErrorKind::InvalidFilename {
                    "choose another name; in TOML, a path with `\\` needs single quotes"
                } else {
                    "create or mount its folder; a new store needs it at its first start"
                };
                return Err(Failure::local("store", message).hint(hint));
            }
            notes.warning(message);
        }
        Ok(())
    }

    /// Writes a backup at once, so that frequent restarts cannot postpone it, and then at each interval.
    pub(crate) async fn run(self, store: JobStore, app: AppId) {
        describe_gauge!(
            "nacp_hub_backup_age_seconds",
            "Time since the last successful backup, or since the start if there was none."
        );
        describe_gauge!(
            "nacp_hub_backup_interval_seconds",
            "The configured time between backups."
        );
        gauge!("nacp_hub_backup_interval_seconds", "app" => app.to_string()).set(self.interval);
        let mut age = Age {
            gauge: gauge!("nacp_hub_backup_age_seconds", "app" => app.to_string()),
            since: Instant::now(),
            before: self.previous_age().unwrap_or_default(),
        };
        let mut is_first = true;
        loop {
            let started = Instant::now();
            let backup = async {
                if is_first {
                    let (backup, store) = (self.path.clone(), self.store.clone());
                    spawn_blocking(move || keep_if_older(&backup, &store)).await??;
                }
                store.backup(&self.path).await
            };
            let pause = match age.during(backup).await {
                Ok(()) => {
                    is_first = false;
                    (age.since, age.before) = (Instant::now(), Duration::ZERO);
                    tracing::info!(path = %self.path.display(), took = ?started.elapsed(), "wrote a backup");
                    self.interval.saturating_sub(started.elapsed())
                }
                Err(error) => {
                    let retry_in = self.interval.min(RETRY_INTERVAL);
                    tracing::error!(%error, ?retry_in, "the backup failed");
                    retry_in
                }
            };
            age.during(sleep(pause)).await;
        }
    }

    /// Returns the age of an earlier process's backup, so that restarts do not hide failing backups.
    fn previous_age(&self) -> Option<Duration> {
        let metadata = fs::metadata(&self.path)
            .ok()
            .filter(|file| file.len() > 0)?;
        metadata.modified().ok()?.elapsed().ok()
    }
}

/// The age of the backup, which was `before` at the instant `since`.
struct Age {
    gauge: Gauge,
    since: Instant,
    before: Duration,
}

impl Age {
    /// Keeps the metric current until `future` completes.
    async fn during<T>(&self, future: impl Future<Output = T>) -> T {
        tokio::select! {
            biased;
            never = self.publish() => match never {},
            output = future => output,
        }
    }

    async fn publish(&self) -> Infallible {
        loop {
            self.gauge
                .set(self.before.saturating_add(self.since.elapsed()));
            sleep(AGE_INTERVAL).await;
        }
    }
}

/// Checks the name and the folder without touching the file.
fn check_creatable(path: &Path) -> io::Result<()> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::InvalidFilename => Err(error),
        _ => tempfile::tempfile_in(path.with_file_name(".")).map(drop),
    }
}

/// Gives the backup a second, dated name if the store's file was created after it, and may therefore lack its jobs.
fn keep_if_older(backup: &Path, store: &Path) -> io::Result<()> {
    // This may write a marker, which must be older than the first backup.
    let created = creation_time(store)?;
    if !has_data(backup) {
        return Ok(());
    }
    let written = fs::metadata(backup)?.modified()?;
    if written >= created {
        return Ok(());
    }
    let date = format_rfc3339_millis(written.max(UNIX_EPOCH)).to_string();
    let backup = fs::canonicalize(backup)?;
    let kept = backup.with_added_extension(date.replace(['-', ':', '.'], ""));
    if kept.exists() {
        return Ok(());
    }
    // Not every file system has links.
    let copy = |_| {
        let mut copy = NamedTempFile::new_in(backup.with_file_name("."))?;
        io::copy(&mut File::open(&backup)?, &mut copy)?;
        copy.as_file().sync_all()?;
        copy.persist(&kept).map(drop).map_err(io::Error::from)
    };
    fs::hard_link(&backup, &kept)
        .or_else(copy)
        .map_err(|error| io::Error::other(format!("cannot create {}: {error}", kept.display())))?;
    tracing::warn!(path = %kept.display(), "the store is new or restored; kept the earlier backup");
    Ok(())
}

/// Neither file need exist. A backup also refuses the store under any name that this misses.
fn is_same_file(first: &Path, second: &Path) -> bool {
    let resolve = |path: &Path| {
        fs::canonicalize(path).ok().or_else(|| {
            let directory = fs::canonicalize(path.with_file_name(".")).ok()?;
            Some(directory.join(path.file_name()?))
        })
    };
    resolve(first).is_some_and(|first| Some(first) == resolve(second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_the_system_refuses_is_found_before_the_first_backup() {
        let folder = tempfile::tempdir().unwrap();
        let name = if cfg!(windows) {
            "backup\nacp.redb"
        } else {
            &"x".repeat(300)
        };
        let error = check_creatable(&folder.path().join(name)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidFilename);
    }
}
