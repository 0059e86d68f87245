//! Lists and controls a user's jobs at the hub (specification, 16.9.7).

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Instant;

use hashbrown::{HashMap, HashSet};
use nacp_link::{
    Answer, Answered, JobAction, Request, Requested, RunningId, Settlement, Token, Undelivered,
};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Signal};

use super::admission::MAX_OUTAGE;
use super::{Relay, unreachable};
use crate::failure::{self, Failure};
use crate::ids::{CallId, JobKey};
use crate::io::{Io, Purpose, Timer};
use crate::owner::access::{self, Subject};
use crate::owner::scope;
use crate::owner::tally::Tally;
use crate::service;
use crate::wire::relay::{RELAYED, UserJobs};
use crate::wire::status::JobInfo;
use crate::wire::{self, Control, encode};

/// The open calls of one user. More could fill the link to the hub, which all users share.
const MAX_PER_USER: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Queries {
    open: HashMap<Token, Query>,
    /// Those that wait for the hub or for room, by their deadlines.
    waiting: BTreeMap<(Instant, u64), Query>,
    by_user: Tally,
}

/// What a call to the hub is for.
#[derive(Debug)]
struct Query {
    /// `None` if it only shows whether the hub has granted this replica its right.
    client: Option<Client>,
    step: Step,
    payload: Payload,
    deadline: Instant,
}

#[derive(Debug)]
enum Step {
    List,
    /// Finds the job to control among the user's: by its id, or by the key of the request that the client has named.
    Find(Control, Option<JobKey>),
    Control {
        is_input: bool,
    },
}

impl Step {
    const fn only_reads(&self) -> bool {
        !matches!(self, Self::Control { .. })
    }
}

#[derive(Debug)]
struct Client {
    from: AppId,
    payer: AppId,
    request: RunningId,
}

impl Relay {
    pub(super) fn check_right(&mut self, io: &mut Io) {
        let nothing = UserJobs {
            scope: scope::local(),
            job: Some(wire::derive_id(&[], "")),
        };
        self.call(io, None, Step::List, encode(&nothing));
    }

    /// Serves `NApp.jobs`, or with a `control` `NApp.steer`.
    pub(crate) fn ask(&mut self, io: &mut Io, request: &Requested, control: Option<Control>) {
        let (from, scope) = (&request.from, scope::of(io, &request.from));
        let payer = access::payer(Some(&scope), from);
        if self.queries.by_user.of(&payer) >= MAX_PER_USER {
            let error =
                format!("a user may list or control jobs in {MAX_PER_USER} requests at a time");
            return io.respond(
                &request.running,
                Failure::new(error).unavailable().answer("limit-reached"),
            );
        }
        let joined = control.as_ref().and_then(|control| {
            let mut readers = self.readers.iter();
            let (_, reader) =
                readers.find(|(_, it)| it.request == control.job && it.from == *from)?;
            Some(self.entries.get(&CallId(reader.job.0))?.key.clone())
        });
        let job = control
            .as_ref()
            .filter(|_| joined.is_none())
            .map(|it| it.job.clone());
        let client = Client {
            from: from.clone(),
            payer,
            request: request.running.clone(),
        };
        let step = control.map_or(Step::List, |control| Step::Find(control, joined));
        self.call(io, Some(client), step, encode(&UserJobs { scope, job }));
    }

    fn call(&mut self, io: &mut Io, client: Option<Client>, step: Step, payload: Payload) {
        if let Some(client) = &client {
            self.queries.by_user.add(client.payer.clone());
        }
        let deadline = io.after(MAX_OUTAGE);
        self.send_query(
            io,
            Query {
                client,
                step,
                payload,
                deadline,
            },
        );
    }

    fn send_query(&mut self, io: &mut Io, query: Query) {
        if !io.is_online(&self.hub) {
            return self.defer(io, query);
        }
        let only_reads = query.step.only_reads();
        let request = Request {
            to: self.hub.clone(),
            kind: RequestKind::Ability,
            target: (if only_reads { RELAYED } else { wire::STEER }).into(),
            payload: query.payload.clone(),
            limit: Some(query.deadline - io.now),
            key: None,
            headers: Headers::default(),
        };
        let sent = io.send(Purpose::RelayQuery, |node, now, token| {
            node.request(now, &request, token)
        });
        let Ok((id, token)) = sent else {
            return self.defer(io, query);
        };
        if only_reads {
            io.node.set_idempotent(&self.hub, &id);
        }
        self.queries.open.insert(token, query);
    }

    fn defer(&mut self, io: &mut Io, query: Query) {
        io.wake_after(query.deadline - io.now, Timer::Relay);
        (self.queries.waiting).insert((query.deadline, io.next_id()), query);
    }

