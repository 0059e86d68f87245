//! The ways in which a server on another machine learns who its callers are (specification, 20.1).

use nacp::auth::Secrets;

use super::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    /// The server's policy names principals.
    Principals,
    /// The server has a secret for each prefix.
    Secrets,
    /// The server admits everybody.
    Open,
    /// The server's policy names principals behind a gateway that admits everybody.
    PolicyBehindGateway,
    /// The server has no policy, and the gateway's names principals.
    GatewayWithPrincipals,
    /// The server has no policy, and the gateway has a secret for each prefix.
    GatewayWithSecrets,
    /// The server has no policy, and the gateway admits everybody.
    OpenGateway,
}

/// The app `server`, and its gateway if it has one.
pub(super) struct Served {
    pub(super) server: NApp,
    _gateway: Option<NApp>,
}

pub(super) fn with_principals(app: Builder) -> Builder {
    app.policy_with(|applicant| ready(admit(&applicant)))
}

/// The secret of `ann/1` is `ann`.
pub(super) fn with_secrets(app: Builder) -> Builder {
    let secrets = ["server", "ann/*", "bob/*"].map(|it| (id(it), it.trim_end_matches("/*")));
    app.policy(Secrets::new(secrets))
}

impl Setup {
    pub(super) const fn has_gateway(self) -> bool {
        !matches!(self, Self::Principals | Self::Secrets | Self::Open)
    }

    /// Returns whether the server itself has one.
    pub(super) const fn has_policy(self) -> bool {
        matches!(
            self,
            Self::Principals | Self::Secrets | Self::PolicyBehindGateway
        )
    }

    pub(super) const fn has_strangers(self) -> bool {
        matches!(self, Self::Open | Self::OpenGateway)
    }

    /// Returns what [`user`] says of an app such as `ann/1`.
    pub(super) fn user(self, app: &str) -> String {
        match self {
            Self::Open | Self::OpenGateway => "none".to_owned(),
            Self::Secrets | Self::GatewayWithSecrets => app.to_owned(),
            Self::Principals | Self::PolicyBehindGateway | Self::GatewayWithPrincipals => {
                format!("user:{}", prefix(app))
            }
        }
    }

    pub(super) async fn start(self, site: &Site, server: Builder) -> Served {
        let gateway = site.app("gateway").gateway().listen("gateway");
        let (server, gateway) = match self {
            Self::Principals => (with_principals(server), None),
            Self::Secrets => (with_secrets(server), None),
            Self::Open => (server.admit_everybody(), None),
            Self::PolicyBehindGateway => (with_principals(server), Some(gateway.admit_everybody())),
            Self::GatewayWithPrincipals => (server, Some(with_principals(gateway))),
            Self::GatewayWithSecrets => (server, Some(with_secrets(gateway))),
            Self::OpenGateway => (server, Some(gateway.admit_everybody())),
        };
        let server = server.auth("server").start().await.unwrap();
        let mut served = Served {
            server,
            _gateway: None,
        };
        if let Some(gateway) = gateway {
            served._gateway = Some(gateway.start().await.unwrap());
            served.server.connect("gateway@gateway").await.unwrap();
        }
        served
    }

    /// Starts an app, and connects it to the server or to its gateway.
    pub(super) async fn connect(self, client: Builder) -> NApp {
        let client = client.start().await.unwrap();
        client.connect(self.target()).await.unwrap();
        client
    }

    /// Connects an app such as `ann/1` with the credential `ann`.
    pub(super) async fn client(self, site: &Site, name: &str) -> NApp {
        self.connect(site.app(name).auth(prefix(name))).await
    }

    pub(super) const fn target(self) -> &'static str {
        match self.has_gateway() {
            true => "gateway@gateway",
            false => "server@server",
        }
    }
}

fn prefix(app: &str) -> &str {
    app.split('/').next().unwrap()
}

/// Makes a function of a [`Setup`] one test for each.
macro_rules! in_each_setup {
    ($test:ident) => {
        in_each_setup!($test: principals Principals, secrets Secrets, open Open, policy_behind_gateway PolicyBehindGateway,
            gateway_with_principals GatewayWithPrincipals, gateway_with_secrets GatewayWithSecrets, open_gateway OpenGateway);
    };
    ($test:ident: $($name:ident $setup:ident),+) => {
        mod $test {$(
            #[tokio::test(start_paused = true)]
            async fn $name() {
                crate::within_a_day(super::$test(crate::Setup::$setup)).await;
            }
        )+}
    };
}
