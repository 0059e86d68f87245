//! Subscribes to an app's events and prints them.

mod merged;
pub(crate) mod template;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use futures_util::future::try_join_all;
use nacp::Undelivered;
use nacp::events::{Notification, StreamEnd, SubscribeError};
use nacp::link::feeds_back;
use nacp::monitor::LinkState;
use nacp::proto::AppId;
use nacp::transport::deadline::timeout_at;
use serde::Serialize;
use tokio::time::Instant;

use crate::client::dial::{Plan, Session, not_subscribed, wait_until};
use crate::client::options::DialArgs;
use crate::client::target::{event_name, foreign_wildcard};
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::missed::{Missed, gap_text};
use crate::ui::output::{Format, Notes, Output};
use crate::value::Json;
use crate::value::duration::duration;
use merged::{Heard, Merged};
use template::Template;

const EXAMPLES: &str = "\
Examples:
  nacp-cli sub                              all events of the test server
  nacp-cli sub -t host:7420 'clock:*'       matching events of another app
  nacp-cli sub -n 1 clock:tick              the next one
  nacp-cli sub --idle 5s 'clock:*' 'day:*'  until 5 s pass without an event
  nacp-cli sub --format '{name} {/user/id}' 'login:*'
  nacp-cli sub --json 'clock:*' | jq .payload

Names are segments joined by `:`; in a pattern, * matches exactly one segment.
The default patterns omit events with nine or more segments, and those with
three or four segments from a NASDK app, which they could freeze.

With -n, --timeout limits the total wait. Without -n, it limits only connecting
and subscribing. Reconnects are automatic and noted on standard error. If the
app refuses a resubscription, the other patterns continue, and the first such
failure sets the exit code.

Templates support {name}, {payload}, {app}, {pattern}, {missed}, and JSON
pointers into the payload, such as {/a/b}.";

/// Subscribe to an app's events and print them
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SubArgs {
    /// Names or patterns [default: all, of up to 8 segments]
    #[arg(value_name = "PATTERN", value_parser = event_name)]
    pub(crate) patterns: Vec<String>,

    /// Stop after N events
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    /// Stop after this long without an event
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) idle: Option<Duration>,

    /// Format each event with a template
    #[arg(long, value_name = "TEMPLATE")]
    pub(crate) format: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

/// What every event has a name for: a pattern matches names of as many segments as it has itself.
const ALL: [&str; 8] = [
    "*",
    "*:*",
    "*:*:*",
    "*:*:*:*",
    "*:*:*:*:*",
    "*:*:*:*:*:*",
    "*:*:*:*:*:*:*",
    "*:*:*:*:*:*:*:*",
];

const NARROW_IT: &str = "name the first segment, as in 'order:*:*'";

#[derive(Serialize)]
struct Event<'a> {
    app: &'a str,
    name: &'a str,
    payload: Json,
    /// Events before this one that did not arrive; null if the peer does not count.
    missed: Option<u64>,
}

/// What there is to listen with, and what has come.
struct Listening<'a> {
    args: &'a SubArgs,
    template: Option<Template>,
    has_begun: bool,
    count: u64,
    missed: Missed,
    /// Whether the app numbers its events, so that gaps can be counted.
    is_counted: bool,
    /// Patterns with no event since the last disconnect. Only their next event reveals what was lost.
    unconfirmed: BTreeSet<usize>,
    patterns: Vec<String>,
    /// Why the first of the patterns that ended did; it gives the exit code, as the same command
    /// would meet it again.
    lost: Option<Failure>,
}

pub(crate) async fn run(
    args: SubArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    listen(&args, &Plan::new(&args.dial, None)?, output, interrupt).await
}

pub(super) async fn listen(
    args: &SubArgs,
    plan: &Plan,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let template = args.format.as_deref().map(str::parse).transpose();
    let mut listening = Listening {
        template: template.map_err(Failure::usage)?,
        has_begun: false,
        count: 0,
        missed: Missed::default(),
        is_counted: false,
        unconfirmed: BTreeSet::new(),
        patterns: if args.patterns.is_empty() {
            ALL.map(str::to_owned).to_vec()
        } else {
            args.patterns.clone()
        },
        lost: None,
        args,
    };
    let session = Session::start(plan, |builder| builder).await?;
    let session = session.reconnecting();
    let notes = output.notes();
    for pattern in &args.patterns {
        if let Some(part) = foreign_wildcard(pattern) {
            notes.note(format_args!(
                "warning: {part} is not a wildcard: * matches one segment, so use one pattern \
                 per name length"
            ));
        }
    }
    let working = interrupt.guard("sub", listening.go(&session, plan, output));
    let working = session.unless_refused(working);
    let ended = session.tell_cuts_during(notes, working).await;
    listening.sum_up(output.notes());
    session.close(interrupt).await;
    ended
}

