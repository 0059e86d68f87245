//! Drivers with handlers from closures, and calls with numbers.

use std::assert_matches;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_jobs::{Endpoint, FailureClass, Submission};
use nacp_link::{Admittance, Answer, Config, Node, Request, Settlement};
use nacp_net::{MemoryTransport, Sockets, Transport};
use nacp_proto::{AppId, Entry, Headers, Payload, RequestKind};
use nacp_runtime::{
    Call, Driver, Handler, Invocation, Options, Outgoing, OutgoingCall, Reconnect, Registration,
    Route, now, wall_clock,
};
pub(crate) use nacp_test_support::deadline::within;
pub(crate) use nacp_test_support::heard::Heard;
use tokio::runtime::{Builder, Runtime};

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;

/// A result, or the reason for which there is none.
pub(crate) type Reply = Result<u32, String>;

pub(crate) const MS: Duration = Duration::from_millis(1);

struct Closure(Box<dyn Fn(Invocation, u32) -> BoxFuture<'static, u32> + Send + Sync>);

impl Handler for Closure {
    async fn call(&self, invocation: Invocation, argument: Payload) -> Answer {
        Answer::ok(payload(
            self.0(invocation, argument.decode().unwrap()).await,
        ))
    }
}

pub(crate) fn ability<F: Future<Output = u32> + Send + 'static>(
    name: &str,
    handler: impl Fn(Invocation, u32) -> F + Send + Sync + 'static,
) -> Registration {
    let entry = Entry {
        name: name.into(),
        ..Entry::default()
    };
    let handler = Closure(Box::new(move |invocation, n| {
        handler(invocation, n).boxed()
    }));
    Registration::new(RequestKind::Ability, entry, handler)
}

pub(crate) fn job<F: Future<Output = u32> + Send + 'static>(
    name: &str,
    handler: impl Fn(Invocation, u32) -> F + Send + Sync + 'static,
) -> Registration {
    let mut registration = ability(name, handler);
    registration.kind = RequestKind::Event;
    registration
}

/// A transport, and an address at which it can listen.
#[derive(Clone)]
pub(crate) struct Net(pub(crate) Arc<dyn Transport>, pub(crate) &'static str);

impl Net {
    pub(crate) fn tcp() -> Self {
        Self(Arc::new(Sockets::default()), "127.0.0.1:0")
    }

    pub(crate) fn memory() -> Self {
        Self(Arc::new(MemoryTransport::new()), "here")
    }

    /// Starts the app `server`.
    pub(crate) async fn server(self, handlers: Vec<Registration>) -> App {
        self.server_with(handlers, |_| {}).await
    }

    pub(crate) async fn server_with(
        self,
        handlers: Vec<Registration>,
        configure: impl FnOnce(&mut Options),
    ) -> App {
        let listener = self.0.listen(self.1).await.unwrap();
        let mut options = Options::new(self.0.clone(), std::slice::from_ref(&listener));
        configure(&mut options);
        let has_storage = options.storage.is_some();
        let app = self.start("server", options);
        app.add_handlers(handlers).unwrap();
        if has_storage {
            app.restore(Vec::new());
        }
        app.accept_from(listener);
        app
    }

    pub(crate) async fn client(self, name: &str, address: &str) -> App {
        let mut options = Options::new(self.0.clone(), &[]);
        options.reconnect = Reconnect::after(MS);
        let app = self.start(name, options);
        let target = format!("server@{address}").parse().unwrap();
        app.connect(target, app.dial_options()).await.unwrap();
        app
    }

    fn start(self, name: &str, options: Options) -> App {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).unwrap();
        let mut config = Config::new(AppId::new(name).unwrap());
        if options.policy.is_some() {
            config = config.admittance(Admittance::Ask);
        }
        let node = Node::new(config, now(), 0.0, seed).unwrap();
        let endpoint = Endpoint::new(node, nacp_jobs::Config::default(), now(), wall_clock());
        App(Driver::start(endpoint, Vec::new(), options), self)
    }
}

/// A driver, whose requests go to `server`. It ends with its runtime.
#[derive(Clone)]
pub(crate) struct App(Arc<Driver>, Net);

impl App {
    /// Starts another app on the current runtime, and connects it to this one.
    pub(crate) async fn client(&self, name: &str) -> Self {
        self.1.clone().client(name, &self.listening()[0].0).await
    }

    pub(crate) fn call(&self, name: &str, n: u32) -> BoxFuture<'static, Reply> {
        let route = Arc::new(Route::new(self.0.clone(), Some(AppId::new("server"))));
        let call = OutgoingCall::from(Outgoing::new(&route, name, &n));
        Box::pin(async move {
            let result = call.await.map_err(|error| error.to_string())?;
            Ok(result.decode().unwrap())
        })
    }

    /// Submits a job. One named `stored` has its argument as its key.
    pub(crate) async fn run(&self, name: &str, n: u32) -> Call {
        let mut request = request(RequestKind::Event, name, n);
        request.key = (name == "stored").then(|| n.to_string().into());
        self.submit(Submission::new(request)).await.unwrap()
    }

    pub(crate) async fn heartbeat(&self) {
        let request = Request {
            payload: Payload::empty(),
            ..request(RequestKind::Ability, "NApp.heartbeat", 0)
        };
        let settlement = within("a heartbeat", self.request(request)).await;
        assert_matches!(settlement, Settlement::Answered(it) if it.response.outcome.is_ok());
    }
}

impl Deref for App {
    type Target = Arc<Driver>;

    fn deref(&self) -> &Arc<Driver> {
        &self.0
    }
}

pub(crate) fn payload(n: u32) -> Payload {
    Payload::new(&n).unwrap()
}

pub(crate) fn request(kind: RequestKind, name: &str, n: u32) -> Request {
    Request {
        to: AppId::new("server").unwrap(),
        kind,
        target: name.into(),
        payload: payload(n),
        limit: None,
        key: None,
        headers: Headers::default(),
    }
}

pub(crate) async fn result(job: &Call) -> Reply {
    match job.outcome().await {
        Some(nacp_jobs::Outcome::Response {
            outcome, payload, ..
        }) => reply(&outcome, &payload),
        other => Err(format!("{other:?}")),
    }
}

fn reply(outcome: &nacp_proto::Outcome, payload: &Payload) -> Reply {
    match outcome {
        nacp_proto::Outcome::Ok => Ok(payload.decode().unwrap()),
        nacp_proto::Outcome::NotOk { why } => {
            Err(format!("{:?}", FailureClass::of(why.as_deref(), payload)))
        }
    }
}

/// A server on threads of its own, so that its handlers cannot block the test.
pub(crate) struct Remote(pub(crate) App, Option<Runtime>);

impl Remote {
    pub(crate) async fn start(threads: usize, handlers: Vec<Registration>) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .enable_all()
            .build()
            .unwrap();
        let server = runtime.spawn(Net::tcp().server(handlers)).await.unwrap();
        Self(server, Some(runtime))
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.1.take().unwrap().shutdown_background();
    }
}

/// Occupies the thread as computing does, however many cores there are.
#[expect(clippy::disallowed_methods, reason = "nothing is synchronised by it")]
pub(crate) fn compute(time: Duration) {
    std::thread::sleep(time);
}
