//! Checks that a test or CI step runs each program and shell command that the pages show in a code block.
//!
//! `sessions.rs` runs all `console` blocks. Prefer those to `sh` blocks, which need an entry here.

use std::fs;
use std::path::Path;

use crate::markdown::{pages, root};

/// The start of a command, the file that runs it (possibly with other sizes or filters), and the text there that does so.
#[rustfmt::skip]
const RUNNERS: &[(&str, &str, &str)] = &[
    (".ci/long fleet_chaos", ".ci/long", "step_fleet_chaos"),
    ("benches/peers/measure ", ".ci/long", "benches/peers/measure --rounds"),
    ("cargo add ", ".ci/standalone", "/^cargo add /"),
    ("cargo bench -p ", ".ci/release", "--bench '*' -- --test"),
    ("cargo fuzz cmin ", ".ci/long", "cargo fuzz cmin"),
    ("cargo fuzz run ", ".ci/long", "cargo fuzz run"),
    ("cargo install --locked --path nacp-cli", ".ci/release", "cargo install --debug --path"),
    ("cargo run -p nacp-cli -- demo", ".ci/release", "cargo run -p nacp-cli -- demo"),
    ("cargo run -p nacp-cli -- serve ws://", "js/test/readme.test.js", "\"serve\""),
    ("cargo run -p nacp-link --example tcp_driver", "nacp-link/Cargo.toml", "test = true"),
    ("cargo test ", ".ci/release", "cargo test --workspace"),
    ("examples/chat/start", "examples/chat/test/site.js", "join(EXAMPLE, \"start\")"),
    ("fuzz/inputs pack ", ".ci/long", "inputs\" pack"),
    ("fuzz/inputs unpack ", ".ci/long", "inputs unpack"),
    ("nacp-cli demo", ".ci/release", "nacp-cli demo"),
    ("nacp-cli hub --store jobs.redb --job report", "js/test/example.test.js", "\"--job\", \"report\""),
    ("nacp-cli hub --store jobs.redb --job summarize", "python/tests/test_docs.py", "^nacp-cli (hub .*)"),
    ("nacp-cli probe 127.0.0.1:7420", "nacp-cli/README.md", "$ nacp-cli probe 127.0.0.1:7420"),
    ("nacp-cli serve 127.0.0.1:7420", "nacp-cli/README.md", "$ nacp-cli serve 127.0.0.1:7420"),
    ("nacp-cli serve --watch ", "nacp-cli/tests/cli/lifecycle_guide.rs", "Window::open(serve, "),
    ("nacp-cli watch --as client --messages", "nacp-cli/tests/cli/lifecycle_guide.rs", "Window::open(watch, "),
    ("node js/examples/reports/backend.js ", "js/test/example.test.js", "launch(t, \"backend.js\""),
    ("node js/examples/reports/worker.js ", "js/test/example.test.js", "launch(t, \"worker.js\""),
    ("npm ci && npm run lint && npm test", ".ci/run", "npm test"),
    ("npm install ", "js/test/readme.test.js", "install.replace("),
    ("pip install ./python", ".ci/run", "--force-reinstall ./python"),
    ("python -m nacp work ", "python/tests/test_docs.py", "^python (-m nacp work .*)"),
    ("python python/examples/batch.py", "python/tests/test_worker.py", "examples/batch.py"),
    ("python3 -m http.server ", "js/test/readme.test.js", "serve.replace("),
    ("uvicorn backend:api ", "python/tests/test_web_backend.py", "^(uvicorn .*) --port"),
];

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_default()
}

/// Returns the code blocks in these languages.
fn blocks<'a>(text: &'a str, languages: &[&str]) -> Vec<&'a str> {
    let fenced = text.split("```").skip(1).step_by(2);
    let blocks = fenced.filter_map(|block| {
        let (info, code) = block.split_once('\n')?;
        languages.contains(&info.split(',').next()?).then_some(code)
    });
    blocks.collect()
}

/// Returns whether the package and the test target that a Cargo command names exist.
fn targets_exist(words: &[&str]) -> bool {
    let value = |flag| {
        words
            .windows(2)
            .find(|pair| pair[0] == flag)
            .map(|pair| pair[1])
    };
    let package = root().join(value("-p").filter(|name| *name != "nacp").unwrap_or("."));
    let test = value("--test").map(|name| package.join("tests").join(name));
    package.exists()
        && test.is_none_or(|test| test.exists() || test.with_extension("rs").exists())
        && (!words.starts_with(&["cargo", "test"]) || filters_match(words, &package))
}

