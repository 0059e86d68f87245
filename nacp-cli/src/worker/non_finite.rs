//! Accepts `NaN`, `Infinity` and `-Infinity`, which are not JSON but which Python's `json` module writes by default.

/// Each word, valid JSON of the same length, and its form in a payload.
const WORDS: [[&str; 3]; 3] = [
    ["NaN", "[ ]", r#"{"$float":"NaN"}"#],
    ["Infinity", "[      ]", r#"{"$float":"inf"}"#],
    ["-Infinity", "[       ]", r#"{"$float":"-inf"}"#],
];

/// Makes the text parseable without moving any byte.
pub(super) fn mask(json: &str) -> String {
    replace(json, WORDS.map(|[word, mask, _]| (word, mask)))
}

/// Rewrites the words so that [`payload`](crate::value::payload) reads them as floats.
pub(super) fn tag(json: &str) -> String {
    replace(json, WORDS.map(|[word, _, tagged]| (word, tagged)))
}

/// Reverses [`tag`].
pub(super) fn untag(json: &str) -> String {
    replace(json, WORDS.map(|[word, _, tagged]| (tagged, word)))
}

/// Replaces texts that start outside strings.
fn replace(mut rest: &str, pairs: [(&str, &str); 3]) -> String {
    if !pairs.iter().any(|(old, _)| rest.contains(old)) {
        return rest.to_owned();
    }
    let mut replaced = String::with_capacity(rest.len());
    let (mut is_quoted, mut is_escaped) = (false, false);
    while let Some(character) = rest.chars().next() {
        if !is_quoted && let Some((old, new)) = pairs.iter().find(|(old, _)| rest.starts_with(old))
        {
            replaced.push_str(new);
            rest = &rest[old.len()..];
            continue;
        }
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        replaced.push(character);
        rest = &rest[character.len_utf8()..];
    }
    replaced
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_inside_strings_are_left_alone() {
        let json = r#"["é\"NaN\\",NaN,-Infinity]"#;
        assert_eq!(
            super::tag(json),
            r#"["é\"NaN\\",{"$float":"NaN"},{"$float":"-inf"}]"#
        );
        assert_eq!(super::untag(&super::tag(json)), json);
        assert_eq!(super::mask(json), r#"["é\"NaN\\",[ ],[       ]]"#);
    }
}
