//! Module dependency and visibility rules for this crate.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if path.is_dir() {
            sources(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// The source files with their text, tests left out, by their place below `src`.
fn files() -> BTreeMap<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut paths = Vec::new();
    sources(&root, &mut paths);
    let rust = paths
        .iter()
        .filter(|path| path.extension().is_some_and(|end| end == "rs"));
    rust.map(|path| {
        let name = path.strip_prefix(&root).unwrap().with_extension("");
        let text = fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        (name.to_str().unwrap().replace('\\', "/"), code.to_owned())
    })
    .collect()
}

/// The module that each name at the root of the crate comes from.
fn exports(lib: &str) -> BTreeMap<String, String> {
    let lines = lib.replace(['\n', '{', '}', ','], " ");
    let uses = lines.split("pub use ").skip(1);
    uses.flat_map(|text| {
        let (module, names) = text.split(';').next().unwrap().split_once("::").unwrap();
        let names = names
            .split_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>();
        names.into_iter().map(|name| (name, module.to_owned()))
    })
    .collect()
}

/// The modules that a text names after `crate::`, also in braces.
fn named(code: &str, exports: &BTreeMap<String, String>) -> BTreeSet<String> {
    let is_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let code = code
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code = code.collect::<Vec<_>>().join(" ");
    let mut found = BTreeSet::new();
    for text in code.split("crate::").skip(1) {
        let list = match text.strip_prefix('{') {
            Some(list) => list.split('}').next().unwrap(),
            None => text.split(|letter| !is_name(letter)).next().unwrap(),
        };
        for name in list
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
        {
            found.insert(
                exports
                    .get(name)
                    .cloned()
                    .unwrap_or_else(|| name.to_owned()),
            );
        }
    }
    found
}

#[test]
fn imports_form_no_circle() {
    let files = files();
    let exports = exports(&files["lib"]);
    let mut arrows: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (file, code) in files.iter().filter(|(file, _)| *file != "lib") {
        let module = file.split('/').next().unwrap().to_owned();
        let others = named(code, &exports)
            .into_iter()
            .filter(|other| *other != module && files.contains_key(other));
        arrows.entry(module.clone()).or_default().extend(others);
    }
    assert!(arrows["node"].contains("link") && exports["Node"] == "node");
    // Whatever needs nobody that is left can go; what remains goes in circles.
    while let Some(leaf) = arrows.iter().find(|(_, others)| others.is_empty()) {
        let leaf = leaf.0.clone();
        arrows.remove(&leaf);
        for others in arrows.values_mut() {
            others.remove(&leaf);
        }
    }
    assert!(arrows.is_empty(), "{arrows:#?}");
}

#[test]
fn a_types_methods_stand_in_its_file_or_below() {
    for (file, code) in files() {
        for owner in ["Node", "Link", "Peer", "Out"] {
            let home = owner.to_lowercase();
            let is_home = file == home || file.starts_with(&format!("{home}/"));
            let has_methods = code.contains(&format!("\nimpl {owner} {{"));
            assert!(file != home || has_methods, "{owner} has left {file}");
            assert!(is_home || !has_methods, "{file} has methods of {owner}");
        }
    }
}

#[test]
fn nobody_else_sees_the_fields_of_node_link_and_peer() {
    let files = files();
    for owner in ["Node", "Link", "Peer"] {
        let code = &files[&owner.to_lowercase()];
        let start = code.find(&format!("struct {owner} {{")).unwrap();
        let fields = code[start..].split("\n}").next().unwrap();
        assert!(!fields.contains("\n    pub"), "{fields}");
    }
}

#[test]
fn the_parts_of_a_link_do_not_know_the_link() {
    let names_link = |code: &str| {
        code.split(|letter: char| !letter.is_alphanumeric())
            .any(|word| word == "Link")
    };
    let files = files();
    let knowing = files.iter().filter(|(_, code)| names_link(code));
    let modules = Vec::from_iter(knowing.filter_map(|(file, _)| file.strip_prefix("link/")));
    assert_eq!(
        modules,
        [
            "delivery",
            "leaving",
            "lifecycle",
            "receive",
            "segments",
            "send",
            "serve"
        ]
    );
}
