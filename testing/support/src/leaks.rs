//! Finds the entries of an endpoint's tables in its derived `Debug` output, which also covers tables that are added later.
//!
//! A search in text finds nothing once a type is renamed or stops printing its fields. So each simulation also uses [`Sightings`]
//! to show that the search finds the entries of requests that are still running.

use std::collections::BTreeSet;

use nacp_jobs::Endpoint;

/// A field of the endpoint, and the text that shows an entry in it.
type Entry = (String, &'static str);

/// These show an entry in any field.
const IDS: &[&str] = &[
    "CallId(",
    "JobId(",
    "ReaderId(",
    "RunId(",
    "Segment(",
    "StreamId {",
    "Terms {",
];

/// What each machine has while it works, and must have removed afterwards.
const ENTRIES: &[(&str, &[&str])] = &[
    ("caller", &["CallId(", "WorkerCalls {"]),
    // A group stays while it has workers, which continue to take turns.
    ("dispatcher", &["CallId(", "workers: {}"]),
    (
        "holder",
        &["CallId(", "Queue {", "StreamId {", "Terms {", "Token("],
    ),
    ("hub", &["JobId(", "ReaderId("]),
    ("io", &["CallId(", "Segment("]),
    ("streams", &["CallId(", "RunId("]),
    ("worker", &["JobId(", "ReaderId(", "RunId(", BUSY_SLOT]),
];

/// Shows an entry only before a number other than 0.
const BUSY_SLOT: &str = " busy: ";

/// Describes what is left in an endpoint that should be idle.
pub fn find(endpoint: &Endpoint) -> Option<String> {
    let entries = entries(endpoint);
    (!entries.is_empty())
        .then(|| format!("state is leaked: {} {entries:?}", endpoint.node().app_id()))
}

/// The kinds of entry that the search has yet to find during a run.
pub struct Sightings(BTreeSet<Entry>);

impl Sightings {
    /// Runs seeds until they have shown every kind of entry of these machines.
    pub fn require(machines: &[&str], run: impl Fn(u64, &mut Self)) {
        let mut missing = Self(BTreeSet::new());
        for machine in machines {
            let texts = texts_of(machine).expect(machine).iter();
            missing
                .0
                .extend(texts.map(|text| ((*machine).to_owned(), *text)));
        }
        for seed in 0..20 {
            run(seed, &mut missing);
            if missing.0.is_empty() {
                return;
            }
        }
        panic!("the search for leaks is blind to {:?}", missing.0);
    }

    pub fn inspect(&mut self, endpoint: &Endpoint) {
        for entry in entries(endpoint) {
            self.0.remove(&entry);
        }
    }
}

fn texts_of(machine: &str) -> Option<&'static [&'static str]> {
    let (_, texts) = ENTRIES.iter().find(|(name, _)| *name == machine)?;
    Some(texts)
}

fn entries(endpoint: &Endpoint) -> BTreeSet<Entry> {
    let mut entries = BTreeSet::new();
    for (name, value) in fields(&format!("{endpoint:?}")) {
        let texts = IDS.iter().chain(texts_of(name).unwrap_or_default());
        let shown = texts.filter(|text| shows(value, text));
        entries.extend(shown.map(|text| (name.to_owned(), *text)));
    }
    entries
}

fn shows(value: &str, text: &str) -> bool {
    let mut found = value.split(text).skip(1);
    found.any(|rest| text != BUSY_SLOT || !rest.starts_with('0'))
}

/// Splits a struct's `Debug` output into the names and values of its own fields.
fn fields(text: &str) -> Vec<(&str, &str)> {
    let (mut fields, mut start) = (Vec::new(), text.find('{').unwrap() + 1);
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    for (at, byte) in text.bytes().enumerate().skip(start) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b',' | b'}' if depth == 0 => {
                fields.push(text[start..at].trim().split_once(": ").unwrap());
                start = at + 1;
            }
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
    assert_eq!(start, text.len(), "the brackets do not match: {text}");
    fields
}
