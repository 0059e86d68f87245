//! Nested shapes arrive equal, and so do those that 0.2.7 has sent or stored (specification, 3.1.8).

use nacp_proto::Payload;
use sha2::{Digest as _, Sha256};

use super::form::Form;
use super::node::Node;

/// The values that arrived equal in 0.2.7, as it wrote them.
const RECORDING: &str = include_str!("../../vectors/values-0.2.7.txt");

/// The recording names its values by their seeds, so this must not change.
fn node(seed: u64) -> Node {
    let mut state: [u8; 32] = Sha256::digest(seed.to_be_bytes()).into();
    let mut next = || {
        state = Sha256::digest(state).into();
        u64::from_be_bytes(*state.first_chunk().unwrap())
    };
    Node::build(&mut next, 4)
}

fn recording() -> impl Iterator<Item = (Node, &'static str, Payload)> {
    RECORDING
        .lines()
        .filter(|it| !it.starts_with('#'))
        .map(|line| {
            let words = Vec::from_iter(line.split(' '));
            let payload = Payload::from_received(hex::decode(words[2]).unwrap()).unwrap();
            (node(words[0].parse().unwrap()), words[1], payload)
        })
}

#[test]
fn any_nesting_of_shapes_arrives_equal_unless_json_fails_too() {
    let mut arrived = 0;
    for seed in 0..5000 {
        let sent = node(seed);
        if Payload::new(&sent).unwrap().decode().as_ref() == Ok(&sent) {
            arrived += 1;
            continue;
        }
        let json = serde_json::to_string(&sent).unwrap();
        let through_json = serde_json::from_str(&json).ok();
        assert!(json.contains("Huge"), "seed {seed}: {json}");
        assert_ne!(through_json, Some(sent), "seed {seed}");
    }
    // The others have an `i128` in serde's buffer.
    assert_eq!(arrived, 4877);
}

#[test]
fn what_the_last_release_has_written_decodes_to_the_same_value_and_arrives_equal() {
    for (value, _, payload) in recording() {
        assert_eq!(payload.decode().as_ref(), Ok(&value));
        assert_eq!(Payload::new(&value).unwrap().decode(), Ok(value));
    }
    assert_eq!(recording().count(), 564);
}

#[test]
fn the_binary_form_is_that_of_the_recording() {
    for (value, form, payload) in recording() {
        let form = if form == "binary" {
            Form::Binary
        } else {
            Form::Quoted
        };
        assert_eq!(form.encode(&value), Ok(payload), "{value:?}");
    }
}
