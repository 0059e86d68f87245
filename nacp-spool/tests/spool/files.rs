//! The folder: who may open it, what else may be at its path, and the stored format.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use nacp_spool::{OpenErrorKind, Snapshot, Spool, StorageError};

use crate::site::{Site, depth, drain};

fn names(folder: &Path) -> BTreeSet<String> {
    let files = fs::read_dir(folder).unwrap();
    files
        .map(|file| file.unwrap().file_name().into_string().unwrap())
        .collect()
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    // Windows does not let a locked file be read.
    for name in names(from).into_iter().filter(|name| name != "lock") {
        fs::copy(from.join(&name), to.join(&name)).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_open_is_refused_until_the_first_is_closed() {
    let site = Site::new().await;
    let first = site.open().await;
    site.report(&first, [1]).await;
    let error = site.builder().open().await.unwrap_err();
    assert_matches!(error.kind(), OpenErrorKind::Locked);
    assert_eq!(error.path(), site.path);
    assert_eq!(Snapshot::read(&site.path).unwrap().status().records, 1);
    first.close().await.unwrap();
    assert_eq!(site.open().await.status().records, 1);
}

#[tokio::test(start_paused = true)]
async fn a_file_a_foreign_folder_and_a_newer_format_are_refused_and_left_alone() {
    let site = Site::new().await;
    let refusal = async || site.builder().open().await.unwrap_err();
    fs::write(&site.path, "text").unwrap();
    assert_matches!(refusal().await.kind(), OpenErrorKind::NotASpool);
    assert_eq!(fs::read(&site.path).unwrap(), b"text");
    fs::remove_file(&site.path).unwrap();

    fs::create_dir(&site.path).unwrap();
    fs::write(site.path.join("notes.txt"), "").unwrap();
    assert_matches!(refusal().await.kind(), OpenErrorKind::NotASpool);
    fs::write(site.path.join("nacp-spool-3"), "").unwrap();
    assert_matches!(refusal().await.kind(), OpenErrorKind::NewerFormat(3));
    assert_eq!(
        Vec::from_iter(names(&site.path)),
        ["nacp-spool-3", "notes.txt"]
    );

    let orphan = Spool::open(&site.app, site.path.join("a/b"))
        .await
        .unwrap_err();
    assert_matches!(orphan.kind(), OpenErrorKind::Storage(StorageError::Io(_)));
}

#[tokio::test(start_paused = true)]
async fn stray_files_in_a_spool_are_ignored_and_kept() {
    let site = Site::new().await;
    fs::create_dir_all(site.path.join("lost+found")).unwrap();
    site.report(&site.open().await, [1]).await;
    let segment = names(&site.path).pop_first().unwrap();
    fs::copy(
        site.path.join(&segment),
        site.path.join(format!("{segment}.bak")),
    )
    .unwrap();
    let (spool, _server) = (site.open().await, site.serve().await);
    drain(&spool).await;
    spool.close().await.unwrap();
    assert_eq!(site.table.readings(), [1]);
    let expected = [
        &format!("{segment}.bak"),
        "lock",
        "lost+found",
        "nacp-spool-2",
        "reserve",
    ];
    assert_eq!(Vec::from_iter(names(&site.path)), expected);
}

#[tokio::test(start_paused = true)]
async fn options_out_of_range_are_refused_before_anything_is_created() {
    let site = Site::new().await;
    for builder in [
        site.builder().window(0),
        site.builder().window(4097),
        site.builder().max_records(0),
        site.builder().max_bytes(0),
        site.builder().timeout(Duration::ZERO),
        site.builder().sync_every(Duration::MAX),
    ] {
        assert_matches!(
            builder.open().await.unwrap_err().kind(),
            OpenErrorKind::InvalidOption(_)
        );
    }
    assert!(!site.path.exists());
    let huge = site
        .builder()
        .timeout(Duration::MAX)
        .max_bytes(u64::MAX)
        .max_records(u64::MAX);
    let (spool, _server) = (huge.open().await.unwrap(), site.serve().await);
    site.report(&spool, 0..9).await;
    drain(&spool).await;
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_stray_link_that_leads_nowhere_is_ignored() {
    let site = Site::new().await;
    site.report(&site.open().await, [1]).await;
    std::os::unix::fs::symlink("loop", site.path.join("loop")).unwrap();
    assert_eq!(site.open().await.status().records, 1);
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn the_folder_and_its_files_are_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let site = Site::new().await;
    let spool = site.open().await;
    site.report(&spool, [1]).await;
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let modes = names(&site.path)
        .into_iter()
        .map(|name| mode(&site.path.join(name)));
    assert_eq!(
        (mode(&site.path), Vec::from_iter(modes)),
        (0o700, vec![0o600; 4])
    );
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn no_send_is_confirmed_into_a_deleted_folder() {
    let site = Site::new().await;
    let spool = site.open().await;
    site.report(&spool, [1]).await;
    fs::remove_dir_all(&site.path).unwrap();
    for _ in 0..3 {
        let sent = spool.send(site.control.report(2)).await;
        assert_matches!(
            sent,
            Err(nacp_spool::SendError::Storage(StorageError::Io(_)))
        );
    }
    assert_eq!(site.reasons()[0], ("storage".to_owned(), 1));
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_folder_that_is_briefly_absent_loses_nothing() {
    let site = Site::new().await;
    let spool = site.builder().max_bytes(1 << 20).open().await.unwrap();
    let padded = |reading| site.control.report(reading).header("pad", "x".repeat(8000));
    for reading in 0..100 {
        spool.send(padded(reading)).await.unwrap();
    }
    // Other destinations push those files out of the cache of descriptors.
    for other in 0..20 {
        spool
            .send(site.app.request::<()>(format!("other-{other}"), "note", &0))
            .await
            .unwrap();
    }
    let elsewhere = site.path.with_extension("moved");
    fs::rename(&site.path, &elsewhere).unwrap();
    let _server = site.serve().await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    fs::rename(&elsewhere, &site.path).unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(
        (site.table.readings(), spool.status().damaged),
        (Vec::from_iter(0..100), 0)
    );
}

#[tokio::test(start_paused = true)]
async fn clones_of_one_image_do_not_repeat_ids() {
    let (original, clone) = (Site::new().await, Site::new().await);
    let spool = original.open().await;
    let mut ids = original.report(&spool, 0..10).await;
    copy(&original.path, &clone.path);
    ids.extend(original.report(&spool, 10..20).await);
    ids.extend(clone.report(&clone.open().await, 10..20).await);
    assert_eq!(BTreeSet::from_iter(ids).len(), 30);
}

/// The files of a killed agent. One reading was evicted, three delivered, and 4 refused for good. 5 and 6 follow the saved end.
#[tokio::test(start_paused = true)]
async fn format_1_opens_whole() {
    let site = Site::new().await;
    copy(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/format-1"),
        &site.path,
    );
    let spool = site.open().await;
    assert_eq!(
        (depth(&spool.status()), spool.status().evicted),
        ((2, 1), 1)
    );
    // A reader of format 1 refuses the folder from now on.
    let markers = ["nacp-spool-1", "nacp-spool-2"].map(|it| site.path.join(it).exists());
    assert_eq!(markers, [false, true]);
    let letter = spool.dead_letters().next().await.unwrap().unwrap();
    assert_eq!(letter.error, "failed: no");
    spool.retry([letter]).await.unwrap();
    let _server = site.serve().await;
    drain(&spool).await;
    assert_eq!(site.table.readings(), [5, 6, 4]);
    assert_eq!(site.table.headers()[1]["site"], "north");
    assert_eq!(
        site.table.ids()[0].to_string(),
        "bebccf5a-4e22-40a6-b29c-d09b7e817616"
    );
    assert_eq!(site.warnings(), []);
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn a_deleted_lock_file_admits_no_second_writer() {
    let site = Site::new().await;
    let _first = site.open().await;
    fs::remove_file(site.path.join("lock")).unwrap();
    let error = site.builder().open().await.unwrap_err();
    assert_matches!(error.kind(), OpenErrorKind::Locked);
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn no_send_is_confirmed_into_a_file_that_has_lost_its_name() {
    let changes: [fn(&Path, &Path); 3] = [
        |path, _| fs::remove_file(path).unwrap(),
        |path, other| fs::rename(path, other).unwrap(),
        // As a restore does.
        |path, other| {
            fs::copy(path, other).unwrap();
            fs::rename(other, path).unwrap();
        },
    ];
    for (change, has_interval) in changes.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let site = Site::new().await;
        let spool = match has_interval {
            true => site.builder().sync_every(Duration::from_secs(60)),
            false => site.builder(),
        };
        let spool = spool.open().await.unwrap();
        site.report(&spool, [1]).await;
        let segment = site.path.join(names(&site.path).pop_first().unwrap());
        change(&segment, &site.path.with_extension("backup"));
        let error = spool.send(site.control.report(2)).await.unwrap_err();
        assert!(
            error
                .to_string()
                .ends_with("has been deleted, renamed or replaced"),
            "{error}"
        );
        site.report(&spool, [3]).await;
        spool.close().await.unwrap();
        let (spool, _server) = (site.open().await, site.serve().await);
        drain(&spool).await;
        let (readings, lost) = (site.table.readings(), spool.status().damaged);
        assert!(
            (readings.as_slice(), lost) == (&[3], 1) || (readings.as_slice(), lost) == (&[1, 3], 0),
            "{readings:?}, {lost}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_and_the_next_open_count_a_deleted_segment() {
    let site = Site::new().await;
    let spool = site.open().await;
    site.report(&spool, 0..5).await;
    spool.close().await.unwrap();
    fs::remove_file(site.path.join(names(&site.path).pop_first().unwrap())).unwrap();
    assert_eq!(Snapshot::read(&site.path).unwrap().status().damaged, 5);
    let spool = site.open().await;
    spool.close().await.unwrap();
    assert_eq!(
        (spool.status().damaged, site.reasons()),
        (5, vec![("damaged".to_owned(), 5)])
    );
}