impl Listening<'_> {
    async fn go(
        &mut self,
        session: &Session,
        plan: &Plan,
        output: &mut Output,
    ) -> Result<(), Stop> {
        let deadline = plan.deadline();
        let peer = session.connect(deadline).await?;
        let mut changes = session.node.watch_links();
        self.is_counted = session.node.link(&peer).is_some_and(|link| link.is_native);
        if !self.is_counted {
            if self.args.patterns.is_empty() {
                self.omit_recursive(&peer, output.notes());
            } else {
                self.check_typed(&peer)?;
            }
        }
        let mut events = self.subscribe(session, &peer, deadline).await?;
        output.notes().note(format_args!("listening at {peer}"));
        self.has_begun = true;
        if self.template.is_none() {
            output.row(&[&"name", &"missed", &"payload"])?;
        }
        let mut silence_ends = self.silence_ends();
        let limit = self.args.dial.timeout.filter(|_| self.args.count.is_some());
        let mut timeout = std::pin::pin!(wait_until(limit.map(|_| deadline)));
        while !output.is_closed() && self.args.count.is_none_or(|count| self.count < count) {
            tokio::select! {
                biased;
                // First, because events may never pause.
                () = &mut timeout => return self.late(plan.timeout),
                Some(change) = changes.next() => {
                    if change.app == peer && change.state == LinkState::Offline {
                        self.unconfirmed.extend(0..self.patterns.len());
                    }
                }
                event = events.next() => match event {
                    Some(Heard::Event(pattern, event)) => {
                        silence_ends = self.silence_ends();
                        self.show(pattern, &event, output)?;
                    }
                    Some(Heard::Ended(pattern, end)) => {
                        self.lose(pattern, end, &peer, output.notes());
                    }
                    None => break,
                },
                () = wait_until(silence_ends) => return self.silent(),
            }
        }
        if output.is_closed() || self.args.count == Some(self.count) {
            // Every event that was asked for came before the app left.
            self.lost
                .take_if(|lost| lost.reason == Undelivered::PeerGone.as_str());
        }
        self.result()
    }

    /// Omits the default patterns that could trigger themselves.
    fn omit_recursive(&mut self, peer: &AppId, notes: Notes) {
        self.patterns.retain(|it| !feeds_back(it));
        notes.warning(format_args!(
            "events with three or four segments are not shown: at {peer}, their default patterns \
             would also match events that its notifies cause, which freezes or overloads a \
             NASDK app; {NARROW_IT}"
        ));
    }

    /// Explains why a typed pattern would be refused.
    fn check_typed(&self, peer: &AppId) -> Result<(), Failure> {
        let Some(pattern) = self.patterns.iter().find(|it| feeds_back(it)) else {
            return Ok(());
        };
        let pattern = escaped(pattern);
        let message = format!(
            "{pattern} would match the events that {peer} emits for its own notifies, which \
             freezes or overloads a NASDK app"
        );
        Err(Failure::usage(message).hint(NARROW_IT))
    }

    async fn subscribe(
        &self,
        session: &Session,
        peer: &AppId,
        deadline: Instant,
    ) -> Result<Merged, Failure> {
        let subscribing = self.patterns.iter().map(async |pattern| {
            match session.node.subscribe(peer, pattern).await {
                Ok(events) => Ok(Ok(events)),
                Err(error) => {
                    let mut failure = not_subscribed("subscribe", &error);
                    failure.message = format!("{}: {}", escaped(pattern), failure.message);
                    // An app that has left may have sent events for the other patterns.
                    if has_left(&error) {
                        Ok(Err(failure))
                    } else {
                        Err(failure)
                    }
                }
            }
        });
        let late = |_| Failure::timed_out("subscribe", "no response to the subscribe");
        let subscribed = timeout_at(deadline, try_join_all(subscribing)).await;
        let subscribed = subscribed.map_err(late)??;
        if let Some(Err(failure)) = subscribed.first()
            && subscribed.iter().all(Result::is_err)
        {
            return Err(failure.clone());
        }
        Ok(Merged::new(subscribed.into_iter().map(Result::ok)))
    }

    fn silence_ends(&self) -> Option<Instant> {
        self.args.idle.map(|idle| Instant::now() + idle)
    }

    /// The silence that was asked for; a failure only if nothing had come at all.
    fn silent(&mut self) -> Result<(), Stop> {
        self.result()?;
        let idle = self.args.idle.unwrap_or(Duration::ZERO);
        match self.count {
            0 => {
                let failure =
                    Failure::timed_out("sub", format!("no event arrived within {idle:?}"));
                Err(failure.hint("increase --idle to wait longer").into())
            }
            _ => Ok(()),
        }
    }

    /// Fewer came in time than were asked for.
    fn late(&mut self, limit: Duration) -> Result<(), Stop> {
        self.result()?;
        let wanted = self.args.count.unwrap_or(0);
        let message = format!("{} of {wanted} events arrived within {limit:?}", self.count);
        let failure = Failure::timed_out("sub", message);
        Err(failure.hint("increase --timeout to wait longer").into())
    }

    /// Reports that a subscription has ended. The loss of all of them is reported once, on exit.
    fn lose(&mut self, pattern: usize, end: StreamEnd, peer: &AppId, notes: Notes) {
        let is_of_all = matches!(end, StreamEnd::Undelivered(Undelivered::PeerGone));
        let pattern = self.patterns.get(pattern).map_or("", String::as_str);
        let mut failure = lost(pattern, end, peer);
        if is_of_all {
            failure.message = format!("the link to {peer} is dropped");
        } else if self.patterns.len() > 1 {
            notes.failure("sub", &failure);
            failure.is_told = true;
        }
        self.lost.get_or_insert(failure);
    }

    fn result(&mut self) -> Result<(), Stop> {
        self.lost.take().map_or(Ok(()), |lost| Err(lost.into()))
    }

    fn show(
        &mut self,
        pattern: usize,
        event: &Notification,
        output: &mut Output,
    ) -> std::io::Result<()> {
        self.count += 1;
        self.missed.add(event.missed);
        self.unconfirmed.remove(&pattern);
        let notes = output.notes();
        match event.missed {
            Some(missed @ 1..) => notes.note(format_args!("{missed} events are missing here")),
            None if self.is_counted => notes.note("an unknown number of events is missing here"),
            Some(0) | None => {}
        }
        if let Some(template) = &self.template {
            let pattern = self.patterns.get(pattern).map_or("", String::as_str);
            return output.plain(template.fill(event, pattern));
        }
        let payload = Json::printed(&event.payload);
        match output.format() {
            Format::Human => output.human(format_args!("{} {payload}", escaped(&event.name))),
            Format::Csv => output.row(&[&escaped(&event.name), &gap_text(event.missed), &payload]),
            Format::Json | Format::Ndjson => output.record(
                "sub-event",
                Event {
                    app: event.from.as_str(),
                    name: &event.name,
                    payload,
                    missed: event.missed,
                },
            ),
        }
    }

    fn sum_up(&self, notes: Notes) {
        if !self.has_begun {
            return;
        }
        let events = if self.count == 1 { "event" } else { "events" };
        let mut missed = self.missed;
        if !self.is_counted || !self.unconfirmed.is_empty() {
            missed.add(None);
        }
        notes.note(format_args!("{} {events}, {missed}", self.count));
    }
}

const fn has_left(error: &SubscribeError) -> bool {
    matches!(
        error,
        SubscribeError::Undelivered(Undelivered::PeerGone | Undelivered::NoRoute)
    )
}

/// Why nothing more comes of a pattern.
fn lost(pattern: &str, end: StreamEnd, peer: &AppId) -> Failure {
    let (error, why) = match end {
        StreamEnd::Refused { why } => {
            let word = escaped(why.as_deref().unwrap_or("without a reason"));
            let told = format!("{peer} refused the resubscription: {word}");
            (SubscribeError::Rejected { why }, told)
        }
        StreamEnd::Undelivered(reason @ Undelivered::PeerGone) => {
            let told = format!("the link to {peer} is dropped");
            (SubscribeError::Undelivered(reason), told)
        }
        StreamEnd::Undelivered(reason) => {
            let told = format!("cannot resubscribe: {reason}");
            (SubscribeError::Undelivered(reason), told)
        }
        _ => {
            let reason = Undelivered::Terminated;
            (SubscribeError::Undelivered(reason), reason.to_string())
        }
    };
    let mut failure = not_subscribed("sub", &error);
    failure.message = format!("{} has ended: {why}", escaped(pattern));
    failure
}
