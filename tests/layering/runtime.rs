//! The order of `nacp-runtime`'s modules. Several of them add methods to the driver, so a call can point up without any import.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// From the bottom up. A module uses only those before it.
const ORDER: &[&str] = &[
    // What the others are built from.
    "clock",
    "sync",
    "machine",
    "name",
    "error",
    "executor",
    // What the driver holds.
    "encodings",
    "dialler",
    "connections",
    "policy",
    "visitors",
    "events",
    "pending",
    "serving",
    "hub",
    "driver",
    // What calls it.
    "monitor",
    "dialling",
    "accepting",
    "handler",
    "calling",
    "stream",
    "client",
    "http",
    "start",
];

#[test]
fn the_runtimes_modules_use_only_those_below_them() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("nacp-runtime/src");
    let mut files = Vec::new();
    read_all(&source, "", &mut files);
    let modules = BTreeSet::from_iter(files.iter().map(|(file, _)| module_of(file)));
    assert_eq!(modules, ORDER.iter().copied().collect());
    let root = fs::read_to_string(source.join("lib.rs")).unwrap();
    assert_eq!(upward(&root, &files), [""; 0]);
}

#[test]
fn paths_exports_and_calls_that_point_up_are_found() {
    let root = "pub use client::{Route, Watch}; pub use clock::now;";
    let client = "impl Driver { fn call(&self) {} } impl State { fn send(&self) {} }";
    for (code, expected) in [
        ("use crate::client::Route;", &["client"][..]),
        ("use crate::{now, Watch};", &["Watch"]),
        ("fn f() { crate::http::g(); crate::sync::g(); }", &["http"]),
        ("impl Driver { fn f(&self) { self.call(); } }", &["call"]),
        ("fn f() { driver.call(); state.send(); }", &["call", "send"]),
        ("impl Other { fn f(&self) { self.call(); } }", &[]),
        ("/** [`crate::Route`] */ fn f() { driver.send(); }", &[]),
    ] {
        let files = [("client.rs", client), ("driver/a.rs", code)];
        let files = files.map(|(file, code)| (file.to_owned(), code.to_owned()));
        let expected = expected.iter().map(|name| format!("driver/a.rs: {name}"));
        assert_eq!(upward(root, &files), Vec::from_iter(expected), "{code}");
    }
}

/// Collects the path and the code of each file but the crate's root.
fn read_all(folder: &Path, prefix: &str, files: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let file = format!("{prefix}{}", entry.file_name().display());
        if entry.path().is_dir() {
            read_all(&entry.path(), &format!("{file}/"), files);
        } else if file != "lib.rs" {
            files.push((file, fs::read_to_string(entry.path()).unwrap()));
        }
    }
}

fn module_of(file: &str) -> &str {
    file.split(['/', '.']).next().unwrap()
}

fn rank(module: &str) -> usize {
    let rank = ORDER.iter().position(|it| *it == module);
    rank.unwrap_or_else(|| panic!("`{module}` has no place in the order"))
}

/// Returns each name that a file takes from a higher module.
fn upward(root: &str, files: &[(String, String)]) -> Vec<String> {
    let mut homes = Vec::from_iter(ORDER.iter().map(|it| (("crate", it.to_string()), rank(it))));
    for export in root.split("pub use ").skip(1) {
        let (module, names) = export.split(';').next().unwrap().split_once("::").unwrap();
        for path in names.split([',', '{', '}']) {
            let name = path.rsplit("::").next().unwrap().trim();
            homes.push((("crate", name.to_owned()), rank(module)));
        }
    }
    let mut uses = Vec::new();
    for (file, code) in files {
        let (mut names, own) = (Names::default(), rank(module_of(file)));
        names.scan(code.parse().unwrap(), None);
        homes.extend(names.defined.into_iter().map(|name| (name, own)));
        uses.extend(names.used.into_iter().map(|name| (name, own, file)));
    }
    // Below the driver, `State` is some other type.
    uses.retain(|((scope, _), own, _)| *scope == "crate" || *own >= rank("driver"));
    uses.retain(|(used, own, _)| homes.iter().any(|(name, home)| name == used && home > own));
    Vec::from_iter(
        uses.iter()
            .map(|((_, name), _, file)| format!("{file}: {name}")),
    )
}

/// A name in the scope `crate`, `Driver` or `State`.
type Name = (&'static str, String);

#[derive(Default)]
struct Names {
    defined: Vec<Name>,
    used: Vec<Name>,
}

impl Names {
    /// `this` is the type of `self`, if that is the driver or its state. Other receivers are recognized by their usual names.
    fn scan(&mut self, stream: TokenStream, this: Option<&'static str>) {
        let mut before = [const { String::new() }; 3];
        for token in stream {
            let word = match &token {
                TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => "{}".to_owned(),
                TokenTree::Group(_) => "()".to_owned(),
                TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_) => {
                    token.to_string()
                }
            };
            let mut inner = this;
            match (before.each_ref().map(String::as_str), &*word) {
                (["crate", ":", ":"], "{}") => {
                    for path in token.to_string().split([',', '{', '}']) {
                        let first = path.split(':').next().unwrap().trim();
                        self.used
                            .extend((!first.is_empty()).then(|| ("crate", first.to_owned())));
                    }
                }
                (["crate", ":", ":"], name) => self.used.push(("crate", name.to_owned())),
                ([_, "impl" | "for", "Driver"], "{}") => inner = Some("Driver"),
                ([_, "impl" | "for", "State"], "{}") => inner = Some("State"),
                ([_, _, "fn"], name) => self.defined.extend(this.map(|it| (it, name.to_owned()))),
                ([receiver, ".", method], "()") => {
                    let scope = match receiver {
                        "driver" | "owner" => Some("Driver"),
                        "state" => Some("State"),
                        "self" => this,
                        _ => None,
                    };
                    self.used.extend(scope.map(|it| (it, method.to_owned())));
                }
                _ => {}
            }
            if let TokenTree::Group(group) = token {
                self.scan(group.stream(), inner);
            }
            before.rotate_left(1);
            before[2] = word;
        }
    }
}
