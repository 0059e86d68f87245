//! Several users at one server (specification, section 20).

#[macro_use]
mod setup;

mod errors;
mod gateways;
mod ids;
mod logins;
mod matrix;
mod ownership;
mod rights;
mod strangers;
mod turns;
mod workers;

use std::future::ready;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::hub::HubConfig;
use nacp::jobs::Signal;
use nacp::store::JobStore;
use nacp::stream::{Receiver, Sender, watched};
use nacp::{AbilityContext, AppId, Builder, HandlerError, Job, JobContext, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tempfile::TempDir;
use tokio::sync::watch;

use crate::setup::{Served, Setup, with_principals, with_secrets};

type Out<T> = Result<T, HandlerError>;

#[derive(Default)]
struct Site {
    network: Arc<Network>,
    /// The user and the text of each post.
    posts: Arc<Mutex<Vec<String>>>,
    level: watch::Sender<u32>,
    folder: OnceLock<TempDir>,
}

/// A client, and the name that it presents as its credential.
struct Page {
    app: NApp,
    cookie: watch::Sender<&'static str>,
}

fn id(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

/// Lets everything happen that takes less than a second of virtual time.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}

/// Fails a test that would otherwise run in virtual time without end.
async fn within_a_day<T>(future: impl Future<Output = T>) -> T {
    let limited = tokio::time::timeout(Duration::from_secs(86_400), future);
    limited.await.expect("still pending")
}

/// Returns the rights with which a worker takes jobs from a hub that it has not dialled.
fn accepting_hub(hub: &str) -> Grants {
    let grants = Grants::default();
    grants.set(id(hub), Allowed::default().run("*").run("NApp.attempt"));
    grants
}

/// The credential is the principal. `-` admits without one, `guest` as a stranger, and `nobody` is refused. Behind a gateway, `ann/1` is
/// the user `ann`. The id `registered` is known to be that user's.
fn admit(applicant: &Applicant) -> Admission {
    let name: String = match &applicant.auth {
        Some(credential) => credential.decode().unwrap(),
        None if let Some(name) = applicant.headers.get("authorization") => name.to_owned(),
        None => applicant.app.as_str().split('/').take(1).collect(),
    };
    match name.as_str() {
        "nobody" => Admission::refuse(),
        "-" => Admission::admit(),
        "guest" => Admission::stranger(),
        name if applicant.app == id("registered") => {
            Admission::admit().principal(name).verified_id()
        }
        name => Admission::admit().principal(name),
    }
}

fn user(ctx: &JobContext) -> String {
    ctx.user()
        .map_or_else(|| "none".to_owned(), |user| user.to_string())
}

/// Returns its user and its first signal, which must be a text.
async fn export(ctx: JobContext, (): ()) -> Out<String> {
    let signal = ctx.next_signal().await;
    ctx.check()?;
    let Some(Signal::Normal(text)) = signal else {
        return Err(HandlerError::rejected("disturbed"));
    };
    Ok(format!("{} {}", user(&ctx), text.decode::<String>()?))
}

async fn echo(_: JobContext, (): (), mut input: Receiver<u32>, mut output: Sender<u32>) -> Out<()> {
    while let Some(item) = input.recv().await? {
        output.send(item).await?;
    }
    Ok(())
}

async fn finish(mut export: Job) -> Result<String, RequestError> {
    export.signal("done").await.unwrap();
    export.response().await
}

impl Site {
    /// Returns a site whose apps are on different machines.
    fn remote() -> Self {
        Self {
            network: Arc::new(Network::remote()),
            ..Self::default()
        }
    }

    fn store(&self, name: &str) -> JobStore {
        let folder = self.folder.get_or_init(|| TempDir::new().unwrap());
        JobStore::open(folder.path().join(name)).unwrap()
    }

    fn hub(&self, name: &str, config: HubConfig) -> Builder {
        self.app(name).listen(name).hub(self.store(name), config)
    }

    fn app(&self, name: &str) -> Builder {
        NApp::builder(name).transport(Interface {
            network: Arc::clone(&self.network),
            app: name.to_owned(),
        })
    }

    /// Returns a server without a policy.
    fn service(&self, name: &str) -> Builder {
        let posts = Arc::clone(&self.posts);
        let post = move |ctx: AbilityContext, text: String| {
            posts
                .lock()
                .unwrap()
                .push(format!("{} {text}", ctx.user().unwrap()));
            ready(Out::Ok(()))
        };
        let level = async |level, _: JobContext, (): ()| Out::Ok(level);
        self.app(name)
            .listen(name)
            .ability("post", post)
            .job("whoami", async |ctx: JobContext, (): ()| {
                Out::Ok(user(&ctx))
            })
            .job("export", export)
            .job("single", export)
            .at_most(1)
            .job("echo", echo)
            .job("level", watched((self.level.subscribe(), level)))
    }

    fn server(&self) -> Builder {
        with_principals(self.service("server"))
    }

    async fn gateway(&self) -> NApp {
        let gateway = self.app("gateway").gateway().listen("gateway");
        gateway.start().await.unwrap()
    }

    async fn unconnected(&self, name: &str, user: &'static str) -> Page {
        let (cookie, current) = watch::channel(user);
        let app = self
            .app(name)
            .auth_with(move || ready(io::Result::Ok(*current.borrow())));
        Page {
            app: app.start().await.unwrap(),
            cookie,
        }
    }

    async fn page(&self, name: &str, user: &'static str) -> Page {
        let page = self.unconnected(name, user).await;
        page.app.connect("server@server").forever().unwrap();
        page.app.wait_online(&id("server")).await.unwrap();
        page
    }

    fn posts(&self) -> Vec<String> {
        self.posts.lock().unwrap().clone()
    }
}

impl Page {
    fn log_in(&self, user: &'static str) {
        self.cookie.send_replace(user);
        self.app.reauthenticate();
    }

    async fn export(&self, key: &'static str) -> Job {
        let job = self
            .app
            .run("server", "export", &())
            .key(key)
            .await
            .unwrap();
        job.accepted().await.unwrap();
        job
    }

    async fn whoami(&self, key: &str) -> Result<String, RequestError> {
        self.app
            .run("server", "whoami", &())
            .key(key)
            .await?
            .response()
            .await
    }

    async fn keys(&self) -> Vec<String> {
        let jobs = self.app.jobs("server").await.unwrap();
        jobs.into_iter().map(|job| job.key.unwrap()).collect()
    }
}
