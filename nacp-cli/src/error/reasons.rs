//! The meaning, recovery and remedy of each reason code, used by hints and by `explain`.

mod here;
mod kinds;
mod link;
mod retired;
mod traffic;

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
        }
    }
}

pub(crate) fn find(word: &str) -> Option<&'static Known> {
    all().find(|known| known.word == word)
}

/// Looks up a reason that only earlier versions produce.
pub(crate) fn find_retired(word: &str) -> Option<&'static Known> {
    retired::RETIRED.iter().find(|known| known.word == word)
}

/// In the order in which they are met.
pub(crate) fn all() -> impl Iterator<Item = &'static Known> {
    [link::LINK, traffic::TRAFFIC, kinds::KINDS, here::HERE]
        .into_iter()
        .flatten()
}

/// The word that was probably meant.
pub(crate) fn nearest(word: &str) -> Option<&'static str> {
    let folded = fold(word);
    let words = all().map(|known| known.word);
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

    use super::{Met, all, nearest};

    #[test]
    fn each_word_is_there_once() {
        let mut words: Vec<_> = all().map(|known| known.word).collect();
        words.sort_unstable();
        let before = words.len();
        words.dedup();
        assert_eq!(words.len(), before);
    }

    /// The words of the table of reasons in a source of the node.
    fn reasons_of(source: &str) -> Vec<String> {
        let source = format!("{}/../nacp-link/src/{source}", env!("CARGO_MANIFEST_DIR"));
        let source = std::fs::read_to_string(source).unwrap();
        let (_, table) = source.split_once("\nreasons! {\n").unwrap();
        let (table, _) = table.split_once("\n}").unwrap();
        let words = table.lines().filter_map(|line| line.split('"').nth(1));
        words.map(str::to_owned).collect()
    }

    #[test]
    fn exactly_the_reasons_that_exist_can_be_explained() {
        let faults = "version-mismatch bad-magic frame-too-small frame-too-large \
            frame-size-mismatch frame-out-of-bounds overlapping-frame reassembly-timeout \
            decode-failed transport-error message-too-large total-size-changed write-stalled \
            handshake-timeout limit-reached non-binary-frame \
            handshake-failed unknown-issuer other-name distrusted";
        let registers = "response-timeout expect-mismatch transport-closed malformed dual-gateway \
            unauthorized appId-in-use";
        let answers = "no-processor processor-failed processor-rejected unknown-subscription \
            not-exposed bad-target-sub-name key-in-use no-route stream-overflow";
        let kinds = "not-found bad-argument permanent panicked aborted \
            timed-out worker-lost expired quarantined unsupported dependency-failed";
        let lists = [faults, registers, answers, kinds].into_iter();
        let mut exist: BTreeSet<String> = lists
            .flat_map(str::split_whitespace)
            .map(str::to_owned)
            .collect();
        exist.extend(reasons_of("report.rs"));
        exist.extend(reasons_of("undelivered.rs"));
        // The CLI had this reason before the library, and keeps its category.
        let known = all().filter(|known| known.met != Met::Here || known.word == "unreachable");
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