    /// Refuses the calls that have waited for too long, and sends the others if the hub is online.
    pub(crate) fn resume_queries(&mut self, io: &mut Io) {
        while let Some(first) = self.queries.waiting.first_entry()
            && first.key().0 <= io.now
        {
            if let Some(client) = first.remove().client {
                self.queries.by_user.remove(client.payer);
                io.respond(&client.request, unreachable());
            }
        }
        if io.is_online(&self.hub) {
            for query in std::mem::take(&mut self.queries.waiting).into_values() {
                self.send_query(io, query);
            }
        }
    }

    /// Handles the hub's response. `local` lists the jobs of an app in this replica's own worker.
    pub(crate) fn handle_queried(
        &mut self,
        io: &mut Io,
        token: Token,
        settlement: &Settlement,
        local: impl FnOnce(&Io, &AppId) -> Vec<JobInfo>,
    ) {
        let Some(query) = self.queries.open.remove(&token) else {
            return;
        };
        // The hub has stopped, and a standby may follow.
        if query.step.only_reads() && settlement.undelivered() == Some(Undelivered::PeerGone) {
            return self.send_query(io, query);
        }
        let Query { client, step, .. } = query;
        let answer = self.answer_of(&step, settlement);
        let Some(client) = client else {
            return;
        };
        self.queries.by_user.remove(client.payer.clone());
        // The client's id may have passed to another user.
        if io.node.users().requesting_user(&client.request).is_none() {
            return;
        }
        let (Some(jobs), Step::List | Step::Find(..)) = (answer.result(), &step) else {
            return io.respond(&client.request, answer);
        };
        let jobs = Vec::from_iter(jobs.items().filter_map(|job| {
            let mut job: JobInfo = job.decode().ok()?;
            job.name = service::split(&job.name)?.1.to_owned();
            Some(job)
        }));
        let mut jobs = self.permitted(io, &client.from, JobAction::Watch, jobs);
        if let Step::Find(control, key) = step {
            jobs.retain(|job| {
                key.as_ref()
                    .is_none_or(|it| *it.name == *job.name && job.key.as_deref() == Some(&it.key))
            });
            return self.control(io, client, control, jobs);
        }
        // This replica's attempts are among the hub's jobs, or another user's.
        jobs.extend(
            local(io, &client.from)
                .into_iter()
                .filter(|it| it.from != self.hub),
        );
        jobs.sort_by_key(|job| std::cmp::Reverse(job.age_ms));
        io.respond(&client.request, Answer::ok(encode(&jobs)));
    }

    fn answer_of(&mut self, step: &Step, settlement: &Settlement) -> Answer {
        let Settlement::Answered(Answered { response, .. }) = settlement else {
            return match step {
                // A client repeats what is refused as unavailable.
                Step::Control { is_input: true } => {
                    Answer::failed("the input may not have reached the job")
                }
                Step::Control { .. } | Step::List | Step::Find(..) => unreachable(),
            };
        };
        let answer = failure::answer_of(&response.outcome, response.payload.clone());
        match failure::is_ambiguous(answer.why(), answer.payload()) && step.only_reads() {
            true => self.handle_refused(),
            false => answer,
        }
    }

    /// Passes a signal on to the job that has been `found`, if there is one.
    fn control(&mut self, io: &mut Io, client: Client, mut control: Control, found: Vec<JobInfo>) {
        if found.is_empty() {
            return io.respond(&client.request, failure::not_running(&control.job));
        }
        let Some(job) = self
            .permitted(io, &client.from, JobAction::Control, found)
            .pop()
        else {
            return io.respond(&client.request, failure::forbidden());
        };
        control.job = job.id;
        let is_input = matches!(control.signal(), Some(Signal::Normal(_)));
        self.call(
            io,
            Some(client),
            Step::Control { is_input },
            encode(&control),
        );
    }

    /// Returns those of the jobs in an app's scope on which it may act.
    fn permitted(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        mut jobs: Vec<JobInfo>,
    ) -> Vec<JobInfo> {
        let scope = scope::of(io, app);
        // This takes a pass over all entries, and is not needed for a user's own jobs.
        let attached = LazyCell::new(|| {
            let own = self.entries.values().filter(|it| it.from == *app);
            HashSet::<_>::from_iter(own.map(|it| (it.key.name.as_str(), it.key.key.as_str())))
        });
        jobs.retain(|job| {
            let subject = Subject {
                name: &job.name,
                key: job.key.as_deref(),
                scope: Some(&scope),
                from: &job.from,
            };
            let is_attached =
                || attached.contains(&(subject.name, subject.key.unwrap_or_default()));
            access::allows(io, app, action, subject, false)
                || access::allows(io, app, action, subject, is_attached())
        });
        jobs
    }
}
