mod image;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use nacp_spool::{DestinationStatus, OpenErrorKind, Snapshot};

use crate::input::Input;
use image::Image;

/// A read may hold this much, and [`BYTES_PER_BYTE`] more for each byte of the files.
const BASE_BYTES: u64 = 1 << 20;
const BYTES_PER_BYTE: u64 = 8;

/// A snapshot reads or refuses any folder, in bounded memory and without changing it. From undamaged files, it reads exactly what was
/// written. The input is a list of steps that write the files.
///
/// `peak` runs a function, and returns the most bytes that it had allocated. The caller supplies it, so that the other targets link no
/// counting allocator.
pub fn spools(data: &[u8], peak: fn(&mut dyn FnMut()) -> u64) {
    let image = Image::new(&mut Input::new(data));
    let (files, folder) = (image.files(), tempfile::tempdir().unwrap());
    for (name, bytes) in &files {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    let size: u64 = files.values().map(|bytes| bytes.len() as u64).sum();
    let held = peak(&mut || check(folder.path(), &image));
    assert!(
        held <= BASE_BYTES + BYTES_PER_BYTE * size,
        "reading {size} bytes took {held} bytes of memory"
    );
    assert!(
        contents(folder.path()) == files,
        "a read changed the folder"
    );
}

fn check(path: &Path, image: &Image) {
    let mut snapshot = match Snapshot::read(path) {
        Ok(snapshot) => snapshot,
        Err(error) => {
            use OpenErrorKind::{NewerFormat, NotASpool};
            let is_refusal = matches!(error.kind(), NotASpool | NewerFormat(_));
            assert!(is_refusal && !image.has_only_its_marker(), "{error}");
            return;
        }
    };
    let status = snapshot.status().clone();
    let sum =
        |count: fn(&DestinationStatus) -> u64| status.destinations.iter().map(count).sum::<u64>();
    let records = (status.records, status.bytes);
    let dead = (status.dead_letters, status.dead_letter_bytes);
    assert_eq!(records, (sum(|it| it.records), sum(|it| it.bytes)));
    assert_eq!(
        dead,
        (sum(|it| it.dead_letters), sum(|it| it.dead_letter_bytes))
    );
    let ids = list(&mut snapshot);
    assert_eq!(list(&mut snapshot), ids, "a second listing differs");
    assert_eq!(*snapshot.status(), status);
    if let Some(written) = image.written() {
        assert_eq!((records, dead), (written.records, written.dead_letters));
        assert_eq!((status.evicted, status.damaged), written.losses);
        assert_eq!(ids, written.letter_ids);
    }
}

/// Returns the ids of the dead letters.
fn list(snapshot: &mut Snapshot) -> Vec<u128> {
    let (count, mut ids) = (snapshot.status().dead_letters, Vec::new());
    for letter in snapshot.dead_letters() {
        let id = letter.unwrap().id.to_string().replace('-', "");
        ids.push(u128::from_str_radix(&id, 16).unwrap());
        assert!(
            ids.len() as u64 <= count,
            "more letters than the status has"
        );
    }
    ids
}

fn contents(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let read = |file: fs::DirEntry| {
        let name = file.file_name().into_string().unwrap();
        (name, fs::read(file.path()).unwrap())
    };
    let entries = fs::read_dir(path).unwrap();
    entries.map(|entry| read(entry.unwrap())).collect()
}
