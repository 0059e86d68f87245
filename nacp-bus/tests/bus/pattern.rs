//! Which names a pattern matches.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use nacp_bus::{
    EventBus, Matcher, Pattern, PatternError, Segment, escape_segment, unescape_segment,
};

fn pattern(text: &str) -> Pattern {
    Pattern::parse(text).unwrap()
}

/// Pattern, name, whether they match.
const EDGES: [(&str, &str, bool); 28] = [
    ("a:*:c", "a:b:c", true),
    ("a:*:c", "a::c", true),
    ("a:*:c", "a:c", false),
    ("a:*:c", "a:b:b:c", false),
    ("a:*:c", "a:b:c:", false),
    ("a:*:c", ":a:b:c", false),
    ("*", "a", true),
    ("*", "", true),
    ("*", "a:b", false),
    ("*", ":", false),
    ("*:*", ":", true),
    ("*:*", "a:", true),
    ("*:*", ":b", true),
    ("*:*", "a:b", true),
    ("*:*", "a:b:c", false),
    ("a:*", "a", false),
    ("a:*", "a:", true),
    ("a:*", "a:b", true),
    ("a:*", "ab:c", false),
    ("", "", true),
    ("", "a", false),
    ("a:b*", "a:b*", true),
    ("a:b*", "a:bc", false),
    ("**", "a", false),
    ("**", "**", true),
    ("a.c:*", "abc:x", false),
    ("a.c:*", "a.c:x", true),
    (":", ":", true),
];

#[test]
fn a_pattern_matches_segment_by_segment() {
    for (text, name, expected) in EDGES {
        assert_eq!(
            pattern(text).matches(name),
            expected,
            "{text:?} against {name:?}"
        );
    }
}

#[test]
fn the_trie_agrees_on_every_line() {
    for (text, name, expected) in EDGES {
        let mut matcher = Matcher::new();
        matcher.insert(&pattern(text), ());
        let mut hits = 0;
        matcher.for_each_match(name, |_, ()| hits += 1);
        assert_eq!(hits, usize::from(expected), "{text:?} against {name:?}");
        assert_eq!(
            matcher.has_match(name),
            expected,
            "{text:?} against {name:?}"
        );
    }
}

#[test]
fn the_trie_agrees_with_all_lines_in_one_table() {
    let mut matcher = Matcher::new();
    for (index, (text, ..)) in EDGES.iter().enumerate() {
        matcher.insert(&pattern(text), index);
    }
    for (_, name, _) in EDGES {
        let expected: Vec<usize> = (0..EDGES.len())
            .filter(|&index| pattern(EDGES[index].0).matches(name))
            .collect();
        let mut hits = Vec::new();
        matcher.for_each_match(name, |_, &index| hits.push(index));
        assert_eq!(hits, expected, "{name:?}");
    }
}

#[test]
fn the_bus_agrees_on_every_line() {
    for (text, name, expected) in EDGES {
        let bus = EventBus::new();
        bus.listen(&pattern(text), |_| {});
        assert_eq!(
            bus.emit(name, &()).called(),
            usize::from(expected),
            "{text:?} {name:?}"
        );
        assert_eq!(
            bus.has_listener(name),
            expected,
            "{text:?} against {name:?}"
        );
    }
}

