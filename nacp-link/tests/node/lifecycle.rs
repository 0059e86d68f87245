//! The lifecycle test index names tests that exist.

use std::fs;
use std::path::Path;

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// The rows of the tables in `lifecycle.md`, by their cells.
fn rows() -> Vec<Vec<String>> {
    read("tests/node/lifecycle.md")
        .lines()
        .filter(|line| {
            line.starts_with("| ") && !line.starts_with("| ---") && !line.starts_with("| rule")
        })
        .map(|line| {
            let inner = line.trim_start_matches("| ").trim_end_matches(" |");
            inner.split(" | ").map(str::to_owned).collect()
        })
        .collect()
}

#[test]
fn every_lifecycle_rule_names_tests_that_exist() {
    assert_eq!(rows().len(), 16);
    let mut missing = Vec::new();
    for row in rows() {
        assert!(row[1].contains("::"), "{row:?}");
        for name in row[1].split('`').filter(|part| part.contains("::")) {
            let (module, test) = name.split_once("::").unwrap();
            let source = read(&format!("tests/node/{module}.rs"));
            if !source.contains(&format!("#[test]\nfn {test}()")) {
                missing.push(name.to_owned());
            }
        }
    }
    assert_eq!(missing, Vec::<String>::new());
}
