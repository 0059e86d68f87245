//! Finds the repository's Markdown pages.

use std::fs;
use std::path::{Path, PathBuf};

pub fn root() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).unwrap()
}

/// Returns the path and text of each page, except in hidden directories, build output and installed packages.
pub fn pages() -> Vec<(PathBuf, String)> {
    let mut pages = Vec::new();
    let mut directories = vec![root().to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || name == "target" || name == "node_modules" {
                continue;
            }
            if entry.file_type().unwrap().is_dir() {
                directories.push(entry.path());
            } else if name.ends_with(".md") {
                pages.push((entry.path(), fs::read_to_string(entry.path()).unwrap()));
            }
        }
    }
    assert!(pages.len() > 30, "found only {} pages", pages.len());
    pages
}
