//! Asks the user at the terminal before a change.

use std::io::{self, IsTerminal as _, Write as _};

use tokio::task::spawn_blocking;

pub(crate) fn can_confirm() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Returns whether the user has answered yes. Without a visible question, the answer is no.
pub(crate) async fn confirm(question: &str) -> bool {
    if write!(io::stderr(), "{question} [y/N] ").is_err() {
        return false;
    }
    let answer = spawn_blocking(|| io::stdin().lines().next()?.ok());
    let answer = answer.await.ok().flatten();
    answer.is_some_and(|answer| matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}
