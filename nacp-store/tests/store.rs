//! `JobStore` on real files, and the conformance suite itself.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Barrier;

use async_trait::async_trait;
#[cfg(unix)]
use nacp_store::HubStorage;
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

fn filled() -> Entries {
    vec![(b"key".to_vec(), b"pay 100".to_vec())]
}

async fn stored(path: &Path) -> Entries {
    JobStore::open(path).unwrap().load().await.unwrap()
}

fn names(directory: &TempDir) -> Vec<String> {
    let names = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = names
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

/// Opens a file with these contents, which must be refused by name and left unchanged.
fn refusal(path: &Path, contents: &[u8]) -> OpenErrorKind {
    fs::write(path, contents).unwrap();
    let error = JobStore::open(path).unwrap_err();
    assert!(
        error.to_string().contains(path.to_str().unwrap()),
        "{error}"
    );
    assert_eq!(JobStore::verify(path).unwrap_err().kind, error.kind);
    assert_eq!(JobStore::inspect(path).unwrap_err().kind, error.kind);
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
async fn the_conformance_suite_finds_an_unnoticed_rewind() {
    let (_directory, path) = scratch();
    let store = JobStore::open(path).unwrap();
    let undo = async || store.write(vec![(b"c".to_vec(), None)]).await.unwrap();
    let checked = conformance::check_rewind(async || Ok(store.clone()), async || {}, undo).await;
    assert_eq!(checked.unwrap_err().rule, "`get` is fenced after a rewind");
}

#[tokio::test]
async fn a_truncated_file_is_damaged() {
    let (_directory, path) = scratch();
    for whole in new_and_migrated().await {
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
}

#[tokio::test]
async fn a_changed_value_is_damage() {
    let (_directory, path) = scratch();
    for mut bytes in new_and_migrated().await {
        let at = bytes
            .windows(7)
            .position(|bytes| bytes == b"pay 100")
            .unwrap();
        bytes[at + 4] = b'9';
        assert_eq!(refusal(&path, &bytes), OpenErrorKind::Damaged);
    }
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
async fn a_store_and_a_program_with_plain_redb_exclude_each_other_in_both_orders() {
    let (_directory, path) = scratch();
    fill(&path).await;
    let is_locked = || JobStore::open(&path).unwrap_err().kind == OpenErrorKind::Locked;
    let database = redb::Database::open(&path).unwrap();
    assert!(is_locked());
    drop(database);
    let database = redb::ReadOnlyDatabase::open(&path).unwrap();
    assert!(is_locked());
    drop(database);
    let store = JobStore::open(&path).unwrap();
    assert_matches!(
        redb2::Database::open(&path),
        Err(redb2::DatabaseError::DatabaseAlreadyOpen)
    );
    // On Windows, redb 5 waits for a file that is locked as a whole.
    if !cfg!(windows) {
        assert_matches!(
            redb::Database::open(&path),
            Err(redb::DatabaseError::DatabaseAlreadyOpen)
        );
        let mut sharing = redb::Builder::new();
        sharing.set_concurrency_mode(redb::ConcurrencyMode::MultiWriter);
        assert!(sharing.open(&path).is_err());
    }
    assert_eq!(store.load().await.unwrap(), filled());

    let (_directory, path) = scratch();
    let _database = redb2::Database::create(&path).unwrap();
    assert_eq!(
        JobStore::open(&path).unwrap_err().kind,
        OpenErrorKind::Locked
    );
}

#[derive(Clone, Copy)]
enum Writer {
    Format2,
    Redb2,
    Redb5,
}

/// Returns another program's redb file, whose tables have bytes as keys, or strings if `is_typed`.
fn foreign(tables: &[&str], is_typed: bool, writer: Writer) -> Vec<u8> {
    let (_directory, path) = scratch();
    macro_rules! create_tables {
        ($redb:ident, $builder:expr) => {{
            let database = $builder.create(&path).unwrap();
            let transaction = database.begin_write().unwrap();
            for name in tables {
                if is_typed {
                    let table = $redb::TableDefinition::<&str, &[u8]>::new(name);
                    transaction.open_table(table).unwrap();
                } else {
                    let table = $redb::TableDefinition::<&[u8], &[u8]>::new(name);
                    transaction.open_table(table).unwrap();
                }
            }
            transaction.commit().unwrap();
        }};
    }
    match writer {
        Writer::Format2 => create_tables!(redb2, redb2::Builder::new()),
        Writer::Redb2 => create_tables!(
            redb2,
            redb2::Builder::new().create_with_file_format_v3(true)
        ),
        Writer::Redb5 => create_tables!(redb, redb::Builder::new()),
    }
    fs::read(path).unwrap()
}

/// Returns the bytes of a new store and of one that redb 2 has created. Both hold [`filled`].
async fn new_and_migrated() -> [Vec<u8>; 2] {
    let ((_directory, new), (_other, migrated)) = (scratch(), scratch());
    fs::write(&migrated, foreign(&["jobs"], false, Writer::Redb2)).unwrap();
    [fill(&new).await, fill(&migrated).await]
}

#[test]
fn another_programs_redb_file_is_never_written_to() {
    let (_directory, path) = scratch();
    for (tables, is_typed) in [
        (&[][..], false),
        (&["users"], false),
        (&["jobs", "users"], false),
        (&["jobs"], true),
    ] {
        for writer in [Writer::Format2, Writer::Redb2, Writer::Redb5] {
            let bytes = foreign(tables, is_typed, writer);
            assert_eq!(refusal(&path, &bytes), OpenErrorKind::NotAStore);
        }
    }
}

#[tokio::test]
async fn verifying_changes_nothing() {
    let (directory, path) = scratch();
    let missing = JobStore::verify(&path).unwrap_err().kind;
    assert_eq!(missing, OpenErrorKind::Io(std::io::ErrorKind::NotFound));
    assert_eq!(names(&directory), [""; 0]);
    for bytes in [
        fill(&path).await,
        foreign(&["jobs"], false, Writer::Format2),
        vec![],
    ] {
        fs::write(&path, &bytes).unwrap();
        JobStore::verify(&path).unwrap();
        assert!(fs::read(&path).unwrap() == bytes);
    }
}

/// Inspects a file with these contents, which must refuse a write and stay unchanged.
async fn inspected(contents: &[u8]) -> Entries {
    let (_directory, path) = scratch();
    fs::write(&path, contents).unwrap();
    let store = JobStore::inspect(&path).unwrap();
    let error = store
        .write(vec![(b"key".to_vec(), None)])
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "the store was opened only for inspection"
    );
    assert_eq!(
        JobStore::open(&path).unwrap_err().kind,
        OpenErrorKind::Locked
    );
    let entries = store.load().await.unwrap();
    drop(store);
    assert!(fs::read(&path).unwrap() == contents);
    entries
}

#[tokio::test]
async fn inspecting_reads_a_file_without_changing_upgrading_or_initializing_it() {
    let (_directory, path) = scratch();
    assert_eq!(inspected(&fill(&path).await).await, filled());
    for bytes in [foreign(&["jobs"], false, Writer::Format2), vec![]] {
        assert_eq!(inspected(&bytes).await, Entries::new());
    }
}

#[tokio::test]
#[cfg_attr(windows, ignore = "reads a locked file")]
async fn inspecting_reads_an_unclosed_file_without_repairing_it() {
    let (_directory, path) = scratch();
    let store = JobStore::open(&path).unwrap();
    let changes = vec![(b"key".to_vec(), Some(b"pay 100".to_vec()))];
    store.write(changes).await.unwrap();
    assert_eq!(inspected(&fs::read(&path).unwrap()).await, filled());
}

#[tokio::test]
async fn an_empty_file_becomes_a_store_in_place() {
    let (directory, path) = scratch();
    let link = directory.path().join("link");
    fs::write(&path, []).unwrap();
    fs::hard_link(&path, &link).unwrap();
    fill(&path).await;
    assert_eq!(stored(&link).await, filled());
}

#[tokio::test]
async fn opening_gives_back_the_space_of_a_burst() {
    // The smaller burst is below the threshold for compaction.
    for (count, is_compacted) in [(5, false), (24, true)] {
        let (_directory, path) = scratch();
        let store = JobStore::open(&path).unwrap();
        let burst =
            |value: Option<Vec<u8>>| (0..count).map(|key| (vec![key], value.clone())).collect();
        let last = vec![(vec![99], vec![1; 1_000_000])];
        store.write(burst(Some(vec![1; 1_000_000]))).await.unwrap();
        store
            .write(vec![(vec![99], Some(last[0].1.clone()))])
            .await
            .unwrap();
        store.write(burst(None)).await.unwrap();
        drop(store);
        let before = fs::metadata(&path).unwrap().len();
        let store = JobStore::open(&path).unwrap();
        assert!(store.load().await.unwrap() == last);
        let after = fs::metadata(&path).unwrap();
        assert!(
            !is_compacted || after.len() < before / 2,
            "{before} to {}",
            after.len()
        );
        #[cfg(target_os = "linux")]
        assert!(
            std::os::unix::fs::MetadataExt::blocks(&after) * 512 < 4 << 20,
            "{count}: {after:?}"
        );
    }
}

#[tokio::test]
async fn a_backup_replaces_the_last_one_and_what_a_killed_process_left() {
    let (directory, path) = scratch();
    let [backup, partial] = ["backup", "backup.partial"].map(|name| directory.path().join(name));
    let old = fill(&backup).await;
    let store = JobStore::open(&path).unwrap();
    let entries: Entries = (0..10).map(|key| (vec![key], vec![key; 1 << 20])).collect();
    let changes = entries
        .iter()
        .cloned()
        .map(|(key, value)| (key, Some(value)));
    store.write(changes.collect()).await.unwrap();
    for previous in [&old[..], &old[..5000], &[]] {
        fs::write(&backup, previous).unwrap();
        fs::write(&partial, &old).unwrap();
        store.backup(&backup).await.unwrap();
        assert_eq!(names(&directory), ["backup", "jobs.redb"]);
        #[cfg(unix)]
        assert_eq!(mode(&backup), 0o600);
        assert!(stored(&backup).await == entries);
    }
}

#[tokio::test]
async fn a_backup_replaces_neither_an_open_store_nor_another_programs_file() {
    let (directory, path) = scratch();
    fill(&path).await;
    let store = JobStore::open(&path).unwrap();
    let file = |name| directory.path().join(name);
    fs::hard_link(&path, file("link")).unwrap();
    fs::hard_link(&path, file("x.partial")).unwrap();
    fs::write(file("notes"), "notes").unwrap();
    fs::write(file("users"), foreign(&["users"], false, Writer::Redb5)).unwrap();
    for (name, cause) in [
        ("jobs.redb", "is open as a store"),
        ("link", "is open as a store"),
        ("x", "x.partial is open as a store"),
        ("notes", "not a job store"),
        ("users", "not a job store"),
    ] {
        let before = fs::read(file(name)).ok();
        let error = store.backup(file(name)).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{name}: {error}");
        assert!(fs::read(file(name)).ok() == before);
    }
    assert_eq!(
        names(&directory),
        ["jobs.redb", "link", "notes", "users", "x.partial"]
    );
}

#[cfg(unix)]
#[tokio::test]
async fn a_store_that_is_overwritten_fails_and_harms_neither_the_file_nor_its_backup() {
    let (directory, path) = scratch();
    let backup = directory.path().join("backup");
    let bytes = fill(&backup).await;
    for is_idle in [false, true] {
        let store = JobStore::open(&path).unwrap();
        fs::write(&path, &bytes).unwrap();
        if !is_idle {
            let write = store.write(vec![(vec![1], Some(vec![2]))]).await;
            for result in [write, store.check().await, store.backup(&backup).await] {
                assert!(result.unwrap_err().to_string().contains("overwritten"));
            }
        }
        drop(store);
        assert!(fs::read(&path).unwrap() == bytes && fs::read(&backup).unwrap() == bytes);
        assert_eq!(names(&directory), ["backup", "jobs.redb"]);
    }
}

#[cfg(unix)]
#[tokio::test]
async fn a_store_that_is_deleted_or_replaced_fails_its_check_and_can_be_backed_up() {
    let (directory, path) = scratch();
    fill(&path).await;
    let store = JobStore::open(&path).unwrap();
    store.check().await.unwrap();
    let is_reported = async || {
        store
            .check()
            .await
            .unwrap_err()
            .to_string()
            .contains("deleted or replaced")
    };
    fs::rename(&path, directory.path().join("moved")).unwrap();
    assert!(is_reported().await);
    fs::write(&path, []).unwrap();
    assert!(is_reported().await);
    store.write(vec![(vec![1], None)]).await.unwrap_err();
    store.backup(&path).await.unwrap();
    assert_eq!(stored(&path).await, filled());
}

#[cfg(unix)]
#[tokio::test]
async fn a_backup_follows_a_symlink() {
    let (directory, path) = scratch();
    fill(&path).await;
    let link = directory.path().join("link");
    std::os::unix::fs::symlink("backup", &link).unwrap();
    JobStore::open(&path).unwrap().backup(&link).await.unwrap();
    assert_eq!(stored(&directory.path().join("backup")).await, filled());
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

#[test]
fn a_store_and_its_backup_work_outside_tokio() {
    let ((_folder, path), (_other, copy)) = (scratch(), scratch());
    nacp_test_support::deadline::block_on(async {
        fill(&path).await;
        JobStore::open(&path).unwrap().backup(&copy).await.unwrap();
        assert_eq!(
            JobStore::open(&copy).unwrap().load().await.unwrap(),
            filled()
        );
    });
}