/// Cargo succeeds if a filter matches no test. This returns whether each part of each filter is in the package's source.
fn filters_match(words: &[&str], package: &Path) -> bool {
    let has_value = |flag| ["-p", "--test", "--test-threads"].contains(&flag);
    let filters = words[1..]
        .windows(2)
        .filter_map(|pair| (!has_value(pair[0]) && !pair[1].starts_with('-')).then_some(pair[1]));
    let mut parts = filters.flat_map(|filter| filter.split("::"));
    parts.all(|part| mentions(&package.join("src"), part) || mentions(&package.join("tests"), part))
}

fn mentions(path: &Path, name: &str) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| mentions(&entry.unwrap().path(), name)),
        Err(_) => ["fn", "mod"]
            .map(|item| format!("{item} {name}"))
            .iter()
            .any(|it| read(path).contains(it)),
    }
}

#[test]
fn a_filter_must_start_the_name_of_a_function_or_module() {
    let command = |filter| ["cargo", "test", "-p", "nacp-link", "--", filter];
    assert!(targets_exist(&command("enumeration::all_schedules")));
    assert!(!targets_exist(&command("enumeration::no_such_test")));
}

#[test]
fn every_shell_command_has_a_runner() {
    for (command, file, text) in RUNNERS {
        assert!(
            read(file).contains(text),
            "{file} no longer runs `{command}`"
        );
    }
    let mut unchecked = Vec::new();
    let played = read("nacp-cli/tests/cli/hub_guide.rs");
    for (page, text) in pages() {
        if played.contains(&format!("play({:?}", page.file_name().unwrap())) {
            assert_eq!(blocks(&text, &["sh"]).len(), 1, "only one block is run");
            continue;
        }
        if page.ends_with("batches.md") {
            // Its test runs every block.
            assert!(played.contains("docs/guide/batches.md"));
            continue;
        }
        if page.ends_with("guide/http.md") {
            // Its test runs every block.
            assert!(read("tests/web_session.rs").contains("docs/guide/http.md"));
            continue;
        }
        if page.ends_with("systemd.md") {
            // A release step runs every block.
            assert!(read(".ci/systemd").contains("docs/guide/systemd.md"));
            continue;
        }
        if page.ends_with("operations.md") {
            // Its tests run the first block under a heading.
            let tests = read("nacp-cli/tests/service/backup.rs");
            for section in text.split("\n#") {
                let heading = section
                    .lines()
                    .next()
                    .unwrap()
                    .trim_start_matches(['#', ' ']);
                let is_run = tests.contains(&format!("documented(&folder, {heading:?})"));
                let count = blocks(section, &["sh"]).len();
                assert_eq!(count, usize::from(is_run), "{heading}");
            }
            continue;
        }
        for line in blocks(&text, &["sh", "bash", "shell"])
            .concat()
            .replace("\\\n", "")
            .lines()
        {
            let words = line
                .split_whitespace()
                .skip_while(|word| word.contains('='));
            let words: Vec<_> = words.take_while(|word| *word != "#").collect();
            let mut known = RUNNERS.iter().map(|runner| &runner.0);
            let is_covered =
                known.any(|start| words.join(" ").starts_with(start)) && targets_exist(&words);
            if !words.is_empty() && !is_covered {
                unchecked.push(format!("{}: {line}", page.display()));
            }
        }
    }
    assert!(unchecked.is_empty(), "{unchecked:#?}");
}

#[test]
fn every_rust_block_has_a_runner() {
    let compact = |code: &str| code.split_whitespace().collect::<String>();
    let pages = pages();
    let sessions = pages
        .iter()
        .flat_map(|(_, text)| text.lines())
        .filter(|line| line.starts_with("$ "));
    let names = sessions
        .flat_map(|line| line.split("--bin ").skip(1))
        .filter_map(|rest| rest.split([' ', '"']).next());
    let programs: String = names
        .map(|name| format!("bin/{name}"))
        .chain(["lib".to_owned()])
        .map(|file| compact(&read(format!("examples/guide/src/{file}.rs"))))
        .collect();
    for (page, text) in &pages {
        let package = page
            .ancestors()
            .find(|path| path.join("Cargo.toml").exists())
            .unwrap();
        let include = format!(
            "include_str!(\"../{}\")",
            page.strip_prefix(package).unwrap().display()
        );
        if !read(package.join("src/lib.rs")).contains(&include.replace('\\', "/")) {
            for code in blocks(text, &["rust"]) {
                assert!(
                    programs.contains(&compact(code)),
                    "nothing runs this block of {page:?}:\n{code}"
                );
            }
        }
    }
}
