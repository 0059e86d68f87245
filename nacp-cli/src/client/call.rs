//! Calls an ability or runs a job, and prints the outcome.

mod inquiry;
mod items;
mod job;
pub(crate) mod pipe;
mod reminder;

use std::time::Instant;

use nacp::Payload;
use nacp::hub::JobOptions;
use nacp::proto::AppId;
use serde::Serialize;

use crate::client::dial::{Plan, Session};
use crate::client::job_key;
use crate::client::jobs::options::SchedulingArgs;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::latency::millis;
use crate::ui::output::{Notes, Output};
use crate::value::Json;
use items::Items;
use reminder::KeyReminder;

#[derive(Serialize)]
struct Called<'a> {
    name: &'a str,
    kind: &'static str,
    app: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// Whether this call has started the keyed job, if the app reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    created: Option<bool>,
    /// Present for a job.
    #[serde(flatten)]
    items: Option<Items>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Json>,
    took_ms: f64,
    #[serde(skip)]
    reminder: KeyReminder,
}

/// The request to send.
#[derive(Debug)]
pub(crate) struct Call<'a> {
    name: &'a str,
    payload: Payload,
    is_job: bool,
    key: Key<'a>,
    /// Whether to join the job with this key regardless of its argument, without starting one.
    only_joins: bool,
    mode: Mode,
    scheduling: SchedulingArgs,
    batch: Option<&'a str>,
}

/// The job's idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Key<'a> {
    None,
    /// Other callers may use it too.
    Given(&'a str),
    Generated(String),
    /// The hub derives one.
    Derived,
}

/// What is printed of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Progress, parts and the result.
    Follow,
    /// The key, once the job is accepted.
    Detach,
    /// Parts and the result.
    Result,
}

impl<'a> Call<'a> {
    pub(crate) fn result_of(name: &'a str, key: &'a str) -> Self {
        Self {
            name,
            payload: Payload::empty(),
            is_job: true,
            key: Key::Given(key),
            only_joins: true,
            mode: Mode::Result,
            scheduling: SchedulingArgs::default(),
            batch: None,
        }
    }

    /// Waits for the job at a connected app, and prints its outcome. Returns `false` if the app has no such job.
    ///
    /// `alias` is sent in place of the key.
    pub(crate) async fn join(
        &self,
        alias: Option<&'a str>,
        peer: &AppId,
        session: &Session,
        plan: &Plan,
        output: &mut Output,
        interrupt: &Interrupt,
    ) -> Result<bool, Stop> {
        let (began, mut called) = (Instant::now(), self.document(output.notes()));
        called.app = Some(peer.as_str().to_owned());
        let request = Self {
            key: alias.map_or_else(|| self.key.clone(), Key::Given),
            payload: Payload::empty(),
            scheduling: self.scheduling.clone(),
            ..*self
        };
        let response = job::run(
            &request,
            peer,
            session,
            plan,
            &mut called,
            output,
            interrupt,
        )
        .await;
        if response.as_ref().is_err_and(is_unknown) {
            return Ok(false);
        }
        called
            .print("result", response, began, output)
            .map(|()| true)
    }

    fn options(&self) -> JobOptions {
        let options = self.scheduling.to_options();
        self.batch.into_iter().fold(options, JobOptions::batch)
    }

    fn document(&self, notes: Notes) -> Called<'a> {
        Called {
            name: self.name,
            kind: "ability",
            app: None,
            key: match self.key {
                Key::Given(key) => Some(key.to_owned()),
                Key::None | Key::Generated(_) | Key::Derived => None,
            },
            created: None,
            items: None,
            result: None,
            took_ms: 0.0,
            reminder: KeyReminder::new(notes),
        }
    }
}

/// A call as the user has asked for it.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) name: &'a str,
    pub(crate) argument: Option<Payload>,
    /// Whether to run a job even if the app declares none of this name.
    pub(crate) is_job: bool,
    pub(crate) job_key: Option<&'a str>,
    pub(crate) detach: bool,
    pub(crate) scheduling: &'a SchedulingArgs,
    pub(crate) batch: Option<&'a str>,
}

