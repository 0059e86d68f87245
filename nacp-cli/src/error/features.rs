//! What a build without some Cargo features lacks, and how to install it.

use std::sync::LazyLock;

/// Installs every feature. Naming only the missing one would take others away from this build's user.
const INSTALL: &str = "cargo install --locked --path nacp-cli";

/// Each feature, whether this build has it, and the commands that it adds.
const FEATURES: [(&str, bool, &[&str]); 9] = [
    (
        "server",
        cfg!(feature = "server"),
        &["console", "demo", "gateway", "hub", "keys", "work"],
    ),
    ("mcp", cfg!(feature = "mcp"), &["mcp"]),
    ("spool", cfg!(feature = "spool"), &["spool"]),
    (
        "store-upgrade",
        cfg!(feature = "store-upgrade"),
        &["upgrade-store"],
    ),
    ("postgres", cfg!(feature = "postgres"), &[]),
    ("nats", cfg!(feature = "nats"), &[]),
    ("validation", cfg!(feature = "validation"), &[]),
    ("deflate", cfg!(feature = "deflate"), &[]),
    ("streamable-http", cfg!(feature = "streamable-http"), &[]),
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

/// The program's version, and the features that were left out.
pub(crate) static VERSION: LazyLock<String> = LazyLock::new(|| {
    let note = omitted_names().map_or_default(|names| format!(" (without {names})"));
    env!("CARGO_PKG_VERSION").to_owned() + &note
});

/// Removes the commands that were left out from the overview, and says how to install them.
pub(crate) fn adapt_overview(page: &str) -> String {
    let Some(names) = omitted_names() else {
        return page.to_owned();
    };
    let is_built = |word: &str| missing_command(word).is_none();
    let adapt = |line: &str| match line.strip_prefix("  nacp-cli ") {
        Some(example) => is_built(example.split(' ').next()?).then(|| line.to_owned()),
        None => Some(Vec::from_iter(line.split(' ').filter(|word| is_built(word))).join(" ")),
    };
    let page = Vec::from_iter(page.lines().filter_map(adapt)).join("\n");
    format!("{page}\n\nThis build lacks the features {names}.\nTo add them, run: {INSTALL}\n")
}

fn omitted_names() -> Option<String> {
    let names = Vec::from_iter(omitted().map(|(feature, _)| feature));
    (!names.is_empty()).then(|| names.join(", "))
}

fn omitted() -> impl Iterator<Item = (&'static str, &'static [&'static str])> {
    let all = FEATURES.into_iter();
    all.filter_map(|(feature, is_built, commands)| (!is_built).then_some((feature, commands)))
}
