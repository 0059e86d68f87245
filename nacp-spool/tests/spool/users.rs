//! A payment at a kiosk runs only as the user that has made it (specification, 19.7).

use std::assert_matches;
use std::future::ready;
use std::sync::{Arc, Mutex};

use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::connection::MemoryTransport;
use nacp::service::DetachedCall;
use nacp::{AbilityContext, AppId, HandlerError, NApp, Payload};
use nacp_spool::{Builder, Destination, Overflow, SendError, Snapshot, Spool, Warning};
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::site::{SECOND, drain};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    Direct,
    Gateway,
    /// To any of two banks.
    Any,
    AnyBehindGateway,
}

const ROUTES: [Route; 4] = [
    Route::Direct,
    Route::Gateway,
    Route::Any,
    Route::AnyBehindGateway,
];

impl Route {
    const fn banks(self) -> &'static [&'static str] {
        match self {
            Self::Direct | Self::Gateway => &["bank"],
            Self::Any | Self::AnyBehindGateway => &["bank/1", "bank/2"],
        }
    }

    const fn has_gateway(self) -> bool {
        matches!(self, Self::Gateway | Self::AnyBehindGateway)
    }
}

#[derive(Clone, Copy)]
enum Handler {
    Pays,
    Fails,
    Hangs,
    Refuses,
}

/// The token is the principal. An app without one is admitted by its id.
fn session(applicant: &Applicant) -> Admission {
    let token = applicant
        .auth
        .as_ref()
        .and_then(|it| it.decode::<String>().ok());
    match token.filter(|it| !it.is_empty()) {
        Some(token) => Admission::admit().principal(token),
        None => Admission::admit(),
    }
}

struct Town {
    route: Route,
    network: MemoryTransport,
    folder: TempDir,
    token: watch::Sender<&'static str>,
    handler: Arc<Mutex<Handler>>,
    /// Each call that has reached a handler, as its user and its amount.
    calls: Arc<Mutex<Vec<String>>>,
    servers: Vec<NApp>,
}

struct Kiosk {
    app: NApp,
    spool: Spool,
}

impl Town {
    fn new(route: Route) -> Self {
        Self {
            route,
            network: MemoryTransport::new(),
            folder: tempfile::tempdir().unwrap(),
            token: watch::Sender::new(""),
            handler: Arc::new(Mutex::new(Handler::Pays)),
            calls: Arc::default(),
            servers: Vec::new(),
        }
    }

    fn builder(&self, name: &str) -> nacp::Builder {
        NApp::builder(name).transport(self.network.clone())
    }

    fn bank(&self, name: &str) -> nacp::Builder {
        let (calls, handler) = (Arc::clone(&self.calls), Arc::clone(&self.handler));
        self.builder(name)
            .ability("pay", move |ctx: AbilityContext, amount: u32| {
                let user = ctx.user().unwrap().to_string();
                let user = user.strip_prefix("user:").unwrap_or("nobody");
                calls.lock().unwrap().push(format!("{user} {amount}"));
                let handler = *handler.lock().unwrap();
                async move {
                    match handler {
                        Handler::Pays => Ok(()),
                        Handler::Fails => Err(HandlerError::rejected("later")),
                        Handler::Hangs => std::future::pending().await,
                        Handler::Refuses => Err(HandlerError::permanent("no")),
                    }
                }
            })
    }

    async fn listen(&mut self, builder: nacp::Builder, address: &str) {
        let builder = builder.policy_with(|applicant| ready(session(&applicant)));
        (self.servers).push(builder.listen(address).start().await.unwrap());
    }

    async fn start_servers(&mut self) {
        if self.route.has_gateway() {
            let rights = Grants::new(Allowed::default().call("*"));
            rights.set(
                AppId::new("bank/*").unwrap(),
                Allowed::default().offer("pay"),
            );
            let gateway = self.builder("gateway").gateway().rights(rights);
            self.listen(gateway, "gateway").await;
        }
        for (number, name) in self.route.banks().iter().enumerate() {
            if self.route.has_gateway() {
                let bank = self.bank(name).start().await.unwrap();
                bank.connect("gateway@gateway").await.unwrap();
                self.servers.push(bank);
            } else {
                self.listen(self.bank(name), &format!("bank{number}")).await;
            }
        }
        settle().await;
    }

