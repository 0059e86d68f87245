//! Recognises how an older hub refuses what it does not know.

use crate::error::failure::Failure;

/// Rewords a refusal in which the hub's decoder has `complaint`, since it would blame the job's argument.
pub(crate) fn explain(failure: &mut Failure, complaint: &str, feature: &str, release: &str) {
    if failure.kind() == Some("bad-argument") && failure.message.contains(complaint) {
        failure.message = format!("{feature} needs a hub of release {release} or later");
        failure.hint = Some("upgrade the hub; nothing was done".to_owned());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Failure, explain};
    use crate::error::exit::Exit;

    #[test]
    fn only_the_refusal_of_an_unknown_option_blames_the_release() {
        let explained = |message| {
            let mut failure = Failure::new(Exit::SaidNo, "call", "processor-rejected", message);
            failure.payload = Some(json!({"kind": "bad-argument"}));
            explain(&mut failure, "unknown field `after`", "--after", "0.2.3");
            failure.message.clone()
        };
        assert_eq!(
            explained("cannot read the argument: unknown field `after`, expected `priority`"),
            "--after needs a hub of release 0.2.3 or later"
        );
        assert_eq!(explained("missing field `path`"), "missing field `path`");
    }
}
