//! Turns any text into a name, a string or a comment, so that none of it becomes code.

use std::collections::BTreeSet;

/// What cannot name a type or a function, and what the module itself refers to.
const RESERVED: &str = "\
    any arguments as asserts await bigint boolean break case catch class const continue debugger declare default delete do else enum \
    eval export extends false finally for function globalThis if implements import in infer instanceof interface intrinsic is keyof let \
    never new null number object package private protected public readonly return static string super switch symbol this throw true try \
    type typeof undefined unique unknown var void while with yield \
    Date Uint8Array nacp";

/// The names that are in use among the types, or among the functions.
pub(crate) struct Namespace(BTreeSet<String>);

impl Namespace {
    pub(crate) fn new() -> Self {
        Self(RESERVED.split_whitespace().map(str::to_owned).collect())
    }

    /// Returns a free identifier that resembles `wanted`, with a number if necessary.
    pub(crate) fn claim(&mut self, wanted: &str) -> String {
        let replace = |it: char| if is_name_part(it) { it } else { '_' };
        let mut base: String = wanted.chars().map(replace).collect();
        if !is_identifier(&base) {
            base.insert(0, '_');
        }
        claim_numbered(&mut self.0, &base)
    }
}

/// Takes the first free name of `base`, `base2`, `base3` and so on.
pub(crate) fn claim_numbered(taken: &mut BTreeSet<String>, base: &str) -> String {
    let (mut name, mut number) = (base.to_owned(), 1);
    while !taken.insert(name.clone()) {
        number += 1;
        name = format!("{base}{number}");
    }
    name
}

/// Which other characters are valid depends on the compiler's version of Unicode.
const fn is_name_part(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '$')
}

fn is_identifier(text: &str) -> bool {
    text.starts_with(|it: char| !it.is_ascii_digit()) && text.chars().all(is_name_part)
}

pub(crate) fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Returns the key of a property, in a type or in a value.
pub(crate) fn key(name: &str) -> String {
    match name {
        // In a value, any other spelling sets the prototype.
        "__proto__" => format!("[{}]", string(name)),
        _ if is_identifier(name) => name.to_owned(),
        _ => string(name),
    }
}

pub(crate) fn camel_case(name: &str) -> String {
    let mut converted = String::new();
    for character in name.chars() {
        let joins = converted
            .strip_suffix('_')
            .is_some_and(|it| it.ends_with(char::is_alphanumeric));
        if joins && character.is_ascii_lowercase() {
            converted.pop();
            converted.push(character.to_ascii_uppercase());
        } else {
            converted.push(character);
        }
    }
    converted
}

/// Escapes the end of a comment, and the tags with which one could instruct the compiler or a bundler.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        let previous = escaped.chars().next_back();
        let is_end = character == '/' && previous == Some('*');
        let is_tag = character == '@' && !previous.is_some_and(char::is_alphanumeric);
        if is_end || is_tag {
            escaped.push('\\');
        }
        escaped.push(if character.is_control() {
            ' '
        } else {
            character
        });
    }
    escaped
}

/// Returns a comment that fits within a line.
pub(crate) fn remark(text: &str) -> String {
    format!("/* {} */", escape(text))
}

/// A doc comment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Docs(Vec<String>);

impl Docs {
    pub(crate) fn new(text: &str, is_deprecated: bool) -> Self {
        let lines: Vec<_> = text
            .trim_end()
            .lines()
            .map(str::trim_end)
            .skip_while(|it| it.is_empty())
            .collect();
        let indent_of = |line: &&str| line.len() - line.trim_start_matches(' ').len();
        let indent = lines
            .iter()
            .filter(|it| !it.is_empty())
            .map(indent_of)
            .min();
        let unindented = lines
            .iter()
            .map(|it| it.get(indent.unwrap_or(0)..).unwrap_or_default());
        let tag = is_deprecated.then(|| "@deprecated".to_owned());
        Self(unindented.map(escape).chain(tag).collect())
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whole lines, or nothing.
    pub(crate) fn print(&self, indent: &str) -> String {
        match self.0.as_slice() {
            [] => String::new(),
            [line] => format!("{indent}/** {line} */\n"),
            lines => {
                let starred = |line| format!("{indent} * {line}").trim_end().to_owned() + "\n";
                let body: String = lines.iter().map(starred).collect();
                format!("{indent}/**\n{body}{indent} */\n")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_becomes_a_free_identifier() {
        let mut names = Namespace::new();
        let wanted = [
            "Item", "Item", "Item2", "Date", "class", "a b<c>", "7up", "", "Größe",
        ];
        let claimed = [
            "Item", "Item2", "Item22", "Date2", "class2", "a_b_c_", "_7up", "_", "Gr__e",
        ];
        assert_eq!(wanted.map(|it| names.claim(it)), claimed);
    }

    #[test]
    fn a_key_is_quoted_unless_it_is_an_identifier() {
        let keys = ["text", "new", "a-b", "7", "", "\"\n", "__proto__"].map(key);
        assert_eq!(
            keys,
            [
                "text",
                "new",
                r#""a-b""#,
                r#""7""#,
                r#""""#,
                r#""\"\n""#,
                r#"["__proto__"]"#
            ]
        );
    }

    #[test]
    fn camel_case_removes_only_the_underscores_between_words() {
        let names = ["list_all_files", "_hidden", "type_", "a__b", "sha_256"].map(camel_case);
        assert_eq!(
            names,
            ["listAllFiles", "_hidden", "type_", "a__b", "sha_256"]
        );
    }

    #[test]
    fn a_comment_neither_ends_early_nor_instructs_the_compiler() {
        let docs = Docs::new(
            "\n */ alert(1) /*\n\n   @ts-ignore ann@example.org\r\n",
            true,
        );
        let expected = "/**\n * *\\/ alert(1) /*\n *\n *   \\@ts-ignore ann@example.org\n * @deprecated\n */\n";
        assert_eq!(docs.print(""), expected);
        assert_eq!(remark("a\n**/"), "/* a **\\/ */");
    }
}
