//! Invariants that must hold for any input.
//!
//! Each function takes a fuzzer's input and panics if an invariant is violated. `cargo fuzz`
//! searches for such inputs; `tests/corpus.rs` replays the saved corpus on any toolchain.
#![expect(clippy::unwrap_used, reason = "whatever cannot go on is a finding")]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a check picks the variants that it looks for"
)]

mod addresses;
mod batch_input;
#[cfg(feature = "http")]
mod bodies;
mod compact;
mod frames;
mod input;
mod messages;
mod node;
mod proxies;
mod records;
mod schedules;
mod spools;
mod store_urls;
mod streams;
mod templates;
mod units;
mod values;

// The sources that `proxies` includes import these from the root of their crate.
#[expect(unreachable_pub, reason = "public in its own crate")]
#[expect(rustdoc::broken_intra_doc_links, reason = "links into its own crate")]
#[expect(dead_code, reason = "only a dial has some of these errors")]
#[path = "../../nacp-net/src/error/proxy.rs"]
mod error;
#[expect(unreachable_pub, reason = "public in its own crate")]
#[path = "../../nacp-net/src/ip_range.rs"]
mod ip_range;

pub use addresses::addresses;
pub use batch_input::batch_input;
#[cfg(feature = "http")]
pub use bodies::bodies;
pub use compact::compact;
pub use frames::frames;
pub use messages::messages;
pub use node::node;
pub use records::records;
pub use schedules::schedules;
pub use spools::spools;
pub use store_urls::store_urls;
pub use streams::streams;
pub use templates::templates;
pub use units::units;
pub use values::values;
