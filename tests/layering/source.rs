//! Reads the modules of a crate from its tokens. Comments, strings and `#[cfg(test)]` items are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// The segments of a Rust path. The path of the crate root is empty.
pub(crate) type Path = Vec<String>;

#[derive(Default)]
pub(crate) struct Crate {
    pub(crate) modules: BTreeMap<Path, Module>,
    folder: PathBuf,
}

#[derive(Default)]
pub(crate) struct Module {
    pub(crate) definitions: BTreeSet<String>,
    /// The target of each name that `use` brings into scope.
    pub(crate) imports: BTreeMap<String, Path>,
    pub(crate) globs: Vec<Path>,
    /// Every path in imports, code and macro arguments.
    pub(crate) paths: BTreeSet<Path>,
    /// Every identifier after a dot.
    pub(crate) members: BTreeSet<String>,
    /// The tokens of each struct's fields, if it has no generics.
    pub(crate) structs: BTreeMap<String, Vec<String>>,
}

impl Crate {
    pub(crate) fn read(name: &str) -> Self {
        let package = if name == "nacp" { "." } else { name };
        let folder = [env!("CARGO_MANIFEST_DIR"), package, "src"]
            .iter()
            .collect();
        let mut this = Self {
            folder,
            ..Self::default()
        };
        this.read_file(&Path::new(), ["lib.rs", "main.rs"]);
        this
    }

    pub(crate) fn parse(source: &str) -> Self {
        let mut this = Self::default();
        this.scan(&Path::new(), source.parse().unwrap(), true);
        this
    }

    fn read_file(&mut self, module: &Path, candidates: [&str; 2]) {
        let source = candidates
            .iter()
            .find_map(|file| fs::read_to_string(self.folder.join(file)).ok());
        let source = source.unwrap_or_else(|| panic!("no {candidates:?} in {:?}", self.folder));
        self.scan(module, source.parse().unwrap(), true);
    }

    fn scan(&mut self, at: &Path, stream: TokenStream, is_top_level: bool) {
        self.modules.entry(at.clone()).or_default();
        let tokens: Vec<_> = stream.into_iter().collect();
        let texts: Vec<_> = tokens.iter().map(text).collect();
        let words: Vec<_> = texts.iter().map(String::as_str).collect();
        let mut next = 0;
        while next < tokens.len() {
            next += self.step(at, &tokens[next..], &words[next..], is_top_level);
        }
    }

    /// Handles the construct at the start of `tokens`, and returns its length.
    fn step(
        &mut self,
        at: &Path,
        tokens: &[TokenTree],
        words: &[&str],
        is_top_level: bool,
    ) -> usize {
        let module = self.modules.get_mut(at).unwrap();
        let through =
            |ends: &[&str]| words.iter().take_while(|word| !ends.contains(word)).count() + 1;
        match (words, tokens) {
            (["#", "[cfg(test)]", ..], _) if is_top_level => through(&[";", "{}"]),
            (["mod", name, ..], [_, _, body, ..]) => {
                let child = child(at, name);
                if let TokenTree::Group(body) = body {
                    self.scan(&child, body.stream(), true);
                } else {
                    let stem = child.join("/");
                    self.read_file(&child, [&format!("{stem}.rs"), &format!("{stem}/mod.rs")]);
                }
                3
            }
            (["use", first, ..], _) if *first != "<" => {
                let len = through(&[";"]);
                module.import(Path::new(), &tokens[1..len - 1]);
                len
            }
            (["const", "fn", ..], _) => 1,
            (
                [
                    "struct" | "enum" | "trait" | "type" | "fn" | "const" | "static",
                    name,
                    ..,
                ],
                [_, TokenTree::Ident(_), ..],
            ) => {
                module
                    .definitions
                    .extend(is_top_level.then(|| (*name).to_owned()));
                if let (["struct", ..], [_, _, TokenTree::Group(body), ..]) = (words, tokens) {
                    let fields = body.stream().into_iter().map(|token| text(&token));
                    module.structs.insert((*name).to_owned(), fields.collect());
                }
                2
            }
            ([".", ".", ..] | ["'", ..], _) => 2,
            ([".", name, ..], _) => {
                module.members.insert((*name).to_owned());
                2
            }
            (_, [TokenTree::Ident(_), ..]) => {
                let is_segment = |next: &&[&str; 3]| next[..2] == [":", ":"] && next[2] != "<";
                let (triples, _) = words[1..].as_chunks();
                let len = 1 + 3 * triples.iter().take_while(is_segment).count();
                module
                    .paths
                    .insert(tokens[..len].iter().step_by(3).map(text).collect());
                len
            }
            (_, [TokenTree::Group(group), ..]) => {
                self.scan(at, group.stream(), false);
                1
            }
            _ => 1,
        }
    }
}

impl Module {
    fn import(&mut self, mut path: Path, tree: &[TokenTree]) {
        for token in tree {
            if let TokenTree::Group(group) = token {
                let tokens: Vec<_> = group.stream().into_iter().collect();
                let branches = tokens.split(|token| text(token) == ",");
                for branch in branches.filter(|branch| !branch.is_empty()) {
                    self.import(path.clone(), branch);
                }
                return;
            }
            match text(token).as_str() {
                ":" | "$" | "self" => {}
                "as" => break,
                "*" => return self.globs.push(path),
                segment => path.push(segment.to_owned()),
            }
        }
        let name = tree.last().map(text).filter(|name| name != "self");
        self.imports
            .insert(name.or_else(|| path.last().cloned()).unwrap(), path.clone());
        self.paths.insert(path);
    }
}

pub(crate) fn child(module: &[String], name: &str) -> Path {
    [module, &[name.to_owned()]].concat()
}

/// Returns a token's text, without the contents of blocks and parentheses.
fn text(token: &TokenTree) -> String {
    let TokenTree::Group(group) = token else {
        return token.to_string();
    };
    match group.delimiter() {
        Delimiter::Brace => "{}".to_owned(),
        Delimiter::Bracket => group.to_string().replace(' ', ""),
        Delimiter::Parenthesis | Delimiter::None => "()".to_owned(),
    }
}
