//! Tests the node in virtual time, with a module per topic and a test per rule of the
//! specification.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test picks the variants that it looks for"
)]
#![expect(clippy::unwrap_used, reason = "whatever cannot go on fails its test")]

mod abandoning;
mod absences;
mod acks;
mod at_most_once;
mod backpressure;
mod behind;
mod busy;
mod callers;
mod capacity;
mod compression;
mod conformance;
mod crossing;
mod declarations;
mod dedup;
mod departures;
mod disconnect;
mod exposure;
mod fabric;
mod fast_path;
mod flush;
mod foreign;
mod foreign_senders;
mod frozen_readers;
mod gateway;
mod heartbeat;
mod isolation;
mod large;
mod liveness;
mod long_routes;
mod malformed;
mod many_links;
mod memory;
mod online_offline;
mod overflow;
mod parts;
mod poison;
mod presence;
mod progress;
mod readmission;
mod reference;
mod register_accepting;
mod register_dialling;
mod register_policy;
mod replay;
mod reports;
mod requests;
mod restarts;
mod resubscribing;
mod senders;
mod session_loss;
mod settings;
mod settlement;
mod slow;
mod statuses;
mod strangers;
mod streams;
mod strict;
mod structure;
mod subscriptions;
mod takeover;
mod terminate;
mod terms;
mod timers;
mod turns;
mod typescript;
mod unregister;
mod users;
mod versions;
mod withdrawal;
