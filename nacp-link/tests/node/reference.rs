//! The node against recorded traffic of the reference implementation.
//!
//! Each recording is replayed once per app, with a node in that app's role. Given the same input
//! and commands, the node must send the same messages in the same order. `reference/differences.rs`
//! lists each intended difference with its clause of the specification. An unlisted difference
//! fails the test, and so does a listed one that does not occur.

mod act;
mod differences;
mod play;
mod recording;
mod roles;
mod shape;

use differences::{DIFFERENCES, HAND_MADE};
use play::Play;
use recording::Recording;
use roles::ROLES;

/// What a node asks a foreign peer of itself, and the ACKs of the answers, are ours everywhere
/// (specification, sections 9 and 11).
fn is_of_a_question(line: &str) -> bool {
    line.ends_with("(ours)")
}

fn assert_same(found: &[String], expected: &[(&str, &str)]) {
    let lines: Vec<&str> = expected.iter().map(|(line, _)| *line).collect();
    let unlisted: Vec<_> = found
        .iter()
        .filter(|line| !lines.contains(&line.as_str()))
        .collect();
    let absent: Vec<_> = lines
        .iter()
        .filter(|line| !found.iter().any(|other| other == *line))
        .collect();
    assert!(
        unlisted.is_empty() && absent.is_empty(),
        "not in the table:\n{unlisted:#?}\nin the table and not seen:\n{absent:#?}"
    );
}

#[test]
fn a_node_in_the_place_of_each_app_behaves_as_recorded_but_for_what_is_ours() {
    let mut found = Vec::new();
    for role in ROLES {
        let recording = Recording::load(role.file);
        found.extend(
            Play::new(role)
                .run(&recording)
                .into_iter()
                .filter(|line| !is_of_a_question(line)),
        );
    }
    assert_same(&found, DIFFERENCES);
}

#[test]
fn every_recording_with_traffic_of_apps_is_played() {
    // What is left out tells nothing of a node: decoding tables and frames.
    let left_out = [
        "i2-cbor-decode",
        "j1-hand-made-frames",
        "j2-hand-made-messages",
    ];
    for file in Recording::files() {
        let played = ROLES.iter().any(|role| role.file == file);
        assert!(played != left_out.contains(&file.as_str()), "{file}");
    }
}

#[test]
fn hand_made_messages_get_what_the_specification_says() {
    let mut found = Vec::new();
    for case in Recording::cases("j2-hand-made-messages") {
        found.extend(
            Play::of_case(&case)
                .run(&case.recording)
                .into_iter()
                .filter(|line| !is_of_a_question(line)),
        );
    }
    assert_same(&found, HAND_MADE);
}
