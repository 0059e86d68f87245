//! Checks that the programs in the guide are copies of their source files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The start of a link to a program. The code block after it holds the source.
const LINK: &str = "](../../examples/guide/";

/// Returns a directory's files with this extension.
fn files(folder: &Path, end: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|its| its == end))
        .collect()
}

/// Returns the page with up-to-date programs, and adds their paths to `shown`.
fn renewed(page: &str, programs: &Path, shown: &mut BTreeSet<PathBuf>) -> String {
    let mut text = String::new();
    let mut rest = page;
    while let Some((before, behind)) = rest.split_once(LINK) {
        let (name, behind) = behind.split_once(")\n\n```").expect("a fence comes next");
        let (old, behind) = behind.split_once("\n```\n").expect("the fence ends");
        let language = old.lines().next().unwrap();
        let file = programs.join(name);
        let program = fs::read_to_string(&file).unwrap();
        text += &format!("{before}{LINK}{name})\n\n```{language}\n{program}```\n");
        shown.insert(file);
        rest = behind;
    }
    text + rest
}

#[test]
fn every_program_is_on_a_page_as_it_is() {
    let programs = Path::new(env!("CARGO_MANIFEST_DIR"));
    let is_to_renew = env::var_os("NACP_RENEW").is_some();
    let mut shown = BTreeSet::new();
    for page in files(&programs.join("../../docs/guide"), "md") {
        let old = fs::read_to_string(&page).unwrap();
        let new = renewed(&old, programs, &mut shown);
        if is_to_renew {
            fs::write(&page, new).unwrap();
        } else {
            assert!(
                old == new,
                "{} shows an outdated program; `NACP_RENEW=1 cargo test -p nacp-guide --test pages programs` renews it",
                page.display()
            );
        }
    }
    for program in files(&programs.join("src/bin"), "rs") {
        assert!(shown.contains(&program), "no page shows {program:?}");
    }
}
