//! Authentication and authorization.
//!
//! An app needs a [policy](crate::Builder::policy) to listen beyond loopback. The policy decides which apps are admitted: use
//! [`Secrets`] or [`Certificates`], or implement [`RegisterPolicy`]. [`Grants`] then limit what each may call, run or subscribe to.

pub use nacp_link::{Allowed, Grants, JobAccess, JobAction, Rights, Verdict as Decision, Wish};
pub use nacp_net::Proof;
pub use nacp_runtime::{Allowlist, Applicant, Certificates, RegisterPolicy, Users};

pub use crate::policy::Secrets;
