//! Replays the saved corpus of each fuzz target.
#![expect(clippy::unwrap_used, reason = "a corpus that cannot be read fails")]

use std::fs;
use std::panic::catch_unwind;
use std::path::Path;

use data_encoding::BASE64;

fn run(target: &str, check: fn(&[u8])) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("corpus/{target}.txt"));
    let corpus = fs::read_to_string(path).unwrap();
    assert!(!corpus.is_empty(), "the corpus of {target} is empty");
    for line in corpus.lines() {
        let (name, bytes) = line.split_once(' ').unwrap_or((line, ""));
        let data = BASE64.decode(bytes.as_bytes()).unwrap();
        assert!(catch_unwind(|| check(&data)).is_ok(), "{name} fails");
    }
}

#[test]
fn frames_may_be_split_anywhere() {
    run("frames", nacp_fuzz::frames);
}

#[test]
fn compressed_units_may_be_split_or_damaged_anywhere() {
    run("units", nacp_fuzz::units);
}

#[test]
fn messages_and_payloads_are_read_or_refused() {
    run("messages", nacp_fuzz::messages);
}

#[test]
#[cfg(feature = "http")]
fn http_bodies_keep_their_value_or_are_refused() {
    run("bodies", nacp_fuzz::bodies);
}

#[test]
fn strangers_change_nothing_for_honest_apps() {
    run("node", nacp_fuzz::node);
}

#[test]
fn no_segment_ends_a_link_or_leaks_memory() {
    run("streams", nacp_fuzz::streams);
}

#[test]
fn compact_messages_survive_any_truncation_or_changed_byte() {
    run("compact", |data| {
        for at in 0..data.len() {
            nacp_fuzz::compact(&data[..at]);
            let mut changed = data.to_vec();
            for byte in 0..=u8::MAX {
                changed[at] = byte;
                nacp_fuzz::compact(&changed);
            }
        }
    });
}

#[test]
fn addresses_survive_being_printed() {
    run("addresses", nacp_fuzz::addresses);
}

#[test]
fn batch_input_may_be_split_anywhere() {
    run("batch_input", nacp_fuzz::batch_input);
}

#[test]
fn any_store_is_served_or_refused() {
    run("records", nacp_fuzz::records);
}

#[test]
fn rates_are_bounded_and_ticks_ascend() {
    run("schedules", nacp_fuzz::schedules);
}

#[test]
fn any_spool_is_read_or_refused_without_a_change() {
    run("spools", |data| {
        nacp_fuzz::spools(data, |read| allocation_counter::measure(read).bytes_max);
    });
}

#[test]
fn no_error_shows_a_password() {
    run("store_urls", nacp_fuzz::store_urls);
}

#[test]
fn no_argument_becomes_an_option() {
    run("templates", nacp_fuzz::templates);
}

#[test]
fn nested_shapes_arrive_equal_or_are_refused() {
    run("values", nacp_fuzz::values);
}
