use textwrap::{Options, WordSplitter, wrap};

/// A text over as many lines as it takes. Words stay whole: one that is longer than a line has a line
/// of its own.
pub(super) fn wrapped(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation);
    let lines = text.lines().flat_map(|line| wrap(line, options.clone()));
    lines.map(|line| line.into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::wrapped;

    #[test]
    fn no_word_is_broken_whatever_is_in_it() {
        assert_eq!(
            wrapped("say --connect-timeout to appId-in-use", 12),
            ["say", "--connect-timeout", "to", "appId-in-use"]
        );
    }
}
