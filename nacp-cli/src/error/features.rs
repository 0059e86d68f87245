//! What a build without some Cargo features lacks, and how to install it.

/// Installs every feature. Naming only the missing one would take others away from this build's user.
const INSTALL: &str = "cargo install --locked --path nacp-cli";

/// Each feature that adds commands, whether this build has it, and those commands.
const COMMANDS: [(&str, bool, &[&str]); 2] = [
    (
        "server",
        cfg!(feature = "server"),
        &["console", "demo", "gateway", "hub", "keys", "work"],
    ),
    ("mcp", cfg!(feature = "mcp"), &["mcp"]),
];

/// Returns the error for a command, flag or configuration key whose feature was left out.
pub(crate) fn missing(what: &str, feature: &str) -> String {
    format!(
        "{what} needs the feature `{feature}`, which this build lacks; in a checkout, run `{INSTALL}`"
    )
}

/// Returns that error if `command` was left out.
pub(crate) fn missing_command(command: &str) -> Option<String> {
    let (feature, _) = omitted().find(|(_, commands)| commands.contains(&command))?;
    Some(missing(&format!("`{command}`"), feature))
}

/// Returns the help's note on the commands that were left out, if any.
pub(crate) fn summary() -> Option<String> {
    let commands: Vec<_> = omitted().map(|(_, commands)| commands.join(" ")).collect();
    let list = commands.join(" ");
    (!list.is_empty()).then(|| format!("This build lacks: {list}\nTo add them, run: {INSTALL}"))
}

fn omitted() -> impl Iterator<Item = (&'static str, &'static [&'static str])> {
    let all = COMMANDS.into_iter();
    all.filter_map(|(feature, is_built, commands)| (!is_built).then_some((feature, commands)))
}