    /// Returns once the kiosk has dropped its links.
    async fn stop_servers(&mut self) {
        for server in self.servers.drain(..) {
            server.terminate().await;
        }
        settle().await;
    }

    async fn kiosk(&self, token: &'static str) -> Kiosk {
        self.kiosk_with(token, |it| it).await
    }

    async fn kiosk_with(&self, token: &'static str, options: fn(Builder) -> Builder) -> Kiosk {
        self.token.send_replace(token);
        let current = self.token.subscribe();
        let app = self
            .builder("kiosk/*")
            .auth_with(move || ready(anyhow::Ok(*current.borrow())));
        let app = app.start().await.unwrap();
        if self.route.has_gateway() {
            app.connect("gateway@gateway").forever().unwrap();
        } else {
            for (number, name) in self.route.banks().iter().enumerate() {
                app.connect(format!("{name}@bank{number}"))
                    .forever()
                    .unwrap();
            }
        }
        let spool = options(Spool::builder(&app, self.folder.path())).open();
        let spool = spool.await.unwrap();
        settle().await;
        Kiosk { app, spool }
    }

    fn log_in(&self, kiosk: &Kiosk, token: &'static str) {
        self.token.send_replace(token);
        kiosk.app.reauthenticate();
    }

    fn payment(&self, amount: u32) -> DetachedCall {
        let named = (self.route.banks().len() == 1).then(|| AppId::new("bank").unwrap());
        DetachedCall::new(named, "pay", Payload::new(&amount).unwrap())
    }

    async fn pay(&self, kiosk: &Kiosk, amount: u32) {
        kiosk.spool.send(self.payment(amount)).await.unwrap();
    }

    fn set_handler(&self, handler: Handler) {
        *self.handler.lock().unwrap() = handler;
    }

    /// Checks the calls since the last check, without their order and repeats.
    #[track_caller]
    fn check(&self, expected: &[&str]) {
        let mut calls = std::mem::take(&mut *self.calls.lock().unwrap());
        calls.sort_unstable();
        calls.dedup();
        assert_eq!(calls, expected, "{:?}", self.route);
    }

    /// Returns a town in which Ann has made one payment.
    async fn with_ann(route: Route) -> (Self, Kiosk) {
        let mut town = Self::new(route);
        town.start_servers().await;
        let kiosk = town.kiosk("ann").await;
        town.pay(&kiosk, 0).await;
        drain(&kiosk.spool).await;
        town.check(&["ann 0"]);
        (town, kiosk)
    }
}

impl Kiosk {
    async fn stop(self) {
        self.spool.close().await.unwrap();
        self.app.terminate().await;
    }

    /// Returns the number of records, and of those that wait for another user.
    fn depth(&self) -> (u64, u64) {
        let status = self.spool.status();
        (status.records, status.waiting_for_user)
    }
}

