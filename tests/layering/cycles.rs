//! Finds import cycles between sibling modules, each taken together with its descendants.
//!
//! A name counts as an import of the module that defines it, through any re-exports. Method calls are not resolved.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Crate, Path, child};

/// Globs may refer to each other, so resolution needs a bound.
const MAX_REEXPORTS: usize = 8;

/// One imported name for each pair of importing and imported module.
type Edges = BTreeMap<(Path, Path), String>;

/// Returns the imports that are part of a cycle, as `from -> to (name)`.
pub(crate) fn find(source: &Crate) -> Vec<String> {
    find_with(source, |module| module)
}

/// The same, where `driver` counts as the root: all modules may use it, and its children are their siblings.
pub(crate) fn around_driver(source: &Crate) -> Vec<String> {
    find_with(source, |module| match module {
        [first, rest @ ..] if first == "driver" => rest,
        _ => module,
    })
}

fn find_with(source: &Crate, place: fn(&[String]) -> &[String]) -> Vec<String> {
    let edges = edges(source, place);
    let cyclic = edges
        .iter()
        .filter(|((from, to), _)| reaches(&edges, to, from));
    cyclic
        .map(|((from, to), name)| format!("{} -> {} ({name})", from.join("::"), to.join("::")))
        .collect()
}

fn edges(source: &Crate, place: fn(&[String]) -> &[String]) -> Edges {
    let mut edges = Edges::new();
    for (from, module) in &source.modules {
        for path in &module.paths {
            if let Some(Resolved::ItemIn(to)) = resolve(source, from, path, MAX_REEXPORTS)
                && let (from, to) = (place(from), place(&to))
                && let Some(fork) = from.iter().zip(to).position(|(a, b)| a != b)
            {
                let siblings = (from[..=fork].to_vec(), to[..=fork].to_vec());
                edges.insert(siblings, path.last().unwrap().clone());
            }
        }
    }
    edges
}

fn reaches(edges: &Edges, start: &Path, goal: &Path) -> bool {
    let (mut seen, mut pending) = (BTreeSet::new(), vec![start]);
    while let Some(module) = pending.pop() {
        if seen.insert(module) {
            pending.extend(
                edges
                    .keys()
                    .filter(|edge| edge.0 == *module)
                    .map(|edge| &edge.1),
            );
        }
    }
    seen.contains(goal)
}

/// Returns the module that `path` names in `from`, or that defines the item it names.
pub(crate) fn origin(source: &Crate, from: &Path, path: &[String]) -> Option<Path> {
    let (Resolved::Module(to) | Resolved::ItemIn(to)) = resolve(source, from, path, MAX_REEXPORTS)?;
    Some(to)
}

enum Resolved {
    Module(Path),
    ItemIn(Path),
}

/// Returns `None` for names from other crates and for local variables.
fn resolve(source: &Crate, from: &Path, path: &[String], fuel: usize) -> Option<Resolved> {
    let mut at = from.clone();
    for (index, name) in path.iter().enumerate() {
        let module = &source.modules[&at];
        let is_known = module.imports.contains_key(name) || module.definitions.contains(name);
        // A module and a function can share a name.
        let is_item = is_known && index + 1 == path.len();
        at = match name.as_str() {
            "crate" => Path::new(),
            "self" => at,
            "super" => at.split_last()?.1.to_vec(),
            _ if !is_item && source.modules.contains_key(&child(&at, name)) => child(&at, name),
            _ => match lookup(source, &at, name, fuel.checked_sub(1)?) {
                Some(Resolved::Module(next)) => next,
                // A macro must have defined it.
                None if index > 0 && !is_known => return Some(Resolved::ItemIn(at)),
                other => return other,
            },
        };
    }
    Some(Resolved::Module(at))
}

fn lookup(source: &Crate, at: &Path, name: &str, fuel: usize) -> Option<Resolved> {
    let module = &source.modules[at];
    if module.definitions.contains(name) {
        return Some(Resolved::ItemIn(at.clone()));
    }
    if let Some(path) = module.imports.get(name) {
        return resolve(source, at, path, fuel);
    }
    let mut globs = module.globs.iter().filter(|glob| glob[0] != name);
    globs.find_map(|glob| match resolve(source, at, glob, fuel)? {
        Resolved::Module(other) => resolve(source, &other, &[name.to_owned()], fuel),
        Resolved::ItemIn(_) => None,
    })
}

/// Returns the cycles of a crate in which `a` imports `b`, and `b` contains `code`.
#[cfg(test)]
fn with(code: &str) -> Vec<String> {
    let a = "pub use a::{A, A as Renamed}; mod a { use crate::b::B; pub struct A; }";
    find(&Crate::parse(&format!(
        "{a} mod b {{ pub struct B; {code} }}"
    )))
}

#[test]
fn a_cycle_is_found_however_the_import_is_written() {
    for (code, name) in [
        ("use crate::A;", "A"),
        ("use crate::{Renamed as _};", "Renamed"),
        ("use super::*; fn f(_: &'static A) {}", "A"),
        ("use crate::a::{self}; type T = a::A;", "A"),
        ("fn f() { m!(crate::A::new()) }", "new"),
        ("mod inner { use super::super::a::A; }", "A"),
    ] {
        assert_eq!(
            with(code),
            ["a -> b (B)", &format!("b -> a ({name})")],
            "{code}"
        );
    }
}

#[test]
fn a_long_cycle_is_found_below_the_top_level() {
    let code = "mod x { use super::y::Y; } mod y { use super::z::Z; } mod z { use super::x::X; }";
    assert_eq!(
        with(code),
        ["b::x -> b::y (Y)", "b::y -> b::z (Z)", "b::z -> b::x (X)"]
    );
}

#[test]
fn tests_docs_variables_and_descendants_form_no_cycle() {
    for code in [
        "#[cfg(test)] mod tests { use crate::A; }",
        "/** [`crate::A`] */ fn f() {}",
        "use super::*; fn f(a: u8) {}",
        "use inner::C; mod inner { use super::B; pub struct C; }",
    ] {
        assert_eq!(with(code), [""; 0], "{code}");
    }
}
