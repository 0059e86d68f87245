//! Asks the user at the terminal before a change.

use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _};

use tokio::task::spawn_blocking;

use super::blocking::blocking;

pub(crate) fn can_confirm() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Returns whether the user has answered yes. Without a visible question, the answer is no.
pub(crate) async fn confirm(question: &str) -> bool {
    if write!(blocking(io::stderr()), "{question} [y/N] ").is_err() {
        return false;
    }
    let answer = spawn_blocking(|| BufReader::new(blocking(io::stdin())).lines().next()?.ok());
    let answer = answer.await.ok().flatten();
    answer.is_some_and(|answer| matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}
