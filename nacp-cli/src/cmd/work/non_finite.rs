//! Accepts `NaN`, `Infinity` and `-Infinity`, which are not JSON but which Python's `json` module writes by default.

/// Each word, valid JSON of the same length, and its form in a payload.
const WORDS: [[&str; 3]; 3] = [
    ["NaN", "[ ]", r#"{"$float":"NaN"}"#],
    ["Infinity", "[      ]", r#"{"$float":"inf"}"#],
    ["-Infinity", "[       ]", r#"{"$float":"-inf"}"#],
];

/// Makes the text parseable without moving any byte.
pub(super) fn mask(json: &str) -> String {
    replace(json, |[_, mask, _]| mask)
}

/// Rewrites the words so that [`payload`](crate::value::payload) reads them as floats.
pub(super) fn tag(json: &str) -> String {
    replace(json, |[.., tagged]| tagged)
}

fn replace(mut rest: &str, choose: fn([&str; 3]) -> &str) -> String {
    let mut replaced = String::with_capacity(rest.len());
    let (mut is_quoted, mut is_escaped) = (false, false);
    while let Some(character) = rest.chars().next() {
        if !is_quoted
            && let Some(forms @ [word, ..]) =
                WORDS.into_iter().find(|[word, ..]| rest.starts_with(word))
        {
            replaced.push_str(choose(forms));
            rest = &rest[word.len()..];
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
        assert_eq!(super::mask(json), r#"["é\"NaN\\",[ ],[       ]]"#);
    }
}
