//! Warns of options that have no effect.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};

use crate::ui::output::Notes;

/// A process has one command line, and some rules apply only once a command has resolved its target.
static OF_PROCESS: Mutex<Option<(TypedOptions, Notes)>> = Mutex::new(None);

/// The options on the command line, by their long names. A value from the environment, a context or a default serves many
/// commands, so it is not among them.
#[derive(Debug)]
pub(crate) struct TypedOptions {
    /// Those without a warning so far.
    names: BTreeSet<String>,
    warnings: Vec<String>,
}

impl TypedOptions {
    pub(crate) fn new<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self {
            names: names.into_iter().map(str::to_owned).collect(),
            warnings: Vec::new(),
        }
    }

    /// Makes these the options of the process, and prints their warnings so far.
    pub(crate) fn install(self, notes: Notes) {
        *OF_PROCESS.lock().unwrap_or_else(PoisonError::into_inner) = Some((self, notes));
        Self::check(|_| {});
    }

    /// Applies rules to the options of the process, and prints their warnings.
    pub(crate) fn check(rules: impl FnOnce(&mut Self)) {
        let mut installed = OF_PROCESS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((options, notes)) = &mut *installed {
            rules(options);
            for warning in options.take_warnings() {
                notes.warning(warning);
            }
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Exempts these options from later rules.
    pub(crate) fn used(&mut self, names: &[&str]) {
        self.names.retain(|name| !names.contains(&name.as_str()));
    }

    /// Warns that these options have no effect `when`, which is a phrase such as "with --listen".
    pub(crate) fn unused(&mut self, names: &[&str], when: impl Display) {
        self.warn(names, &format!("has no effect {when}"));
    }

    /// Warns of each of these options that was typed, unless it has a warning already.
    pub(crate) fn warn(&mut self, names: &[&str], predicate: &str) {
        let typed = names.iter().filter(|name| self.names.remove(**name));
        self.warnings
            .extend(typed.map(|name| format!("--{name} {predicate}")));
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }
}
