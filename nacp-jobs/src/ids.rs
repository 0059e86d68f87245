//! Local identifiers. They come from one counter, so they sort by age and are never reused.

mod set;

use nacp_proto::Text;

pub use set::IdSet;

pub trait Id: Copy + std::fmt::Debug {
    fn from_number(number: u64) -> Self;

    fn number(self) -> u64;
}

macro_rules! ids {
    ($($(#[$doc:meta])+ $vis:vis $name:ident;)+) => {$(
        $(#[$doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $vis struct $name(#[doc(hidden)] pub u64);

        impl Id for $name {
            fn from_number(number: u64) -> Self {
                Self(number)
            }

            fn number(self) -> u64 {
                self.0
            }
        }
    )+};
}

ids! {
    /// A job, or a dispatched ability call, that this app has submitted.
    pub CallId;
    /// A registered job handler.
    pub HandlerId;
    /// One execution of a job handler.
    pub RunId;
    /// A job that this app owns.
    pub JobId;
    /// A request that waits for a job that this app owns.
    pub ReaderId;
    /// The workers and the queue of one dispatched name.
    pub GroupId;
}

/// Names this app's ends of a job's two streams: one to write and one to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(clippy::exhaustive_enums, reason = "a job has these two sides")]
pub enum StreamOwner {
    /// The caller writes the input and reads the output.
    Call(CallId),
    /// The handler reads the input and writes the output.
    Run(RunId),
}

/// The identity of a keyed job.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobKey {
    #[doc(hidden)]
    pub name: Text,
    #[doc(hidden)]
    pub key: Text,
    /// Whom it [belongs to](crate::owner::scope). `None` only in an earlier store.
    #[doc(hidden)]
    pub scope: Option<Text>,
}

/// Returns whether a string is a valid idempotency key: 1 to 256 bytes.
pub fn is_key(text: &str) -> bool {
    (1..=256).contains(&text.len())
}

/// The driver's number for a peer that requests wait for. See [`Endpoint::hold`](crate::Endpoint::hold).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct HoldId(pub u64);
