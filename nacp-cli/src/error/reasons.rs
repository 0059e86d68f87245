//! The meaning, recovery and remedy of each reason code, used by hints and by `explain`.

mod causes;
mod here;
mod kinds;
mod link;
mod traffic;
mod waits;

use serde::Serialize;

/// One reason.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Known {
    /// The word on the wire or in a report.
    pub(crate) word: &'static str,
    /// Where it is met.
    pub(crate) met: Met,
    pub(crate) meaning: &'static str,
    /// When the condition clears without intervention.
    pub(crate) heals: &'static str,
    /// What to try.
    pub(crate) advice: &'static str,
}

/// Where a reason is met.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Met {
    Transport,
    Register,
    Answer,
    Send,
    Report,
    Here,
    Link,
    Wait,
}

impl Met {
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::Transport => "a connection error",
            Self::Register => "a registration failure",
            Self::Answer => "an error response",
            Self::Send => "a delivery failure",
            Self::Report => "a diagnostic report",
            Self::Here => "an error from nacp-cli",
            Self::Link => "a link's change of state",
            Self::Wait => "why a job waits",
        }
    }
}

/// Looks up the reason of a failure.
pub(crate) fn find(word: &str) -> Option<&'static Known> {
    failures().find(|known| known.word == word)
}

/// The causes of a link's changes, and the reasons for which a job waits. A failure may have the same word.
pub(crate) fn states() -> impl Iterator<Item = &'static Known> {
    causes::CAUSES.iter().chain(waits::WAITS)
}

/// In the order in which they are met.
pub(crate) fn failures() -> impl Iterator<Item = &'static Known> {
    [link::LINK, traffic::TRAFFIC, kinds::KINDS, here::HERE]
        .into_iter()
        .flatten()
}

/// The word that was probably meant.
pub(crate) fn nearest(word: &str) -> Option<&'static str> {
    let folded = fold(word);
    let words = failures().chain(states()).map(|known| known.word);
    words
        .map(|candidate| (distance(&folded, &fold(candidate)), candidate))
        .min()
        .filter(|(distance, _)| *distance <= 3)
        .map(|(_, candidate)| candidate)
}

fn fold(word: &str) -> String {
    let letters = word.chars().filter(|letter| letter.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

/// How many letters must change (Levenshtein).
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, from) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, to) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(from != *to);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use super::{Met, failures, nearest, states};

    #[test]
    fn each_word_is_there_once() {
        let mut words: Vec<_> = failures().map(|known| known.word).collect();
        words.sort_unstable();
        let before = words.len();
        words.dedup();
        assert_eq!(words.len(), before);
    }

    /// The words of the table of reasons in a source of the node.
    fn reasons_of(source: &str) -> Vec<String> {
        words_of(&format!("../nacp-link/src/{source}"), "\nreasons! {\n")
    }

    /// Returns the first string of each line from `start` to the end of its item.
    fn words_of(path: &str, start: &str) -> Vec<String> {
        let source = source(&Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
        let (_, table) = source.split_once(start).unwrap();
        let (table, _) = table.split_once("\n}").unwrap();
        let words = table.lines().filter_map(|line| line.split('"').nth(1));
        words.map(str::to_owned).collect()
    }

    /// Returns the text of a file, or of all files under a folder.
    fn source(path: &Path) -> String {
        match fs::read_dir(path) {
            Ok(entries) => entries.map(|it| source(&it.unwrap().path())).collect(),
            Err(_) => fs::read_to_string(path).unwrap(),
        }
    }

    #[track_caller]
    fn assert_explained(words: impl IntoIterator<Item = impl Into<String>>, sample: &str) {
        let mut words: Vec<String> = words.into_iter().map(Into::into).collect();
        assert!(words.iter().any(|word| word == sample), "{words:?}");
        words.retain(|word| failures().chain(states()).all(|known| known.word != word));
        assert_eq!(words, [""; 0]);
    }

    #[test]
    fn every_cause_of_a_link_can_be_explained() {
        assert_explained(
            words_of("../nacp-link/src/change.rs", "\ncauses! {\n"),
            "principal-changed",
        );
        assert_explained(
            words_of("src/commands/watch.rs", "\nfn cause("),
            "beat-timeout",
        );
    }

    #[test]
    fn every_reason_for_waiting_can_be_explained() {
        let (source, _) = include_str!("../client/jobs/waiting.rs")
            .split_once("#[cfg(test)]")
            .unwrap();
        let strings = source.split('"').skip(1).step_by(2);
        assert_explained(strings.filter(|it| !it.contains(' ')), "no-worker");
    }

    #[test]
    fn every_reason_that_a_failure_spells_out_can_be_explained() {
        let source = source(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
        for (call, position, sample) in [
            ("Failure::new", 2, "foreign"),
            ("cannot_connect", 0, "connect-timeout"),
        ] {
            let call = format!("{call}(");
            let reasons = source.split(&call).skip(1).filter_map(|arguments| {
                let reason = arguments.split(',').nth(position)?.trim();
                reason.strip_circumfix('"', '"')
            });
            assert_explained(reasons, sample);
        }
    }

    #[test]
    fn exactly_the_reasons_that_exist_can_be_explained() {
        let faults = "version-mismatch bad-magic frame-too-small frame-too-large \
            frame-size-mismatch frame-out-of-bounds overlapping-frame reassembly-timeout \
            decode-failed transport-error message-too-large total-size-changed write-stalled \
            handshake-timeout limit-reached non-binary-frame inflate-failed \
            handshake-failed unknown-issuer other-name distrusted";
        let registers = "response-timeout expect-mismatch transport-closed malformed dual-gateway \
            multi-gateway unauthorized appId-in-use";
        let answers = "no-processor processor-failed processor-rejected unknown-subscription \
            not-exposed bad-target-sub-name key-in-use no-route stream-overflow";
        let kinds = "not-found bad-argument permanent panicked aborted \
            timed-out worker-lost expired unknown-here quarantined unsupported dependency-failed";
        let lists = [faults, registers, answers, kinds].into_iter();
        let mut exist: BTreeSet<String> = lists
            .flat_map(str::split_whitespace)
            .map(str::to_owned)
            .collect();
        exist.extend(reasons_of("report.rs"));
        exist.extend(reasons_of("undelivered.rs"));
        // The library has this reason too, but `explain` lists it as the CLI's.
        let known =
            failures().filter(|known| known.met != Met::Here || known.word == "unreachable");
        let known: BTreeSet<_> = known.map(|known| known.word.to_owned()).collect();
        assert_eq!(known, exist);
    }

    #[test]
    fn a_slip_of_the_pen_finds_the_word() {
        assert_eq!(nearest("appid_in_use"), Some("appId-in-use"));
        assert_eq!(nearest("bad-magick"), Some("bad-magic"));
        assert_eq!(nearest("something else entirely"), None);
    }
}
