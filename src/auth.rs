//! Authentication and authorization.
//!
//! An app needs a [policy](crate::Builder::policy) to listen beyond loopback. The policy decides which apps are admitted: use
//! [`Secrets`] or [`Certificates`], or implement [`RegisterPolicy`]. [`Grants`] then limit what each may call, run or subscribe to.
//!
//! For user sessions and tokens, [`policy_with`](crate::Builder::policy_with) returns an [`Admission`]: a principal, an expiry, and
//! a value for handlers. [`isolate_users`](crate::Builder::isolate_users) keeps each user's jobs and keys from the others.

pub use nacp_jobs::IsolationError;
pub use nacp_link::{
    Allowed, Grants, JobAccess, JobAction, Rights, UserId, Verdict as Decision, Wish,
};
pub use nacp_net::Proof;
pub use nacp_runtime::{Admission, Allowlist, Applicant, Certificates, RegisterPolicy, Users};

pub use crate::policy::Secrets;
