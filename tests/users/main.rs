//! Several users at one server (specification, section 20).

mod logins;
mod matrix;
mod ownership;
mod rights;

use std::future::ready;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nacp::auth::{Admission, Applicant};
use nacp::jobs::Signal;
use nacp::stream::{Receiver, Sender, watched};
use nacp::{AbilityContext, AppId, Builder, HandlerError, Job, JobContext, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tokio::sync::watch;

type Out<T> = Result<T, HandlerError>;

#[derive(Default)]
struct Site {
    network: Arc<Network>,
    /// The user and the text of each post.
    posts: Arc<Mutex<Vec<String>>>,
    level: watch::Sender<u32>,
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

/// The credential is the principal. `-` admits without one, and `nobody` is refused. Behind a gateway, `ann/1` is the user `ann`.
fn admit(applicant: &Applicant) -> Admission {
    let name: String = match &applicant.auth {
        Some(credential) => credential.decode().unwrap(),
        None if let Some(name) = applicant.headers.get("authorization") => name.to_owned(),
        None => applicant.app.as_str().split('/').take(1).collect(),
    };
    match name.as_str() {
        "nobody" => Admission::refuse(),
        "-" => Admission::admit(),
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
    fn app(&self, name: &str) -> Builder {
        NApp::builder(name).transport(Interface {
            network: Arc::clone(&self.network),
            app: name.to_owned(),
        })
    }

    fn shared_server(&self, name: &str) -> Builder {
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
            .policy_with(|applicant| ready(admit(&applicant)))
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
        self.shared_server("server")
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
