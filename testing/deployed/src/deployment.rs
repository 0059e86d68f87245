use std::future::ready;

use nacp::auth::{Allowed, Grants};
use nacp::{AppId, Builder, NApp};
use nacp_test_support::deadline::within;
use nacp_test_support::port::closed_port;
use nacp_test_support::process::allow_many_descriptors;

use crate::bystanders::Bystanders;
use crate::{Authority, Sessions, Shop as _, ShopClient, Store};

/// How clients reach the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    Direct,
    Gateway,
}

/// A server named `shop`, and its bystanders.
pub struct Deployment {
    pub server: NApp,
    pub gateway: Option<NApp>,
    pub store: Store,
    pub sessions: Sessions,
    /// Every user may use the service and hear `news:*`, and `root` may do everything.
    pub grants: Grants,
    site: Site,
    bystanders: Bystanders,
}

/// One app of a user.
#[derive(Clone)]
pub struct Tab {
    pub app: NApp,
    pub shop: ShopClient,
}

/// What outlasts a server.
struct Site {
    authority: Authority,
    route: Route,
    /// The address of the server or its gateway, which no other test takes during a restart.
    address: String,
}

impl Deployment {
    pub async fn start(route: Route) -> Self {
        Self::start_with(route, |server| server).await
    }

    /// As [`start`](Self::start), with further options or handlers for the server.
    pub async fn start_with(route: Route, configure: impl FnOnce(Builder) -> Builder) -> Self {
        allow_many_descriptors();
        let (site, store, sessions) = (Site::new(route), Store::default(), Sessions::default());
        let grants = Grants::new(Allowed::default().call("*").run("*").hear("news:*"));
        grants.set(AppId::new("user:root").unwrap(), Allowed::everything());
        let gateway = site.start_gateway().await;
        let server = configure(site.server(&store, &sessions, &grants));
        let server = site.start_server(server).await;
        let [subscriber, watcher, idler] = Bystanders::APPS.map(|app| site.open(site.client(app)));
        let bystanders = Bystanders::start([subscriber.await, watcher.await, idler.await]).await;
        store.forget_started();
        Self {
            server,
            gateway,
            store,
            sessions,
            grants,
            site,
            bystanders,
        }
    }

    /// Starts the successor of a server that has ended.
    pub async fn restart(&mut self, configure: impl FnOnce(Builder) -> Builder) {
        let server = self.site.server(&self.store, &self.sessions, &self.grants);
        self.server = self.site.start_server(configure(server)).await;
    }

    /// Returns what clients connect to.
    pub fn target(&self) -> String {
        self.site.target()
    }

    pub const fn authority(&self) -> &Authority {
        &self.site.authority
    }

    /// Returns the builder of an app such as `ann/1`, with TLS and its user's credential.
    pub fn client(&self, app: &str) -> Builder {
        self.site.client(app)
    }

    /// Starts a [client](Self::client) under `forever`, and waits until it is connected to the server or its gateway.
    pub async fn open(&self, client: Builder) -> Tab {
        self.site.open(client).await
    }

    /// Opens a client with the default options.
    pub async fn tab(&self, app: &str) -> Tab {
        self.open(self.client(app)).await
    }

    /// As [`tab`](Self::tab), for a client whose requests are not held, so that a refusal fails them at once.
    pub async fn tab_without_forever(&self, app: &str) -> Tab {
        let app = self.client(app).start().await.unwrap();
        app.connect(self.target()).await.unwrap();
        Tab::new(app)
    }

    /// Checks that the subscriber gets an event, the watcher an update, and the idler a response.
    pub async fn assert_bystanders_are_served(&mut self) {
        self.bystanders
            .assert_served(&self.server, &self.store)
            .await;
    }
}

impl Tab {
    /// Wraps an app that the test connects itself.
    pub fn new(app: NApp) -> Self {
        let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let shop = ShopClient::new(&app, "shop").with_header("traceparent", trace);
        Self { app, shop }
    }
}

impl Site {
    fn new(route: Route) -> Self {
        let authority = Authority::new();
        authority.sign("shop", 4000);
        authority.sign("gateway", 4000);
        Self {
            authority,
            route,
            address: format!("tls://{}", closed_port()),
        }
    }

    const fn listener(&self) -> &'static str {
        match self.route {
            Route::Direct => "shop",
            Route::Gateway => "gateway",
        }
    }

    fn target(&self) -> String {
        format!("{}@{}", self.listener(), self.address)
    }

    async fn start_gateway(&self) -> Option<NApp> {
        if self.route == Route::Direct {
            return None;
        }
        // Only the apps that offer compression too get it.
        let gateway = NApp::builder("gateway")
            .gateway()
            .compress()
            .tls(self.authority.tls("gateway"))
            .policy(Sessions::verify)
            .listen(&self.address);
        Some(gateway.start().await.unwrap())
    }

    fn server(&self, store: &Store, sessions: &Sessions, grants: &Grants) -> Builder {
        let sessions = sessions.clone();
        NApp::builder("shop")
            .handlers(store.clone().into_handlers())
            .tls(self.authority.tls("shop"))
            .policy_with(move |applicant| ready(sessions.admit(&applicant)))
            .rights(grants.clone())
    }

    async fn start_server(&self, server: Builder) -> NApp {
        match self.route {
            Route::Direct => server.listen(&self.address).start().await.unwrap(),
            Route::Gateway => self.connect(server.auth(&Sessions::token("shop"))).await,
        }
    }

    fn client(&self, app: &str) -> Builder {
        NApp::builder(app)
            .tls(self.authority.trusted())
            .auth(&Sessions::token(app))
    }

    async fn open(&self, client: Builder) -> Tab {
        Tab::new(self.connect(client).await)
    }

    async fn connect(&self, app: Builder) -> NApp {
        let app = app.start().await.unwrap();
        app.connect(self.target()).forever().unwrap();
        let listener = AppId::new(self.listener()).unwrap();
        within("a connection", app.wait_online(&listener))
            .await
            .unwrap();
        app
    }
}
