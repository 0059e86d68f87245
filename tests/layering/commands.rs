//! Finds imports of a command of the CLI from anywhere but `cli.rs` and the command itself.

use crate::cycles::origin;
use crate::source::Crate;

/// Returns the forbidden imports, as `from -> to`.
pub(crate) fn find(source: &Crate) -> Vec<String> {
    let mut found = Vec::new();
    for (from, module) in source.modules.iter().filter(|(from, _)| **from != ["cli"]) {
        for path in module.paths.iter().chain(&module.globs) {
            if let Some(to) = origin(source, from, path)
                && let Some(command) = to.get(..2).filter(|command| command[0] == "commands")
                && !from.starts_with(command)
            {
                found.push(format!("{} -> {}", from.join("::"), command.join("::")));
            }
        }
    }
    found.dedup();
    found
}

#[test]
fn a_command_may_be_imported_only_by_cli_and_itself() {
    let source = Crate::parse(
        "mod cli { use crate::commands::a::A; mod run { use super::A; } }
        mod client { use crate::commands::a::*; }
        mod commands {
            mod a { pub struct A; mod part { use super::A; } }
            mod b { fn f() { super::a::A; } }
        }",
    );
    assert_eq!(
        find(&source),
        [
            "cli::run -> commands::a",
            "client -> commands::a",
            "commands::b -> commands::a"
        ]
    );
}
