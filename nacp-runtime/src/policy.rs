//! Authentication of apps that register.

use async_trait::async_trait;
use nacp_link::{Authorize, Verdict as Decision};
use nacp_net::{HttpHeaders, Proof};
use nacp_proto::{AppId, Decl, Payload};

/// Decides who may come in. Whoever is admitted as an app *is* that app, and gets what waits
/// for it.
///
/// Without one everybody may. If it panics, or does not decide in time, the app is to try again later.
#[async_trait]
pub trait RegisterPolicy: Send + Sync + 'static {
    /// Decides about one app, which waits meanwhile. After 10 s the future is dropped.
    async fn decide(&self, applicant: &Applicant) -> Decision;
}

/// An app that wants to come in.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Applicant {
    /// Its name, as it says.
    pub app: AppId,
    /// What it declares.
    pub decl: Decl,
    /// Whether it says it is a gateway.
    pub is_gateway: bool,
    /// Its credential.
    pub auth: Option<Payload>,
    /// Where its connection comes from, if the transport knows; of an app behind a gateway, the gateway's.
    pub remote: Option<String>,
    /// What its connection proves; of an app behind a gateway, nothing.
    pub proof: Proof,
    /// The headers of its WebSocket handshake. Empty on other transports and for an app behind a gateway.
    pub headers: HttpHeaders,
    /// The gateway that it comes through, if it does.
    pub gateway: Option<AppId>,
    #[doc(hidden)]
    #[deprecated(note = "use `proof` and `remote`")]
    #[expect(deprecated, reason = "a field of 0.1")]
    pub trust: nacp_proto::Trust,
}

impl Applicant {
    #[expect(deprecated, reason = "fills the field of 0.1")]
    pub(crate) fn new(
        authorize: Authorize,
        remote: Option<String>,
        proof: Proof,
        headers: HttpHeaders,
        is_proven: bool,
    ) -> Self {
        let is_behind_gateway = authorize.gateway.is_some();
        let (proof, headers) = if is_behind_gateway {
            Default::default()
        } else {
            (proof, headers)
        };
        Self {
            proof,
            headers,
            trust: if is_proven && !is_behind_gateway {
                nacp_proto::Trust::Proven
            } else {
                nacp_proto::Trust::Unproven
            },
            app: authorize.app,
            decl: authorize.info.decl,
            is_gateway: authorize.info.is_gateway,
            auth: authorize.auth,
            remote,
            gateway: authorize.gateway,
        }
    }
}

/// A function that decides is a policy.
#[async_trait]
impl<F> RegisterPolicy for F
where
    F: Fn(&Applicant) -> Decision + Send + Sync + 'static,
{
    async fn decide(&self, applicant: &Applicant) -> Decision {
        self(applicant)
    }
}