/// Connects, makes the call, and prints its outcome.
pub(crate) async fn run(
    request: Request<'_>,
    plan: &Plan,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let session = Session::start(plan, |builder| builder).await?;
    let session = session.reconnecting();
    let (name, has_argument) = (request.name, request.argument.is_some());
    let began = Instant::now();
    let key = match request.job_key {
        Some(key) => Key::Given(key),
        None if request.detach => Key::Generated(job_key::generate()),
        None => Key::None,
    };
    let mut call = Call {
        name,
        payload: request.argument.unwrap_or_else(Payload::empty),
        is_job: request.is_job || key != Key::None,
        key,
        mode: if request.detach {
            Mode::Detach
        } else {
            Mode::Follow
        },
        only_joins: request.job_key.is_some() && !has_argument,
        scheduling: request.scheduling.clone(),
        batch: request.batch,
    };
    let notes = output.notes();
    let mut called = call.document(notes);
    let calling = carry_out(&mut call, &mut called, &session, plan, output, interrupt);
    let calling = session.unless_refused(calling);
    let mut answered = session.tell_cuts_during(notes, calling).await;
    if let Err(Stop::Failed(failure)) = &mut answered
        && !has_argument
        // A hub refuses an unknown batch with the same kind.
        && !call.scheduling.has_dependency()
    {
        explain_missing_argument(name, failure);
    }
    if let Err(Stop::Failed(failure)) = &mut answered {
        call.scheduling.explain(failure);
        let link = called
            .app
            .as_deref()
            .and_then(|app| session.node.link(&AppId::new(app).ok()?));
        if let Some(link) = link.filter(|_| failure.reason == "too-large") {
            let (bytes, limit) = (call.payload.len(), link.max_message_bytes);
            failure.message += &format!(
                ": the argument has {bytes} bytes, and a message may have {limit} with its envelope"
            );
        }
    }
    if called.created == Some(false) && call.scheduling.to_options() != JobOptions::default() {
        notes.warning("the job already existed, and has kept its own scheduling options");
    }
    let printed = called.print("call", answered, began, output);
    session.close(interrupt).await;
    printed
}

async fn carry_out(
    call: &mut Call<'_>,
    called: &mut Called<'_>,
    session: &Session,
    plan: &Plan,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Option<Payload>, Stop> {
    let deadline = plan.deadline();
    let peer = interrupt
        .guard("connect", session.connect(deadline))
        .await?;
    called.app = Some(peer.as_str().to_owned());
    if call.options() != JobOptions::default() {
        check_schedulable(call, session, &peer)?;
        // A join has no options, so such a call is a submission even without an argument.
        (call.is_job, call.only_joins) = (true, false);
    }
    call.is_job |= is_declared_job(session, &peer, call.name);
    let link = session.node.link(&peer);
    if link.is_some_and(|link| link.is_native) {
        if call.only_joins {
            let joined = job::run(call, &peer, session, plan, called, output, interrupt).await;
            if !joined.as_ref().is_err_and(is_unknown) {
                called.created = joined.is_ok().then_some(false);
                return joined;
            }
        }
        let checked = check_argument(
            session,
            &peer,
            call.name,
            call.is_job,
            &call.payload,
            deadline,
        );
        let needs_key = async {
            call.is_job
                && call.key == Key::None
                && job_key::is_needed(&session.node, &peer, deadline).await
        };
        let asked = async { Ok::<_, Failure>(tokio::join!(checked, needs_key)) };
        let (checked, needs_key) = interrupt.guard("call", asked).await?;
        if needs_key {
            call.key = Key::Generated(job_key::generate());
        }
        checked?;
    } else if call.mode == Mode::Detach {
        let message =
            format!("{peer} does not support job keys, so a job cannot outlive its caller");
        return Err(Failure::new(Exit::SaidNo, "call", "foreign", message)
            .hint("omit --detach, or call the job through a hub")
            .into());
    } else if call.key != Key::None {
        (call.key, called.key) = (Key::None, None);
        output.notes().warning(format_args!(
            "{peer} ignores job keys: this call starts a new job, which cannot be joined later"
        ));
    }
    call.only_joins = false;
    if call.is_job {
        let ended = job::run(call, &peer, session, plan, called, output, interrupt).await;
        // Permissions may restrict keys, and still allow a job without one. A hub's own handler with streams takes no key either.
        let is_key_refused = call.mode == Mode::Follow
            && matches!(call.key, Key::Generated(_))
            && called.key.is_none()
            && matches!(&ended, Err(Stop::Failed(failure)) if failure.reason == "forbidden" || failure.is_about_streams());
        if !is_key_refused {
            return ended;
        }
        call.key = Key::Derived;
        return job::run(call, &peer, session, plan, called, output, interrupt).await;
    }
    let request = async {
        session
            .node
            .request_raw(&peer, call.name, call.payload.clone())
            .headers(crate::value::headers())
            .await
    };
    Ok(interrupt
        .guard("call", session.answer("call", deadline, request))
        .await
        .map(Some)?)
}

/// Checks an argument against its schema. Only native apps have schemas, and if the app withholds them, any argument passes.
#[cfg_attr(
    not(feature = "validation"),
    expect(unused_variables, reason = "only the handler checks")
)]
async fn check_argument(
    session: &Session,
    peer: &AppId,
    name: &str,
    is_job: bool,
    argument: &Payload,
    deadline: tokio::time::Instant,
) -> Result<(), Failure> {
    #[cfg(feature = "validation")]
    if session.node.link(peer).is_some_and(|link| link.is_native)
        && let Ok(decl) = session
            .answer("call", deadline, session.node.introduce(peer))
            .await
    {
        let entries = if is_job {
            &decl.events
        } else {
            &decl.abilities
        };
        if let Some(entry) = entries.iter().find(|entry| entry.name == name) {
            super::validation::check(entry, argument)?;
        }
    }
    Ok(())
}

