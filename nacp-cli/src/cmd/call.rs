//! One call of an ability or a job.

mod job;

use std::time::Instant;

use nacp::Payload;
use nacp::proto::AppId;
use nacp::proto::Form;
use serde::Serialize;

use crate::args::{CallArgs, Words};
use crate::argument::argument;
use crate::cmd::offers;
use crate::dial::{Plan, Session};
use crate::escape::escaped;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::latency::millis;
use crate::output::Output;
use crate::value;

#[derive(Serialize)]
struct Called<'a> {
    name: &'a str,
    kind: &'static str,
    app: Option<String>,
    /// Of a job: process items that came, and that did not.
    #[serde(flatten)]
    items: Option<job::Items>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<serde_json::Value>,
    took_ms: f64,
}

/// What to call, with what.
#[derive(Debug)]
struct Call<'a> {
    name: &'a str,
    payload: Payload,
    is_job: bool,
    /// Of a job that belongs to nobody.
    key: Option<&'a str>,
    /// Whether the job of this key is meant, whatever its argument is.
    only_joins: bool,
}

pub(crate) async fn run(
    args: CallArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let words = Words::with_data(&args.name, args.data.as_deref(), args.last.as_deref())?;
    let words = words.or_data(args.data_option.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    let payload = argument(words.data, plan.timeout, interrupt).await?;
    let session = Session::start(&plan, |builder| builder).await?;
    let session = session.reconnecting();
    let name = words.name;
    let began = Instant::now();
    let mut call = Call {
        name,
        payload,
        is_job: args.job || args.job_key.is_some(),
        key: args.job_key.as_deref(),
        only_joins: args.job_key.is_some() && words.data.is_none(),
    };
    let mut called = Called {
        name,
        kind: "ability",
        app: None,
        items: None,
        result: None,
        took_ms: 0.0,
    };
    let notes = output.notes();
    let mut answered = tokio::select! {
        biased;
        never = session.tell_cuts(notes) => match never {},
        answered = carry_out(&mut call, &mut called, &session, &plan, output, interrupt) => answered,
    };
    if let Err(Stop::Failed(failure)) = &mut answered
        && words.data.is_none()
        && is_of_argument(failure)
    {
        let name = escaped(name);
        failure.message = format!("{name} takes an argument, and none was given");
    }
    if called.items.is_some() {
        called.kind = "job";
    }
    called.took_ms = millis(began.elapsed());
    let told = tell(answered, &mut called, output);
    session.close(interrupt).await;
    told
}

async fn carry_out(
    call: &mut Call<'_>,
    called: &mut Called<'_>,
    session: &Session,
    plan: &Plan,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Payload, Stop> {
    let deadline = plan.deadline();
    let peer = interrupt
        .guard("connect", session.connect(deadline))
        .await?;
    called.app = Some(peer.as_str().to_owned());
    call.is_job |= is_declared_job(session, &peer, call.name);
    let link = session.node.link(&peer);
    if link.is_some_and(|link| link.is_native) {
        if call.only_joins {
            let items = called.items.insert(job::Items::default());
            let joined = job::run(call, &peer, session, plan, items, output, interrupt).await;
            let is_unknown = |stop: &Stop| matches!(stop, Stop::Failed(failure) if failure.kind() == Some("not-found"));
            if !joined.as_ref().is_err_and(is_unknown) {
                return joined;
            }
        }
        // Foreign peers have no schemas, and one that does not tell is not asked twice.
        let asked = session.answer("call", deadline, session.node.introduce(&peer));
        // An interrupt here is reported by the next guard, before the request is sent.
        if let Ok(decl) = interrupt.guard("call", asked).await {
            let entries = if call.is_job {
                &decl.events
            } else {
                &decl.abilities
            };
            if let Some(entry) = entries.iter().find(|entry| entry.name == call.name) {
                offers::check(entry, &call.payload)?;
            }
        }
    } else if call.key.take().is_some() {
        output.notes().warning(format_args!(
            "{peer} ignores job keys: this call starts a new job, which cannot be joined later"
        ));
    }
    call.only_joins = false;
    if call.is_job {
        let items = called.items.insert(job::Items::default());
        return job::run(call, &peer, session, plan, items, output, interrupt).await;
    }
    let request = async {
        session
            .node
            .request_raw(&peer, call.name, call.payload.clone())
            .headers(Form::Readable.to_headers())
            .await
    };
    Ok(interrupt
        .guard("call", session.answer("call", deadline, request))
        .await?)
}

/// Whether the app could not read the argument, or could not by what it tells of itself.
fn is_of_argument(failure: &Failure) -> bool {
    let is_told = failure.payload.is_none() || failure.kind() == Some("bad-argument");
    failure.reason == "processor-rejected" && is_told
}

/// Whether the name is that of a job and of no ability.
fn is_declared_job(session: &Session, peer: &AppId, name: &str) -> bool {
    session.node.link(peer).is_some_and(|link| {
        let has = |entries: &[nacp::Entry]| entries.iter().any(|entry| entry.name == name);
        has(&link.decl.events) && !has(&link.decl.abilities)
    })
}

fn tell(
    answered: Result<Payload, Stop>,
    called: &mut Called<'_>,
    output: &mut Output,
) -> Result<(), Stop> {
    match answered {
        Ok(payload) => {
            let result = value::shown(&payload);
            output.human(format_args!("{result:#}"))?;
            called.result = Some(result);
            Ok(output.document("call", called, None)?)
        }
        Err(Stop::Failed(failure)) => {
            output.document("call", called, Some(&failure))?;
            Err(Stop::Told(failure))
        }
        Err(stop) => Err(stop),
    }
}