/// Lets more virtual time pass than any reconnect, grace period or retry takes.
async fn settle() {
    sleep(200 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn a_payment_of_an_outage_waits_for_its_user_and_lets_the_next_ones_pass() {
    for route in ROUTES {
        let (mut town, kiosk) = Town::with_ann(route).await;
        town.stop_servers().await;
        town.pay(&kiosk, 1).await;
        town.log_in(&kiosk, "bob");
        town.pay(&kiosk, 2).await;
        town.start_servers().await;
        town.check(&["bob 2"]);
        assert_eq!(kiosk.depth(), (1, 1), "{route:?}");

        town.log_in(&kiosk, "");
        settle().await;
        town.check(&[]);
        town.log_in(&kiosk, "ann");
        drain(&kiosk.spool).await;
        town.check(&["ann 1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_payment_that_is_in_flight_or_being_retried_is_not_repeated_as_the_next_user() {
    for (route, handler) in ROUTES
        .into_iter()
        .flat_map(|it| [(it, Handler::Hangs), (it, Handler::Fails)])
    {
        let (town, kiosk) = Town::with_ann(route).await;
        town.set_handler(handler);
        town.pay(&kiosk, 1).await;
        sleep(5 * SECOND).await;
        town.check(&["ann 1"]);
        town.set_handler(Handler::Pays);
        town.log_in(&kiosk, "bob");
        town.pay(&kiosk, 2).await;
        sleep(5 * SECOND).await;
        town.check(&["bob 2"]);
        settle().await;
        town.log_in(&kiosk, "ann");
        drain(&kiosk.spool).await;
        town.check(&["ann 1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_credential_that_changes_unannounced_gets_no_earlier_payment() {
    for route in ROUTES {
        let (mut town, kiosk) = Town::with_ann(route).await;
        town.stop_servers().await;
        town.pay(&kiosk, 1).await;
        town.token.send_replace("bob");
        town.start_servers().await;
        town.check(&[]);
        assert_eq!(kiosk.depth(), (1, 1), "{route:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_first_meets_the_next_user_gets_no_earlier_payment() {
    let mut town = Town::new(Route::Any);
    town.listen(town.bank("bank/1"), "bank0").await;
    let kiosk = town.kiosk("ann").await;
    town.stop_servers().await;
    town.pay(&kiosk, 1).await;
    town.token.send_replace("bob");
    town.listen(town.bank("bank/2"), "bank1").await;
    settle().await;
    town.check(&[]);
    town.log_in(&kiosk, "ann");
    drain(&kiosk.spool).await;
    town.check(&["ann 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_payment_keeps_its_user_through_restarts() {
    for route in ROUTES {
        let (mut town, kiosk) = Town::with_ann(route).await;
        town.stop_servers().await;
        town.pay(&kiosk, 1).await;
        kiosk.stop().await;
        town.start_servers().await;
        let kiosk = town.kiosk("bob").await;
        assert_eq!(kiosk.depth(), (1, 1), "{route:?}");
        town.pay(&kiosk, 2).await;
        settle().await;
        kiosk.stop().await;
        town.check(&["bob 2"]);
        assert_eq!(town.kiosk("ann").await.depth(), (0, 0), "{route:?}");
        town.check(&["ann 1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_payment_before_the_first_connection_belongs_to_that_login_for_good() {
    for route in ROUTES {
        let mut town = Town::new(route);
        let kiosk = town.kiosk("ann").await;
        town.pay(&kiosk, 1).await;
        town.set_handler(Handler::Fails);
        town.start_servers().await;
        kiosk.stop().await;
        town.check(&["ann 1"]);
        town.set_handler(Handler::Pays);
        town.kiosk("bob").await.stop().await;
        town.check(&[]);
        assert_eq!(town.kiosk("ann").await.depth(), (0, 0), "{route:?}");
        town.check(&["ann 1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_payment_whose_user_was_never_named_runs_as_no_principal_until_any_user_is_set() {
    for (route, restarts) in ROUTES.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (mut town, mut kiosk) = Town::with_ann(route).await;
        town.stop_servers().await;
        town.log_in(&kiosk, "bob");
        town.pay(&kiosk, 1).await;
        if restarts {
            kiosk.stop().await;
            kiosk = town.kiosk("cat").await;
        } else {
            town.log_in(&kiosk, "cat");
        }
        town.start_servers().await;
        town.log_in(&kiosk, "ann");
        settle().await;
        town.check(&[]);
        assert_eq!(kiosk.depth(), (1, 1), "{route:?}");
        kiosk.stop().await;
        let kiosk = town.kiosk_with("dan", Builder::any_user).await;
        assert_eq!(kiosk.depth(), (0, 0), "{route:?}");
        town.check(&["dan 1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_without_a_principal_delivers_what_it_has_spooled_before_any_connection() {
    for route in ROUTES {
        let mut town = Town::new(route);
        for amount in 0..3 {
            let kiosk = town.kiosk_with("", Builder::strict_order).await;
            town.pay(&kiosk, amount).await;
            kiosk.stop().await;
        }
        town.start_servers().await;
        town.kiosk_with("", Builder::strict_order).await;
        let calls = town.calls.lock().unwrap();
        assert_eq!(*calls, ["nobody 0", "nobody 1", "nobody 2"], "{route:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_record_that_was_made_without_a_principal_is_unbound() {
    let mut town = Town::new(Route::Direct);
    town.start_servers().await;
    let kiosk = town.kiosk("").await;
    town.stop_servers().await;
    town.pay(&kiosk, 1).await;
    town.log_in(&kiosk, "ann");
    town.start_servers().await;
    town.check(&["ann 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_stored_after_the_next_login_is_still_its_makers() {
    let (town, kiosk) = Town::with_ann(Route::Direct).await;
    let sending = kiosk.spool.send(kiosk.app.request::<()>("bank", "pay", &1));
    town.log_in(&kiosk, "bob");
    sending.await.unwrap();
    settle().await;
    town.check(&[]);
    town.log_in(&kiosk, "ann");
    drain(&kiosk.spool).await;
    town.check(&["ann 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_and_a_redirected_record_keep_their_user() {
    let (mut town, kiosk) = Town::with_ann(Route::Direct).await;
    town.set_handler(Handler::Refuses);
    town.pay(&kiosk, 1).await;
    drain(&kiosk.spool).await;
    town.check(&["ann 1"]);
    town.set_handler(Handler::Pays);
    town.log_in(&kiosk, "bob");
    let letter = kiosk.spool.dead_letters().next().await.unwrap();
    assert_eq!(kiosk.spool.retry(letter).await.unwrap(), 1);
    settle().await;

    town.listen(town.bank("successor"), "elsewhere").await;
    kiosk.app.connect("successor@elsewhere").forever().unwrap();
    let [old, new] = ["bank", "successor"].map(|it| AppId::new(it).unwrap());
    let moved = kiosk.spool.redirect(&Destination::App(old), &new).await;
    assert_eq!(moved.unwrap(), 1);
    settle().await;
    town.check(&[]);
    town.log_in(&kiosk, "ann");
    drain(&kiosk.spool).await;
    town.check(&["ann 1"]);
}

#[tokio::test(start_paused = true)]
async fn waiting_records_are_reported_count_against_the_caps_and_can_be_purged() {
    let mut town = Town::new(Route::Direct);
    town.start_servers().await;
    let capped = |it: Builder| it.max_records(3).overflow(Overflow::Refuse);
    let kiosk = town.kiosk_with("ann", capped).await;
    let (sender, mut warnings) = tokio::sync::mpsc::unbounded_channel();
    let listener = kiosk.app.listen(Warning::EVENT, move |event| {
        let warning: Warning = event.payload().decode().unwrap();
        drop(sender.send((warning.reason, warning.count)));
    });
    listener.unwrap();
    town.stop_servers().await;
    town.pay(&kiosk, 1).await;
    town.pay(&kiosk, 2).await;
    town.log_in(&kiosk, "bob");
    town.pay(&kiosk, 3).await;
    let stored = Snapshot::read(town.folder.path()).unwrap().status().clone();
    let own = &stored.destinations[0];
    assert_eq!((own.of_principals, own.of_unknown_user), (2, 1));

    town.set_handler(Handler::Fails);
    town.start_servers().await;
    assert_eq!(warnings.try_recv(), Ok(("other-user".to_owned(), 2)));
    let refused = kiosk.spool.send(town.payment(4)).await;
    assert_matches!(refused, Err(SendError::Full));
    assert_eq!(
        kiosk.spool.purge_waiting(&own.destination).await.unwrap(),
        2
    );
    assert_eq!(kiosk.depth(), (1, 0));
    town.set_handler(Handler::Pays);
    drain(&kiosk.spool).await;
    town.check(&["bob 3"]);
}

#[tokio::test(start_paused = true)]
async fn a_segments_name_has_its_owner() {
    let (mut town, kiosk) = Town::with_ann(Route::Direct).await;
    town.stop_servers().await;
    town.pay(&kiosk, 1).await;
    town.log_in(&kiosk, "bob");
    town.pay(&kiosk, 2).await;
    kiosk.stop().await;
    let files = std::fs::read_dir(town.folder.path()).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut owners = Vec::from_iter(names.filter_map(|it| Some(it.split('-').nth(3)?.to_owned())));
    owners.sort_unstable();
    // The first half of the SHA-256 of `user:ann`.
    assert_eq!(
        owners,
        ["b7b15a392649eaf59c97b8faa3407082.calls", "unknown.calls"]
    );
}
