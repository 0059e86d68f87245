//! `JobStore` on real files, and the conformance suite itself.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Barrier;

use async_trait::async_trait;
use nacp_store::{Change, Entries, JobStorage, JobStore, OpenErrorKind, StorageError, conformance};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tempfile::TempDir;

fn scratch() -> (TempDir, PathBuf) {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("jobs.redb");
    (directory, path)
}

async fn fill(path: &Path) -> Vec<u8> {
    let changes = vec![(b"key".to_vec(), Some(b"pay 100".to_vec()))];
    JobStore::open(path).unwrap().write(changes).await.unwrap();
    fs::read(path).unwrap()
}

/// Opens a file with these contents, which must be refused by name and left unchanged.
fn refusal(path: &Path, contents: &[u8]) -> OpenErrorKind {
    fs::write(path, contents).unwrap();
    let error = JobStore::open(path).unwrap_err();
    assert!(
        error.to_string().contains(path.to_str().unwrap()),
        "{error}"
    );
    assert!(fs::read(path).unwrap() == contents);
    error.kind
}

#[tokio::test]
async fn the_file_store_conforms() {
    let (_directory, path) = scratch();
    conformance::check(async || Ok(JobStore::open(&path)?))
        .await
        .unwrap();
}

#[tokio::test]
async fn the_file_store_serves_point_reads_and_scans() {
    let (_directory, path) = scratch();
    conformance::check_reads(&JobStore::open(path).unwrap())
        .await
        .unwrap();
}

type Bug = fn(&mut Vec<Change>);

struct Buggy(JobStore, Bug);

#[async_trait]
impl JobStorage for Buggy {
    async fn load(&self) -> Result<Entries, StorageError> {
        self.0.load().await
    }

    async fn write(&self, mut changes: Vec<Change>) -> Result<(), StorageError> {
        self.1(&mut changes);
        self.0.write(changes).await
    }
}

#[tokio::test]
async fn the_conformance_suite_names_the_broken_rule() {
    let bugs: [(Bug, _); 3] = [
        (|batch| batch.reverse(), "changes apply in order"),
        (
            |batch| batch.retain(|change| change.1.is_some()),
            "a deletion removes the key",
        ),
        (|batch| batch.truncate(999), "a batch can write 2000 keys"),
    ];
    for (bug, rule) in bugs {
        let (_directory, path) = scratch();
        let checked = conformance::check(async || Ok(Buggy(JobStore::open(&path)?, bug))).await;
        assert_eq!(checked.unwrap_err().rule, rule);
    }
}

#[tokio::test]
async fn a_truncated_file_is_damaged() {
    let (_directory, path) = scratch();
    let whole = fill(&path).await;
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let random = (0..40).map(|_| 1 + rng.next_u32() as usize % (whole.len() - 1));
    for len in random.chain([1, 9, 319, 320, 4096, whole.len() - 4096, whole.len() - 1]) {
        assert_eq!(
            refusal(&path, &whole[..len]),
            OpenErrorKind::Damaged,
            "{len}"
        );
    }
}

#[tokio::test]
async fn a_changed_value_is_damage() {
    let (_directory, path) = scratch();
    let mut bytes = fill(&path).await;
    let at = bytes
        .windows(7)
        .position(|bytes| bytes == b"pay 100")
        .unwrap();
    bytes[at + 4] = b'9';
    assert_eq!(refusal(&path, &bytes), OpenErrorKind::Damaged);
}

#[tokio::test]
async fn newer_formats_and_other_files_are_refused() {
    let (_directory, path) = scratch();
    let mut bytes = fill(&path).await;
    (bytes[64], bytes[192]) = (4, 4);
    assert_eq!(refusal(&path, &bytes), OpenErrorKind::UnsupportedFormat);
    assert_eq!(refusal(&path, b"notes\n"), OpenErrorKind::NotAStore);
}

#[tokio::test]
async fn an_interrupted_creation_starts_again() {
    let (directory, path) = scratch();
    fs::write(&path, []).unwrap();
    fs::write(directory.path().join("jobs.redb.new"), [0; 4096]).unwrap();
    assert_eq!(JobStore::open(&path).unwrap().load().await.unwrap(), []);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
}

#[test]
fn exactly_one_concurrent_creator_gets_the_store() {
    let (_directory, path) = scratch();
    let start = Barrier::new(8);
    let open = || {
        start.wait();
        JobStore::open(&path)
    };
    let results = std::thread::scope(|scope| {
        [(); 8]
            .map(|()| scope.spawn(open))
            .map(|thread| thread.join().unwrap())
    });
    let errors = results
        .iter()
        .filter_map(|result| Some(result.as_ref().err()?.kind));
    assert_eq!(errors.collect::<Vec<_>>(), [OpenErrorKind::Locked; 7]);
}

#[cfg(unix)]
fn mode(path: &Path) -> u32 {
    std::os::unix::fs::MetadataExt::mode(&fs::metadata(path).unwrap()) & 0o777
}

#[cfg(unix)]
#[tokio::test]
async fn a_dangling_symlink_is_followed_to_a_private_file() {
    let (directory, path) = scratch();
    let link = directory.path().join("link");
    std::os::unix::fs::symlink("jobs.redb", &link).unwrap();
    fill(&link).await;
    assert!(link.is_symlink());
    assert_eq!(mode(&path), 0o600);
    let entries = JobStore::open(&path).unwrap().load().await.unwrap();
    assert_eq!(entries, [(b"key".to_vec(), b"pay 100".to_vec())]);
}
