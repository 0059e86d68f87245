//! Checks that every link resolves in a plain checkout.

use std::fs;
use std::path::Path;

use crate::markdown::{pages, root};

/// Returns a page without its code blocks.
fn prose(text: &str) -> String {
    let mut is_code = false;
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Returns the anchor that GitHub and mdBook give a heading.
fn anchor(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches('#').trim().to_lowercase();
    anchor.retain(|c| c.is_alphanumeric() || " -_".contains(c));
    anchor.replace(' ', "-")
}

/// Checks a link's file, its heading, and the test function that its title names.
///
/// Other sites cannot be checked offline. A URL of this project is rejected, because it is not hosted anywhere.
fn resolves(page: &Path, link: &str) -> bool {
    if link.contains("://") {
        return !link.contains("/nacp");
    }
    let (link, test) = link.split_once(' ').unwrap_or((link, ""));
    let (path, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = match path {
        "" => page.to_owned(),
        _ => page.parent().unwrap().join(path),
    };
    let is_inside = target
        .canonicalize()
        .is_ok_and(|target| target.starts_with(root().canonicalize().unwrap()));
    let text = fs::read_to_string(target).unwrap_or_default();
    let is_heading = |line: &str| line.starts_with('#') && anchor(line) == heading;
    is_inside
        && !path.starts_with('/')
        && (heading.is_empty() || prose(&text).lines().any(is_heading))
        && (test.is_empty() || text.contains(&format!("fn {}(", test.trim_matches('"'))))
}

fn broken_links(page: &Path, text: &str) -> Vec<String> {
    // Even pieces are outside inline code.
    let prose: String = prose(text).split('`').step_by(2).collect();
    let between = |open, close| {
        prose
            .split(open)
            .skip(1)
            .filter_map(move |rest| rest.split(close).next())
    };
    let definitions = prose
        .lines()
        .filter_map(|line| Some(line.strip_prefix('[')?.split_once("]: ")?.1));
    let dead = between("](", ')')
        .chain(definitions)
        .filter(|link| !resolves(page, link));
    let undefined = between("][", ']').filter(|label| !prose.contains(&format!("\n[{label}]: ")));
    dead.chain(undefined)
        .map(|link| format!("{}: {link}", page.display()))
        .collect()
}

#[test]
fn every_link_resolves() {
    let broken: Vec<_> = pages()
        .iter()
        .flat_map(|(page, text)| broken_links(page, text))
        .collect();
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn each_kind_of_broken_link_is_detected() {
    for text in [
        "[file](missing.md)",
        "![image](docs/missing.svg)",
        "[heading](#missing)",
        "[outside](..)",
        "[absolute](/README.md)",
        "[hosted](https://example.org/nacp/blob/main/README.md)",
        "[reference][undefined]",
        "[test]: tests/facade/survival.rs \"missing\"",
    ] {
        assert_eq!(
            broken_links(&root().join("README.md"), text).len(),
            1,
            "{text}"
        );
    }
}

#[test]
fn the_tables_of_contents_list_every_page() {
    for (index, directory) in [
        ("README.md", "docs"),
        ("docs/guide/SUMMARY.md", "docs/guide"),
    ] {
        let index = root().join(index);
        let text = fs::read_to_string(&index).unwrap();
        for (page, _) in pages() {
            if page.parent() == Some(&root().join(directory)) && !page.ends_with("SUMMARY.md") {
                let path = page.strip_prefix(index.parent().unwrap()).unwrap();
                let link = format!("]({})", path.display()).replace('\\', "/");
                assert!(text.contains(&link), "{index:?} does not list {path:?}");
            }
        }
    }
}
