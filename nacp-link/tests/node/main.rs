//! Tests the node in virtual time, with a module per topic and a test per rule of the
//! specification.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test picks the variants that it looks for"
)]
#![expect(clippy::unwrap_used, reason = "whatever cannot go on fails its test")]

mod abandoning;
mod acks;
mod behind;
mod callers;
mod capacity;
mod compat;
mod conformance;
mod crossing;
mod dedup;
mod disconnect;
mod exposure;
mod fabric;
mod fast_path;
mod followers;
mod foreign;
mod forgotten;
mod gateway;
mod heartbeat;
mod interplay;
mod large;
mod liveness;
mod malformed;
mod memory;
mod online_offline;
mod overflow;
mod poison;
mod presence;
mod progress;
mod register_accepting;
mod register_dialling;
mod register_policy;
mod release_0_1;
mod replay;
mod reports;
mod requests;
mod restarts;
mod resubscribing;
mod room;
mod settings;
mod settlement;
mod several;
mod statuses;
mod streams;
mod strict;
mod subscriptions;
mod takeover;
mod telling;
mod terminate;
mod terms;
mod timers;
mod typescript;
mod unregister;
mod withdrawal;
