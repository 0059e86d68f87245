//! The static files of the console, embedded in the binary.

/// Returns the media type and the text of a file.
///
/// The modules import each other by their paths in the repository, so that Node and the type checker resolve them too.
pub(super) fn find(path: &str) -> Option<(&'static str, &'static str)> {
    let within = |folder| path.trim_prefix(folder);
    let text = page_file(within("nacp-cli/console/")).or_else(|| nacp_js::module(within("js/")))?;
    let media_type = match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        _ => "text/javascript; charset=utf-8",
    };
    Some((media_type, text))
}

macro_rules! files {
    ($($name:literal),+ $(,)?) => {
        fn page_file(name: &str) -> Option<&'static str> {
            match name {
                $($name => Some(include_str!(concat!("../../console/", $name))),)+
                _ => None,
            }
        }
    };
}

files! {
    "actions.mjs",
    "batch-list.mjs",
    "bulk.mjs",
    "calls.mjs",
    "connection.mjs",
    "console.css",
    "console.js",
    "dom.mjs",
    "events.mjs",
    "filter.mjs",
    "format.mjs",
    "hub-panels.mjs",
    "index.html",
    "job-panel.mjs",
    "job-row.mjs",
    "job-source.mjs",
    "job-values.mjs",
    "json.mjs",
    "panel.mjs",
    "progress.mjs",
    "requests.mjs",
    "workers.mjs",
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_module_that_the_page_imports_is_served() {
        let mut pending = vec!["nacp-cli/console/console.js".to_owned()];
        assert!(find("index.html").unwrap().1.contains(&pending[0]));
        let mut imported = BTreeSet::new();
        while let Some(path) = pending.pop() {
            let (_, text) = find(&path).unwrap_or_else(|| panic!("{path} is not served"));
            let imports = text
                .lines()
                .filter_map(|line| line.strip_suffix("\";")?.split_once(" from \""));
            let paths = imports.map(|(_, import)| resolve(&path, import));
            pending.extend(paths.filter(|path| imported.insert(path.clone())));
        }
        assert!(imported.contains("js/src/base/sha256.js"), "{imported:?}");
    }

    fn resolve(importer: &str, import: &str) -> String {
        let mut path: Vec<_> = importer.split('/').collect();
        path.pop();
        for segment in import.split('/') {
            match segment {
                "." => {}
                ".." => assert!(path.pop().is_some(), "{import} leaves the root"),
                name => path.push(name),
            }
        }
        path.join("/")
    }
}
