//! Publishes events to subscribed apps.

mod delivery;
mod receipt;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use nacp::proto::AppId;
use nacp::transport::deadline::{sleep_until, timeout_at};
use nacp::{Builder, NApp, Payload};
use serde::de::IgnoredAny;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use crate::client::audience::AudienceArgs;
use crate::client::dial::{Plan, Session};
use crate::client::options::DialArgs;
use crate::client::target::{Place, event_name};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::argument::{argument, endless};
use crate::value::input::stdin_lines;
use crate::value::{self, ValueError};
use delivery::Delivery;

const EXAMPLES: &str = r#"Examples:
  nacp-cli emit -t log@host:7420 order:7:paid '{"eur":9}'  to one app
  printf 'a:b 1\na:c {"x":2}\n' | nacp-cli emit -t host:7420  one per line
  nacp-cli emit --listen 127.0.0.1:7421 a:b 1              to inbound apps

The command waits up to --timeout for a matching subscription, and exits with 1
if there is none. Standard input is read to its end, or until an explicit
--timeout expires.

The slowest connection sets the pace. An event counts as delivered once its app
has confirmed it. If an app does not within --timeout, the exit code is 5, and
if its connection breaks first, 6."#;

/// Publish events to subscribed apps
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct EmitArgs {
    /// Event name; if omitted, lines of NAME JSON are read from standard input
    #[arg(value_parser = event_name)]
    pub(crate) name: Option<String>,

    /// Payload: JSON, @FILE, or - for standard input [default: an empty map]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// Listen for subscribers instead of connecting
    ///
    /// Beyond loopback, this requires tls:// and client certificates (--keys), or --everybody.
    // A target of the environment is no contradiction to it.
    #[arg(long, value_name = "HOST:PORT", value_parser = Place::to_listen_on)]
    pub(crate) listen: Option<Place>,

    #[command(flatten)]
    pub(crate) audience: AudienceArgs,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// Where the events come from.
enum Source {
    One(String, Payload),
    /// Lines from standard input, with an optional timeout.
    Lines(Option<Duration>),
}

/// A node that emits.
struct Emitter<'a> {
    /// Notified after each response, which may have confirmed a subscription.
    answered: Arc<Notify>,
    plan: &'a Plan,
    delivery: Delivery<'a>,
}

