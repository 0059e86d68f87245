//! A policy's decision with a principal, an expiry and a value.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nacp_link::{PolicyValue, Role, Terms, Verdict as Decision};
use nacp_proto::AppId;
use tokio::runtime::Handle;

use crate::clock::{now, wall_clock_at};

/// A [`Decision`] with an optional principal, expiry and value. They are ignored unless it admits the app.
#[doc(alias("session", "claims"))]
#[derive(Debug, Clone)]
#[must_use]
pub struct Admission {
    pub(crate) decision: Decision,
    pub(crate) terms: Terms,
    /// Whether it is a refusal of something that cannot be a guess.
    pub(crate) is_logged_out: bool,
}

impl Admission {
    /// Admits the app. Unless it gets a [principal](Self::principal), its user is its app id, which the policy must have verified.
    ///
    /// Use `From` for any other [`Decision`].
    pub fn admit() -> Self {
        Decision::Admit.into()
    }

    /// Admits an app of which nothing is known. It may call and run, but lists and controls only the jobs that it waits for. All
    /// strangers share one set of idempotency keys, so theirs must be random.
    #[doc(alias("guest", "anonymous"))]
    pub fn stranger() -> Self {
        Self::with_role(Role::Stranger)
    }

    /// Admits the app as the local user.
    #[doc(hidden)]
    pub fn local() -> Self {
        Self::with_role(Role::Local)
    }

    fn with_role(role: Role) -> Self {
        let mut admission = Self::admit();
        admission.terms.role = role;
        admission
    }

    /// Lets the app share its jobs and keys with the others that have this owner, such as the prefix whose credential it has shown.
    #[doc(hidden)]
    pub fn owner(mut self, owner: AppId) -> Self {
        self.terms.owner = Some(owner);
        self
    }

    /// Refuses the app, after a delay that slows down guessing. The delay grows with each refusal of the app's address, up to 5 s.
    pub fn refuse() -> Self {
        Decision::Refuse.into()
    }

    /// Refuses the app as `unauthorized` at once, and does not count that as a guess. It neither raises nor resets the delay of
    /// [`refuse`](Self::refuse).
    ///
    /// Use it if there is no credential, or if the credential is a random token that cannot be guessed, such as an expired session's.
    /// Never use it for a wrong password or an unknown name, which could then be guessed without limit.
    #[doc(alias("anonymous", "unauthenticated"))]
    pub fn logged_out() -> Self {
        Self {
            is_logged_out: true,
            ..Self::refuse()
        }
    }

    /// Returns whether it admits, refuses or defers the app, for a policy that consults another.
    pub const fn decision(&self) -> Decision {
        self.decision
    }

    /// Names the user or account that the app acts for. It must not be a secret.
    ///
    /// If the app returns as another principal, or gains or loses one, its link is dropped first, with its backlog and running
    /// requests. A connection that this node dials has no principal. The principal `ann` owns jobs and keys as `user:ann`, and rights
    /// use that name. It may have 250 bytes.
    ///
    /// The client still chooses its app id. So this app can send it requests and notifies only if that id ends in at least 12 hex
    /// digits, lies under the principal's name as `ann/phone` does, or is [verified](Self::verified_id).
    pub fn principal(mut self, principal: impl AsRef<str>) -> Self {
        self.terms.principal = Some(principal.as_ref().into());
        self
    }

    /// States that the policy has checked that the app id belongs to the [principal](Self::principal), so that this app may address it.
    pub const fn verified_id(mut self) -> Self {
        self.terms.is_id_verified = true;
        self
    }

    /// Closes the app's connection after this time, counted from now, so that it reconnects with a fresh credential.
    ///
    /// Calls, jobs and streams continue if it is admitted again within the grace period. As on any reconnect, events in transit
    /// can be lost. If the time has passed before the app is online, it is asked to retry later. An app behind a gateway is
    /// never disconnected. `revise_policy` asks again, so pass what remains of the credential's lifetime.
    pub fn expires_in(mut self, lifetime: Duration) -> Self {
        self.terms.expiry = now().checked_add(lifetime);
        self
    }

    /// As [`expires_in`](Self::expires_in), for a date. Later changes of the system clock have no effect.
    pub fn expires_at(self, expiry: SystemTime) -> Self {
        let expiry = expiry.duration_since(UNIX_EPOCH).unwrap_or_default();
        self.expires_in(expiry.saturating_sub(wall_clock_at(now())))
    }

    /// Sets the one value that middleware and handlers get from `extension`, unless middleware attaches another of its type.
    ///
    /// A request keeps the value that its caller had on its arrival, and a keyed job that of the caller that started it. The value
    /// is not stored or sent, so a job that was restored from a store or assigned by a hub has none.
    pub fn value<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.terms.value = Some(PolicyValue::new(Attached {
            value: Some(value),
            runtime: Handle::try_current().ok(),
            release: |runtime, value| drop(runtime.spawn(async move { drop(value) })),
        }));
        self
    }
}

impl From<Decision> for Admission {
    fn from(decision: Decision) -> Self {
        Self {
            decision,
            terms: Terms::default(),
            is_logged_out: false,
        }
    }
}

/// Drops a value in a task. The node releases it under the driver's lock, which its destructor may need.
pub(crate) struct Attached<T> {
    pub(crate) value: Option<T>,
    runtime: Option<Handle>,
    /// A pointer, because readers of the value do not require `T: Send`.
    release: fn(&Handle, T),
}

impl<T> Drop for Attached<T> {
    fn drop(&mut self) {
        let runtime = self.runtime.take().or_else(|| Handle::try_current().ok());
        if let Some((runtime, value)) = runtime.zip(self.value.take()) {
            (self.release)(&runtime, value);
        }
    }
}
