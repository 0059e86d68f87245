//! Every link inside the repository leads somewhere: to a file, and to the heading that it names.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// The page without its code.
fn prose(text: &str) -> String {
    let mut is_code = false;
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// What the links of a page say.
fn links(text: &str) -> Vec<String> {
    let until = |text: &str, end: &[char]| text.split(end).next().unwrap_or_default().to_owned();
    let prose = prose(text);
    let inline = prose
        .split("](")
        .skip(1)
        .map(|rest| until(rest, &[')', ' ']));
    let below = prose
        .lines()
        .filter_map(|line| line.strip_prefix('[')?.split_once("]: "));
    let below = below.map(|(_, link)| link.to_owned());
    inline.chain(below).collect()
}

/// How GitHub and mdBook name the place of a heading.
fn anchor(heading: &str) -> String {
    let letters = heading.trim_start_matches('#').trim().chars();
    let kept = letters.filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| {
        if c == ' ' {
            '-'
        } else {
            c.to_ascii_lowercase()
        }
    })
    .collect()
}

fn has_heading(page: &Path, wanted: &str) -> bool {
    let text = fs::read_to_string(page).unwrap_or_default();
    let text = prose(&text);
    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    headings.any(|heading| anchor(heading) == wanted)
}

/// Where a link of a page leads, if that is in the repository.
fn place(root: &Path, page: &Path, link: &str) -> Option<PathBuf> {
    if link.contains("://") {
        return None;
    }
    let path = match link.strip_prefix('/') {
        Some(path) => root.join(path),
        None if link.is_empty() => page.to_owned(),
        None => page.parent()?.join(link),
    };
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(plain.pop()),
            part => plain.push(part),
        }
    }
    Some(plain)
}

/// Returns the Markdown files below a directory, without hidden files, build output and installed packages.
fn pages(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name == "target" || name == "node_modules" {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            found.extend(pages(&entry.path()));
        } else if name.ends_with(".md") {
            found.push(entry.path());
        }
    }
    found
}

#[test]
fn every_link_inside_the_repository_leads_somewhere() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap();
    let pages = pages(root);
    assert!(pages.len() > 30, "these are not all pages: {pages:?}");
    let mut dead = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for link in links(&text) {
            let (path, heading) = link.split_once('#').unwrap_or((&link, ""));
            let Some(place) = place(root, &page, path) else {
                continue;
            };
            if !place.exists() || !(heading.is_empty() || has_heading(&place, heading)) {
                dead.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(dead.is_empty(), "dead links:\n{}", dead.join("\n"));
}