pub(crate) async fn run(
    args: EmitArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::listening(&args.dial, &[], args.listen.as_ref())?;
    let source = match &args.name {
        Some(name) => {
            let payload = argument(
                args.data.as_deref(),
                plan.timeout,
                output.notes(),
                interrupt,
            );
            Source::One(name.clone(), payload.await?)
        }
        None => Source::Lines(args.dial.timeout),
    };
    let listen = args.listen.clone();
    let configure = |builder: Builder| match &listen {
        Some(place) => {
            (args.audience).apply_to(builder.listen(place), plan.knows_clients_at(place))
        }
        None => builder,
    };
    let session = Session::start(&plan, configure).await?;
    let mut emitter = Emitter::new(&session.node, &plan)?;
    let emitting = async {
        let peer = match &listen {
            None => Some(session.connect(plan.deadline()).await?),
            Some(_) => {
                for address in session.node.listen_addresses() {
                    let app = session.node.app_id();
                    output
                        .notes()
                        .note(format_args!("listening on {app}@{address}"));
                }
                None
            }
        };
        emitter.all(source, peer.as_ref()).await
    };
    let ended = interrupt.guard("emit", emitting).await;
    let done = emitter.delivery.counts();
    session.close(interrupt).await;
    if ended.is_ok() || done.emitted > 0 {
        output.word(done)?;
    }
    output.document("emit", done, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}

impl<'a> Emitter<'a> {
    fn new(node: &'a NApp, plan: &'a Plan) -> Result<Self, Failure> {
        let answered = Arc::new(Notify::new());
        let told = Arc::clone(&answered);
        // When the answer to a subscribe leaves, its subscription is in the books.
        let listener = node.listen("nacp:outbound:response", move |_| told.notify_one());
        listener.map_err(|error| Failure::local("emit", error.to_string()))?;
        Ok(Self {
            answered,
            plan,
            delivery: Delivery::new(node, plan.timeout),
        })
    }

    async fn all(&mut self, source: Source, peer: Option<&AppId>) -> Result<(), Failure> {
        let began = Instant::now();
        let (sent, limit) = match source {
            Source::One(name, payload) => (
                self.emit(&name, &payload, peer).await,
                Some(self.plan.timeout),
            ),
            Source::Lines(limit) => (self.lines(limit, peer).await, limit),
        };
        // A lost subscriber explains why a later event has found none.
        let sent = self.delivery.check().and(sent);
        self.delivery.finish(limit.map(|limit| began + limit)).await;
        sent.and_then(|()| self.delivery.check())
    }

    async fn lines(
        &mut self,
        limit: Option<Duration>,
        peer: Option<&AppId>,
    ) -> Result<(), Failure> {
        let ends = limit.map(|limit| (limit, Instant::now() + limit));
        let mut lines = stdin_lines();
        for number in 1_u64.. {
            let Some(line) = self.delivery.during(next(&mut lines, ends)).await? else {
                break;
            };
            let event = line
                .map_err(|error| Failure::usage(format!("cannot read standard input: {error}")));
            let event = event.and_then(|line| read(&line)).map_err(|mut failure| {
                failure.message = format!("line {number}: {}", failure.message);
                failure
            });
            if let Some((name, payload)) = event? {
                self.emit(&name, &payload, peer).await?;
            }
        }
        Ok(())
    }

    /// Waits for a subscriber, then emits one event.
    async fn emit(
        &mut self,
        name: &str,
        payload: &Payload,
        peer: Option<&AppId>,
    ) -> Result<(), Failure> {
        self.delivery.wait_for_room().await;
        let deadline = self.plan.deadline();
        loop {
            // A listener continues for its other subscribers.
            if peer.is_some() {
                self.delivery.check()?;
            }
            if self.delivery.send(peer, name, payload).await {
                return Ok(());
            }
            let subscribed = timeout_at(deadline, self.answered.notified());
            if self.delivery.during(subscribed).await.is_err() {
                return Err(self.nobody(name));
            }
        }
    }

    fn nobody(&self, name: &str) -> Failure {
        let limit = self.plan.timeout;
        let message = format!("no app subscribed to {} within {limit:?}", escaped(name));
        Failure::new(Exit::SaidNo, "emit", "not-subscribed", message)
            .hint("the receiver must subscribe to the app id given by --as")
    }
}

/// The next line, if it comes before the end of the limit.
async fn next(
    lines: &mut mpsc::Receiver<io::Result<String>>,
    ends: Option<(Duration, Instant)>,
) -> Result<Option<io::Result<String>>, Failure> {
    let Some((limit, ends)) = ends else {
        return Ok(lines.recv().await);
    };
    tokio::select! {
        biased;
        () = sleep_until(ends) => Err(endless(limit)),
        line = lines.recv() => Ok(line),
    }
}

/// Reads `NAME [JSON]`, or `None` from a blank line.
fn read(line: &str) -> Result<Option<(String, Payload)>, Failure> {
    // Concatenated files have a byte order mark at the start of each.
    let line = line.trim_start_matches('\u{feff}').trim_end();
    let event = line.trim_start();
    if event.is_empty() {
        return Ok(None);
    }
    if let Some(message) = mistake(event) {
        return Err(Failure::usage(message)
            .hint(r#"write NAME JSON on each line, as in: order:paid {"eur":9}"#));
    }
    let (name, data) = event.split_once(char::is_whitespace).unwrap_or((event, ""));
    let payload = value::payload(data).map_err(|mut error| {
        if let ValueError::NotJson(error) = &mut error {
            error.place_in_line(line.len() - data.len());
        }
        Failure::usage(format!("{}: the value is {error}", escaped(name)))
    })?;
    Ok(Some((name.to_owned(), payload)))
}

/// Recognises a line of another format, which would otherwise pass for an event's name.
fn mistake(line: &str) -> Option<String> {
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| line.starts_with(prefix));
    if starts_with(&["```", "~~~"]) {
        Some("a Markdown fence is not an event".to_owned())
    } else if matches!(line, "{" | "[")
        || starts_with(&["{\"", "[{", "[\""])
        || serde_json::from_str::<IgnoredAny>(line).is_ok()
    {
        Some("this is JSON without an event name".to_owned())
    } else if line.bytes().all(|byte| byte.is_ascii_punctuation()) {
        Some(format!("{line} is not an event name"))
    } else {
        None
    }
}
