//! The interoperability peer for isolated users, resumed downloads and the axum route.
//!
//! It prints the URL of its route, or the one that it dials. Then it reads one command per line, and replies with one line.
//! `js/page.ts` has the same commands as the client.

mod notes;

use std::env;
use std::future::ready;
use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use futures_util::{TryStreamExt as _, stream};
use nacp::auth::{Admission, Applicant};
use nacp::connection::RequestHeaders;
use nacp::service::{Resume, Source, Watch, resume};
use nacp::{Builder, CallError, NApp, RequestError, Undelivered};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::watch;

use notes::{Line, NotesClient, NotesError};

/// The release needs this call, and its own method takes precedence. The current code always isolates its users.
trait IsolateUsers: Sized {
    fn isolate_users(self) -> Self {
        self
    }
}

impl IsolateUsers for Builder {}

/// Takes the user from the cookie. Behind a gateway, which passes no cookie on, the app `ann/tab` belongs to `ann`.
async fn admit(applicant: Applicant) -> Admission {
    let user = if applicant.gateway.is_some() {
        applicant.app.as_str().strip_suffix("/tab")
    } else {
        let cookie = applicant.headers.get("cookie");
        cookie.and_then(|cookie| cookie.strip_prefix("session="))
    };
    user.map_or_else(Admission::refuse, |user| Admission::admit().principal(user))
}

/// Serves the app on an axum route, and returns its URL.
async fn serve_route(app: &NApp, address: &str) -> Result<String> {
    let router = axum::Router::new().route("/nacp", nacp::axum::route(app)?);
    let listener = TcpListener::bind(address).await?;
    let url = format!("ws://{}/nacp", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(url)
}

async fn run_gateway(address: &str) -> Result<()> {
    let builder = NApp::builder("gateway").gateway().admit_everybody();
    let url = serve_route(&builder.start().await?, address).await?;
    reply_to_commands(&url, async |command, _| bail!("unknown command: {command}")).await
}

/// Dials a gateway if the address is a URL, and otherwise serves a route there.
async fn run_server(address: &str, line_count: u32) -> Result<()> {
    let builder = NApp::builder("notes").handlers(notes::handlers(line_count));
    let app = builder.policy_with(admit).isolate_users().start().await?;
    let url = if address.starts_with("ws://") {
        app.connect(format!("gateway@{address}")).forever()?;
        address.to_owned()
    } else {
        serve_route(&app, address).await?
    };
    reply_to_commands(&url, async |command, _| {
        match command {
            "drain" => _ = app.drain(Duration::from_secs(600)).await,
            _ => bail!("unknown command: {command}"),
        }
        Ok("ok".to_owned())
    })
    .await
}

struct Client {
    app: NApp,
    user: watch::Sender<String>,
    notes: NotesClient,
    lines: Option<Resume<'static, Line>>,
    line_count: Option<Watch<u32>>,
}

impl Client {
    /// Dials the app `peer`, which is the server or its gateway.
    async fn start(peer: &str, url: &str, user: &str) -> Result<Self> {
        let app = NApp::builder(format!("{user}/tab")).start().await?;
        let (user, current) = watch::channel(user.to_owned());
        let cookie = move || {
            let cookie = format!("session={}", *current.borrow());
            ready(RequestHeaders::new().with("Cookie", cookie))
        };
        let connect = app.connect(format!("{peer}@{url}"));
        connect.http_headers_with(cookie).forever()?;
        Ok(Self {
            notes: NotesClient::new(&app, "notes"),
            app,
            user,
            lines: None,
            line_count: None,
        })
    }

    async fn execute(&mut self, command: &str, argument: &str) -> Result<String> {
        let (notes, words) = (self.notes.clone(), argument.split(' '));
        Ok(match command {
            "login" => {
                self.user.send_replace(argument.to_owned());
                self.app.reauthenticate();
                "ok".to_owned()
            }
            "sign" => match notes.sign(argument.to_owned()).await {
                Err(CallError::Service(NotesError::TooLong { limit })) => format!("above {limit}"),
                other => other?,
            },
            "export" => notes.export().key(argument).await?,
            "join" => self.join(argument).await?,
            "next" => self.next_line().await?,
            "count" => {
                let count = self.line_count.get_or_insert_with(|| notes.line_count());
                count.recv().await?.to_string()
            }
            "attach" => {
                let chunks = words.map(|word| Bytes::from(word.to_owned()));
                notes.attach(source(chunks)).await?.to_string()
            }
            "shout" => {
                let shouts = notes.shout(source(words.map(str::to_owned)));
                shouts.try_collect::<Vec<_>>().await?.join(" ")
            }
            _ => bail!("unknown command: {command}"),
        })
    }

    async fn join(&self, key: &str) -> Result<String> {
        let mut job = self.app.join("notes", "Notes.export", key).await?;
        match job.response().await {
            Err(RequestError::NotFound(_)) => Ok("not-found".to_owned()),
            other => Ok(other?),
        }
    }

    /// Opens the download if none is open, and returns its next line, or how it has ended.
    async fn next_line(&mut self) -> Result<String> {
        let notes = self.notes.clone();
        let open = move |last: Option<Line>| notes.read(last.map(|line| line.cursor));
        let mut lines = self.lines.take().unwrap_or_else(|| resume(open));
        match lines.recv().await {
            Ok(Some(line)) => {
                self.lines = Some(lines);
                Ok(line.text)
            }
            Ok(None) => Ok("end".to_owned()),
            Err(CallError::Request(RequestError::Undelivered(Undelivered::UserChanged))) => {
                Ok("user-changed".to_owned())
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn source<T: Send + 'static>(items: impl Iterator<Item = T>) -> impl Source<T> {
    stream::iter(Vec::from_iter(items.map(io::Result::Ok)))
}

async fn reply_to_commands(
    url: &str,
    mut execute: impl AsyncFnMut(&str, &str) -> Result<String>,
) -> Result<()> {
    writeln!(io::stdout(), "{url}")?;
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let (command, argument) = line.split_once(' ').unwrap_or((&line, ""));
        let reply = execute(command, argument).await;
        let reply = reply.unwrap_or_else(|error| format!("error: {error:#}"));
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Vec::from_iter(env::args().skip(1));
    match Vec::from_iter(args.iter().map(String::as_str))[..] {
        ["gateway", address] => run_gateway(address).await,
        ["server", address, line_count] => run_server(address, line_count.parse()?).await,
        ["client", peer, url, user] => {
            let mut client = Client::start(peer, url, user).await?;
            let execute =
                async |command: &str, argument: &str| client.execute(command, argument).await;
            reply_to_commands(url, execute).await
        }
        ["typescript"] => {
            let module = nacp::typescript::module::<NotesClient>();
            Ok(io::stdout().write_all(module.as_bytes())?)
        }
        _ => bail!(
            "usage: web_peer gateway ADDRESS | server ADDRESS|URL LINES | client APP URL USER | typescript"
        ),
    }
}
