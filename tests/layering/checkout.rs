//! Git's default settings give the same checkout on Linux, macOS and Windows.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Git for Windows refuses paths of 260 characters. This leaves 160 for the checkout's own.
const MAX_PATH: usize = 100;

/// Returns the details and the path of each tracked file. A source archive has none.
pub(crate) fn tracked(details: &str) -> Vec<(String, String)> {
    if !Path::new(ROOT).join(".git").exists() {
        assert!(std::env::var_os("CI").is_none(), "CI needs a Git checkout");
        return Vec::new();
    }
    let mut git = Command::new("git");
    // In a container, the checkout often belongs to another user.
    git.args(["-c", "safe.directory=*", "ls-files", "-z", details]);
    let output = git.current_dir(ROOT).output().expect("git is installed");
    assert!(output.status.success(), "{output:?}");
    let listing = String::from_utf8(output.stdout).unwrap();
    let files = listing
        .split_terminator('\0')
        .map(|line| line.split_once('\t').unwrap());
    files
        .map(|(details, path)| (details.to_owned(), path.to_owned()))
        .collect()
}

/// Windows reserves some characters and the names of devices, and macOS normalizes Unicode.
fn is_portable(name: &str) -> bool {
    let stem = name.split('.').next().unwrap().to_ascii_lowercase();
    let is_device = matches!(&*stem, "aux" | "con" | "nul" | "prn")
        || matches!(stem.strip_suffix(char::is_numeric), Some("com" | "lpt"));
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte);
    !is_device && !name.ends_with('.') && name.bytes().all(is_plain)
}

fn unportable<'a>(paths: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut spellings = BTreeMap::new();
    let mut differs_in_case = |path: &'a str| {
        let ends = path
            .match_indices('/')
            .map(|(at, _)| at)
            .chain([path.len()]);
        ends.map(|end| &path[..end])
            .any(|prefix| *spellings.entry(prefix.to_lowercase()).or_insert(prefix) != prefix)
    };
    let paths = paths.into_iter();
    paths
        .filter(|path| {
            path.len() > MAX_PATH || !path.split('/').all(is_portable) || differs_in_case(path)
        })
        .collect()
}

#[test]
fn reserved_long_and_colliding_paths_are_detected() {
    let long = "a".repeat(MAX_PATH + 1);
    let good = ["src/a.rs", "null", "com10", "console.js", ".ci/run"];
    let bad = [
        "a/nul",
        "Aux.tar.gz",
        "com1/a",
        "a:b",
        "a\\b",
        "a?",
        "a.",
        "a ",
        "é",
        "git~1",
        "src/A.rs",
        "Src/b.rs",
        &long,
    ];
    assert_eq!(unportable(good.into_iter().chain(bad)), bad);
}

#[test]
fn every_tracked_path_is_valid_on_windows_and_macos() {
    let files = tracked("--stage");
    assert_eq!(unportable(files.iter().map(|(_, path)| &**path)), [""; 0]);
}

#[test]
fn no_tracked_file_is_a_symbolic_link() {
    let mut links = tracked("--stage");
    links.retain(|(mode, _)| mode.starts_with("120000"));
    assert_eq!(links, []);
}

#[test]
fn no_tracked_file_gets_the_line_ends_of_the_platform() {
    let mut converted = tracked("--eol");
    converted.retain(|(ends, _)| !ends.contains("eol=lf") && !ends.contains("attr/-text"));
    assert_eq!(converted, []);
}

#[test]
fn each_package_has_a_copy_of_the_licences() {
    let root = Path::new(ROOT);
    let mut folders = Vec::from_iter(fs::read_dir(root).unwrap().map(|it| it.unwrap().path()));
    folders.retain(|folder| folder.join("CHANGELOG.md").exists());
    assert!(folders.contains(&root.join("nacp-proto")));
    for folder in folders {
        for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
            let read = |folder: &Path| fs::read(folder.join(name)).unwrap();
            assert!(read(&folder) == read(root), "{name} differs in {folder:?}");
        }
    }
}