/// Refuses options that the peer's declaration already rules out. Otherwise the peer itself decides.
fn check_schedulable(call: &Call<'_>, session: &Session, peer: &AppId) -> Result<(), Failure> {
    let Some(link) = session.node.link(peer) else {
        return Ok(());
    };
    let failure = if is_declared_ability(session, peer, call.name) {
        let name = escaped(call.name);
        Failure::usage(format!(
            "{name} is an ability, and only a hub's jobs take scheduling options or a batch"
        ))
    } else if !link.is_native {
        let message =
            format!("{peer} is not a hub, and would ignore scheduling options or a batch");
        Failure::new(Exit::SaidNo, "call", "foreign", message)
    } else {
        return Ok(());
    };
    Err(failure.hint("omit these options, or name a hub's job; nothing was run"))
}

fn is_unknown(stop: &Stop) -> bool {
    matches!(stop, Stop::Failed(failure) if failure.kind() == Some("not-found"))
}

/// Rewords the refusal of an omitted argument by the app or by its schema.
fn explain_missing_argument(name: &str, failure: &mut Failure) {
    let is_told = failure.payload.is_none() || failure.kind() == Some("bad-argument");
    if failure.reason == "processor-rejected" && is_told {
        failure.message = format!("{} takes an argument, and none was given", escaped(name));
    }
}

/// Whether the name is that of an ability and of no job.
fn is_declared_ability(session: &Session, peer: &AppId, name: &str) -> bool {
    session.node.link(peer).is_some_and(|link| {
        let has = |entries: &[nacp::monitor::Entry]| entries.iter().any(|entry| entry.name == name);
        has(&link.decl.abilities) && !has(&link.decl.events)
    })
}

/// Whether the name is that of a job and of no ability.
fn is_declared_job(session: &Session, peer: &AppId, name: &str) -> bool {
    session.node.link(peer).is_some_and(|link| {
        let has = |entries: &[nacp::monitor::Entry]| entries.iter().any(|entry| entry.name == name);
        has(&link.decl.events) && !has(&link.decl.abilities)
    })
}

impl Called<'_> {
    /// Records a key that the user does not know, or `None` if no job has it.
    fn set_new_key(&mut self, key: Option<String>) {
        self.reminder.set(key.clone());
        self.key = key;
    }

    /// Prints the outcome, which is `None` for a detached job.
    fn print(
        mut self,
        command: &'static str,
        response: Result<Option<Payload>, Stop>,
        began: Instant,
        output: &mut Output,
    ) -> Result<(), Stop> {
        self.took_ms = millis(began.elapsed());
        if self.items.is_some() {
            self.kind = "job";
        }
        match response {
            Ok(Some(payload)) => output.human(format_args!(
                "{:#}",
                self.result.insert(Json::answer(&payload))
            ))?,
            Ok(None) => {
                self.items = None;
                match self.created {
                    Some(true) => output.notes().note("created the job"),
                    Some(false) => output
                        .notes()
                        .note("a job with this key exists; nothing was started"),
                    None => {}
                }
                output.human(escaped(self.key.as_deref().unwrap_or_default()))?;
            }
            Err(Stop::Failed(mut failure)) => {
                if failure.stage == "call" {
                    failure.stage = command;
                }
                output.continue_when_closed();
                output.document(command, &self, Some(&failure))?;
                return Err(Stop::Told(failure));
            }
            Err(stop) => return Err(stop),
        }
        output.document(command, &self, None)?;
        self.reminder.set(None);
        Ok(())
    }
}
