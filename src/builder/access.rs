//! The builder's options for who may connect, and for this app's own credential.

use std::sync::Arc;

use async_trait::async_trait;
use nacp_link::Rights;
use nacp_proto::Payload;
use nacp_runtime::{Admission, Applicant};
use serde::Serialize;

use super::{Builder, StartError};
use crate::auth::RegisterPolicy;
use crate::connect::auth_supplier;

/// # Authentication and authorization
impl Builder {
    /// Sets the policy that authenticates registering apps, and so names each one's [user](crate::auth::UserId). A user may call
    /// every handler, and has its own jobs and idempotency keys. Anything more needs [`rights`](Self::rights).
    ///
    /// Without a policy, only apps on this machine are served. They are one user, which may do everything.
    #[doc(alias("authentication", "isolate_users", "tenant"))]
    pub fn policy(mut self, policy: impl RegisterPolicy) -> Self {
        self.options.policy = Some(Arc::new(policy));
        self
    }

    /// Sets an async function as the [policy](Self::policy). Its [`Admission`] can have a principal, an expiry, and a value for
    /// handlers. If it panics or takes over 10 s, the app is asked to retry later.
    ///
    /// It is also asked each time an app comes online through a gateway, where there is no credential.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use nacp::auth::{Admission, Applicant};
    /// use nacp::{AbilityContext, HandlerError, NApp};
    ///
    /// #[derive(Clone)]
    /// struct User(String);
    ///
    /// // `verify` looks up a random session token.
    /// # async fn verify(_: &Applicant) -> Option<(User, Duration)> { None }
    /// let server = NApp::builder("server")
    ///     .policy_with(async |applicant: Applicant| match verify(&applicant).await {
    ///         Some((user, left)) => Admission::admit().principal(&user.0).expires_in(left).value(user),
    ///         None => Admission::logged_out(),
    ///     })
    ///     .ability("whoami", async |ctx: AbilityContext, (): ()| {
    ///         Ok::<_, HandlerError>(ctx.extension::<User>().map(|user| user.0))
    ///     });
    /// ```
    #[doc(alias("session", "principal"))]
    pub fn policy_with<Fut>(self, policy: impl Fn(Applicant) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = Admission> + Send + 'static,
    {
        self.policy(AsyncPolicy(policy))
    }

    /// Sets the permissions of admitted apps, as [`Grants`](crate::auth::Grants) or a function. They replace the defaults, so they must
    /// also allow calling and running. A check that panics denies the action.
    #[doc(alias("authorization", "permissions"))]
    pub fn rights(self, rights: impl Rights + 'static) -> Self {
        let rights: Arc<dyn Rights> = Arc::new(nacp_runtime::deny_on_panic(rights));
        self.config(|config| config.rights(Some(rights)))
    }

    /// Serves clients anywhere without authentication. Each is a [stranger](Admission::stranger), also on this machine, and can claim any
    /// app id.
    #[doc(alias = "insecure")]
    pub const fn admit_everybody(mut self) -> Self {
        self.options.exposure.admits_everybody = true;
        self
    }

    /// Sets the credential that this app presents when it connects.
    pub fn auth(mut self, credential: &(impl Serialize + ?Sized)) -> Self {
        match Payload::new(credential) {
            Ok(credential) => {
                (self.options.auth, self.options.auth_with) = (Some(credential), None)
            }
            Err(error) => self = self.fail(StartError::Auth(error)),
        }
        self
    }

    /// Replaces [`auth`](Self::auth) with a function that is called before each connection attempt, including reconnects.
    ///
    /// Attempts follow each other quickly during an outage, so the function should cache a token that is costly to get. If it
    /// fails, panics or times out, the attempt fails with [`ConnectError::Credential`](crate::ConnectError::Credential), which
    /// is retried like an unreachable peer. It is not called for a target without an app id.
    ///
    /// It has 10 s. If both `connect_timeout` and `ack_timeout` are longer, but under a day, it has the shorter of them.
    ///
    /// ```
    /// # async fn fetch_token() -> std::io::Result<String> { Ok(String::new()) }
    /// let builder = nacp::NApp::builder("agent").auth_with(fetch_token);
    /// ```
    #[doc(alias("token", "refresh"))]
    pub fn auth_with<F, T, E>(mut self, credential: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Serialize,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.options.auth_with = Some(auth_supplier(credential));
        self
    }

    /// Allows sending credentials, HTTP headers, a URL's query and a proxy's password unencrypted to other machines.
    /// By default, [`connect`](crate::NApp::connect) fails instead.
    pub const fn expose_auth(mut self) -> Self {
        self.options.exposes_auth = true;
        self
    }
}

struct AsyncPolicy<F>(F);

#[async_trait]
impl<F, Fut> RegisterPolicy for AsyncPolicy<F>
where
    F: Fn(Applicant) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Admission> + Send + 'static,
{
    async fn decide(&self, applicant: &Applicant) -> Admission {
        self.0(applicant.clone()).await
    }
}