#[test]
fn a_star_in_a_name_is_a_literal_segment() {
    let bus = EventBus::new();
    let counts = ["a:*:c", "a:b:c", "*:*:*"].map(|text| {
        let count = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&count);
        bus.listen(&pattern(text), move |_| {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        count
    });
    bus.emit("a:*:c", &());
    assert_eq!(counts.map(|count| count.load(Ordering::Relaxed)), [1, 0, 1]);
}

#[test]
fn a_pattern_of_1024_bytes_is_the_longest() {
    let longest = "x".repeat(1024);
    assert!(pattern(&longest).matches(&longest));
    assert_eq!(
        Pattern::parse(&"x".repeat(1025)),
        Err(PatternError::TooLong {
            bytes: 1025,
            limit: 1024
        })
    );
}

#[test]
fn a_name_of_512_colons_has_513_empty_segments() {
    let colons = ":".repeat(512);
    assert_eq!(pattern(&colons).segments().count(), 513);
    let starred = ["*"; 512].join(":");
    let mut matcher = Matcher::new();
    matcher.insert(&pattern(&colons), "colons");
    matcher.insert(&pattern(&starred), "starred");
    for (name, expected) in [(colons, "colons"), (":".repeat(511), "starred")] {
        let mut hits = Vec::new();
        matcher.for_each_match(&name, |_, &value| hits.push(value));
        assert_eq!(hits, [expected]);
    }
}

#[test]
fn the_limit_counts_bytes_and_can_be_set() {
    assert_eq!(
        Pattern::parse_within("ä:*", 3),
        Err(PatternError::TooLong { bytes: 4, limit: 3 })
    );
    assert!(Pattern::parse_within("ä:*", 4).unwrap().matches("ä:b"));
    assert_eq!(
        Pattern::parse_within("ab", 1).unwrap_err().to_string(),
        "the pattern has 2 bytes, more than the limit of 1"
    );
}

#[test]
fn names_are_compared_byte_by_byte() {
    assert!(
        !pattern("caf\u{e9}:*").matches("cafe\u{301}:x"),
        "two spellings are two names"
    );
    assert!(!pattern("A").matches("a"));
    assert!(!pattern(" a").matches("a"));
    assert!(
        !pattern("a\0b:*").matches("a:x"),
        "a zero byte ends nothing"
    );
    assert!(pattern("a\0b:*").matches("a\0b:x"));
}

#[test]
fn a_pattern_shows_the_text_it_was_parsed_from() {
    for text in ["", ":", "a:*", "**:b", "ä::*"] {
        let parsed: Pattern = text.parse().unwrap();
        assert_eq!(parsed.to_string(), text);
        assert_eq!(parsed.as_str(), text);
        assert_eq!(parsed, pattern(text));
    }
    assert_eq!(
        format!("{:?}", pattern("a\n:*")),
        r#"Pattern("a\n:*")"#,
        "controls are escaped"
    );
}

#[test]
fn a_pattern_without_a_star_segment_is_literal() {
    for (text, expected) in [
        ("", true),
        ("a:b", true),
        ("a:b*", true),
        ("**", true),
        ("*", false),
        ("a:*", false),
    ] {
        assert_eq!(pattern(text).is_literal(), expected, "{text:?}");
    }
}

#[test]
fn segments_tell_a_star_from_a_literal() {
    let parsed = pattern("a:*::**");
    let segments: Vec<_> = parsed.segments().collect();
    let expected = [
        Segment::Literal("a"),
        Segment::Any,
        Segment::Literal(""),
        Segment::Literal("**"),
    ];
    assert_eq!(segments, expected);
}

#[test]
fn any_text_becomes_one_literal_segment_and_back() {
    for text in [
        "",
        ":",
        "*",
        "**",
        "a:b",
        "q1:process",
        "%",
        "%3A",
        "%253A",
        "ä:%",
        "a\0b",
    ] {
        let segment = escape_segment(text);
        assert_eq!(segment.split(':').count(), 1, "{text:?}");
        assert_ne!(segment, "*");
        assert_eq!(unescape_segment(&segment), text);
    }
}

#[test]
fn an_escaped_star_does_not_hear_the_others() {
    let heard = pattern(&format!("run:{}:signal", escape_segment("*")));
    assert!(heard.is_literal());
    assert!(heard.matches("run:%2A:signal"));
    assert!(!heard.matches("run:q1:signal"));
}

#[test]
fn what_was_never_escaped_is_left_alone() {
    for text in ["plain", "50%", "%7E", "%3a", "%", "%2", "%ä", "ä%"] {
        assert_eq!(unescape_segment(text), text);
    }
}
