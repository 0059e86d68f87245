//! Authentication of apps that register.

pub(crate) mod admission;
pub(crate) mod builtin;
pub(crate) mod exposure;
pub(crate) mod refusals;
pub(crate) mod rights;

use async_trait::async_trait;
use nacp_link::Authorize;
use nacp_net::{HttpHeaders, Proof};
use nacp_proto::{AppId, Decl, Payload};

use crate::connections::peer::Identity;
use admission::Admission;

/// Authenticates registering apps. A peer admitted under an id receives everything queued for that
/// id.
///
/// Without a policy, every app is admitted. If the policy panics or times out, the app is asked to
/// retry later.
///
/// A policy is also asked each time an app comes online through a gateway, where there is no credential. If this app has
/// addressed that one first and has never admitted it, a refusal leaves it able to respond, and no more.
#[doc(alias("authenticator", "authentication"))]
#[async_trait]
pub trait RegisterPolicy: Send + Sync + 'static {
    /// Decides whether to admit an app, and on which terms. The future is dropped after 10 s.
    async fn decide(&self, applicant: &Applicant) -> Admission;
}

/// An authentication request: the claims and credentials of a registering app.
#[doc(alias = "AuthRequest")]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Applicant {
    /// The id that the app claims.
    pub app: AppId,
    /// The abilities and jobs that it declares.
    pub decl: Decl,
    /// Whether it claims to be a gateway.
    pub is_gateway: bool,
    /// Its credential.
    pub auth: Option<Payload>,
    /// The remote address, if known. For an app behind a gateway, this is the gateway's address.
    pub remote: Option<String>,
    /// Whether it is on this machine or in memory, and no reverse proxy has forwarded it. `false` for an app behind a gateway.
    pub is_local: bool,
    /// The identity verified by the transport. Empty for an app behind a gateway.
    pub proof: Proof,
    /// The headers of its WebSocket handshake or HTTP request. Empty on other transports and for an app behind a gateway.
    pub headers: HttpHeaders,
    /// The gateway that relays for it, if any.
    pub gateway: Option<AppId>,
}

impl Applicant {
    /// Returns everything in which it could place a guess.
    pub(crate) fn guess(&self) -> impl std::hash::Hash {
        // That header is a new nonce in each handshake.
        let headers = self
            .headers
            .iter()
            .filter(|(name, _)| *name != "sec-websocket-key");
        let auth = self.auth.as_ref().map(Payload::as_cbor);
        (
            auth,
            self.decl.to_payload().into_bytes(),
            Vec::from_iter(headers),
            (&self.proof.path, &self.proof.origin),
        )
    }

    pub(crate) fn new(authorize: Authorize, identity: Identity) -> Self {
        let (proof, headers) = if authorize.gateway.is_some() {
            Default::default()
        } else {
            (identity.proof, identity.headers)
        };
        Self {
            is_local: identity.is_local && authorize.gateway.is_none(),
            proof,
            headers,
            app: authorize.app,
            decl: authorize.info.decl,
            is_gateway: authorize.info.is_gateway,
            auth: authorize.auth,
            remote: identity.remote,
            gateway: authorize.gateway,
        }
    }
}

/// A synchronous function can serve as a policy. It returns a `Decision` or an [`Admission`].
#[async_trait]
impl<F, R> RegisterPolicy for F
where
    F: Fn(&Applicant) -> R + Send + Sync + 'static,
    R: Into<Admission>,
{
    async fn decide(&self, applicant: &Applicant) -> Admission {
        self(applicant).into()
    }
}
