//! Authentication and authorization.
//!
//! An app needs a [policy](crate::Builder::policy) to listen beyond loopback. The policy decides which apps are admitted: use
//! [`Secrets`] or [`Certificates`], or implement [`RegisterPolicy`]. [`Grants`] then say what each may call, run, subscribe to or control.
//!
//! For user sessions and tokens, [`policy_with`](crate::Builder::policy_with) returns an [`Admission`]: a principal, an expiry, and
//! a value for handlers. Each [user](UserId) has its own jobs and idempotency keys.

pub use nacp_link::{
    Allowed, Grants, JobAccess, JobAction, Rights, UserId, Verdict as Decision, Wish,
};
pub use nacp_net::Proof;
pub use nacp_runtime::{Admission, Allowlist, Applicant, Certificates, RegisterPolicy, Users};

pub use crate::policy::Secrets;
