//! Releases up to 0.2.3 had every item at the facade's root. Only the code that keeps those paths working may use them.

use std::collections::BTreeSet;
use std::fs;

use crate::checkout::tracked;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

const COMPATIBILITY: [&str; 5] = [
    "docs/upgrading/",
    "src/compat.rs",
    "tests/compat/",
    "tests/facade/compat",
    "tests/layering/root_paths.rs",
];

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns the words of the hidden re-exports, except the names of their modules.
fn hidden_names(lib: &str) -> BTreeSet<&str> {
    let items = lib
        .split(';')
        .filter(|item| item.contains("#[doc(hidden)]"));
    let paths = items.filter_map(|item| Some(item.split_once("pub use")?.1));
    let words = paths.flat_map(|paths| paths.split_terminator(|it| !is_word(it) && it != ':'));
    let last = words.filter_map(|path| path.rsplit("::").next());
    last.filter(|name| !name.is_empty()).collect()
}

/// Returns the names that directly follow `root`, alone or in braces.
fn names_below<'a>(root: &str, text: &'a str) -> Vec<&'a str> {
    let first_word = |text: &'a str| text.split(|it| !is_word(it)).find(|word| !word.is_empty());
    let mut names = Vec::new();
    for (at, _) in text.match_indices(root) {
        let (before, rest) = (&text[..at], &text[at + root.len()..]);
        if before.trim_end_matches("::").ends_with(is_word) {
            continue;
        }
        let mut depth = 0;
        names.extend(first_word(rest));
        for (at, character) in rest.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            match (depth, character) {
                (..=0, _) => break,
                (1, ',') if !rest[at + 1..].trim_start().starts_with('}') => {
                    names.extend(first_word(&rest[at..]));
                }
                _ => {}
            }
        }
    }
    names
}

#[test]
fn a_name_is_found_in_a_path_and_in_a_list() {
    let text = "nacp::A::b(); use nacp::{C, d::{E, F}, G,\n}; H; my_nacp::I; x::nacp::J";
    assert_eq!(names_below("nacp::", text), ["A", "C", "d", "G"]);
    let lib = "pub use a::B; #[doc(hidden)] pub use {c::{D, E}, f::G};";
    assert_eq!(hidden_names(lib), BTreeSet::from(["D", "E", "G"]));
}

#[test]
fn only_compatibility_code_uses_a_hidden_path() {
    let hidden = hidden_names(include_str!("../../src/lib.rs"));
    assert!(hidden.contains("Secrets"));
    let mut found = Vec::new();
    for (_, file) in tracked("--stage") {
        let is_text =
            file.ends_with(".rs") || (file.ends_with(".md") && !file.ends_with("CHANGELOG.md"));
        if is_text && !COMPATIBILITY.iter().any(|it| file.starts_with(it)) {
            let text = fs::read_to_string(format!("{ROOT}/{file}")).unwrap();
            let mut names = names_below("nacp::", &text);
            if file.starts_with("src/") {
                names.extend(names_below("crate::", &text));
            }
            names.retain(|name| hidden.contains(name));
            found.extend(names.iter().map(|name| format!("{file}: {name}")));
        }
    }
    assert!(found.is_empty(), "use the path in its module: {found:#?}");
}
