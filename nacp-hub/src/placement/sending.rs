//! Sends an attempt's request and signals to its worker (specification, 16.1.5 and 16.3).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::wire::{self, Assignment};
use nacp_link::{Refused, Request};
use nacp_proto::{AppId, Charge, Headers, Payload, RequestKind, Signal, Text};

use super::{Placement, Sent};
use crate::attempts::{Channel, Kind};
use crate::awaited::HubPurpose;
use crate::ledger::Ledger;

impl Placement {
    /// Notes that an attempt has a request or a signal to send.
    pub(crate) fn schedule(&mut self, id: JobId) {
        self.attempts.schedule(id);
    }

    /// Returns a worker's next attempt that may have something to send, and whether the worker is a plain one. Its read and its
    /// commit each schedule it, and only after both is it sent.
    pub(crate) fn poll_ready(&mut self, app: &AppId) -> Option<(JobId, bool)> {
        let worker = self
            .attempts
            .workers
            .change(app)
            .filter(|it| it.is_synced)?;
        Some((worker.ready.pop_first()?, worker.kind == Some(Kind::Plain)))
    }

    /// Keeps an attempt [ready](Self::poll_ready) whose message the link has refused.
    pub(crate) fn put_back(&mut self, io: &mut Io, app: &AppId, id: JobId, refused: &Refused) {
        let worker = self.attempts.workers.change_or_insert(app);
        worker.ready.insert(id);
        if *refused != Refused::Full {
            worker.back_off(io, app);
        }
    }

    /// Sends an attempt's request, if that is due.
    pub(crate) fn send_request(
        &mut self,
        io: &mut Io,
        ledger: &Ledger,
        id: JobId,
        is_plain: bool,
    ) -> Result<Option<Sent>, Refused> {
        let (Some(attempt), Some(job)) = (self.attempts.get_mut(id), ledger.job(id)) else {
            return Ok(None);
        };
        let inputs = match &attempt.channel {
            Channel::Preparing {
                is_committed: true,
                inputs: Some(inputs),
            } => Some(inputs),
            Channel::Preparing { .. } | Channel::Attached { .. } => return Ok(None),
            Channel::Detached => None,
        };
        let (record, is_join) = (&job.record, inputs.is_none());
        let mut request = join_request(&attempt.worker, &record.name, &attempt.key);
        if let Some(inputs) = inputs {
            request.headers = inputs.headers.clone();
            (request.target, request.payload) = if is_plain {
                (record.name.clone(), inputs.argument.clone())
            } else {
                let assignment = Assignment {
                    name: record.name.clone(),
                    key: record.key.clone(),
                    number: attempt.number,
                    parts: record.parts,
                    origin: record.origin(),
                };
                let mut items = vec![wire::encode(&assignment), inputs.argument.clone()];
                items.extend(inputs.checkpoint.clone());
                (Text::from_static(wire::ATTEMPT), Payload::array(&items))
            };
        }
        let request = io.send(HubPurpose::Attempt(id).into(), |node, now, token| {
            node.request(now, &request, token)
        })?;
        // A restarted worker would run the attempt a second time, from an outdated checkpoint.
        io.node
            .calling()
            .set_at_most_once(&attempt.worker, &request.0);
        attempt.channel = Channel::Attached {
            request,
            is_join,
            is_accepted: false,
        };
        if !is_join {
            (attempt.is_witnessed, attempt.since) = (true, ledger.now(io));
            if !io.is_native(&attempt.worker) {
                // A foreign worker sends no status. The link's own limits apply from here.
                self.scheduler.deliver(&attempt.worker, &mut attempt.claim);
            }
        }
        Ok(Some(if is_join { Sent::Join } else { Sent::Start }))
    }

    pub(crate) fn forward(&mut self, id: JobId, signal: Signal, charge: Option<Charge>) {
        self.mailboxes.entry(id).or_default().push(signal, charge);
        self.attempts.schedule(id);
    }

    /// Queues the last pause, resume or abort again, because the worker may not have it.
    pub(crate) fn repeat_controls(&mut self, ledger: &Ledger, id: JobId) {
        if let Some(mailbox) = self.mailboxes.get_mut(&id) {
            mailbox.retain_input();
        }
        let signal = match ledger
            .job(id)
            .map(|job| (job.record.is_aborted, job.record.pause))
        {
            Some((true, _)) => Signal::Abort,
            Some((false, Some(true))) => Signal::Pause,
            Some((false, Some(false))) => Signal::Resume,
            Some((false, None)) | None => return,
        };
        self.mailboxes.entry(id).or_default().push(signal, None);
    }

    pub(crate) fn handle_signal_lost(&mut self, io: &mut Io, ledger: &Ledger, id: JobId) {
        if let Some((attempt, worker)) = self.attempts.with_worker(id) {
            worker.back_off(io, &attempt.worker);
            self.repeat_controls(ledger, id);
            self.attempts.schedule(id);
        }
    }

    pub(crate) fn send_signals(
        &mut self,
        io: &mut Io,
        id: JobId,
        is_plain: bool,
    ) -> Result<(), Refused> {
        let (Some(attempt), Some(mailbox)) = (self.attempts.get(id), self.mailboxes.get_mut(&id))
        else {
            return Ok(());
        };
        // Input for a request that is then refused would be lost. A plain worker may never send a status.
        let Channel::Attached {
            request,
            is_accepted,
            ..
        } = &attempt.channel
        else {
            return Ok(());
        };
        while (*is_accepted || is_plain)
            && let Some(signal) = mailbox.front()
        {
            io.send(HubPurpose::Signal(id).into(), |node, now, token| {
                node.signal(now, &attempt.worker, &request.0, signal, Some(token))
            })?;
            mailbox.pop();
        }
        Ok(())
    }

    pub(crate) fn drop_signals(&mut self, id: JobId) {
        self.mailboxes.remove(&id);
    }

    /// Aborts a plain worker's superseded attempts.
    pub(crate) fn stop_orphans(&mut self, io: &mut Io, app: &AppId) {
        self.attempts.workers.stop_orphans(app, |name, key| {
            !io.is_native(app) || abort(io, app, name, key).is_ok()
        });
    }
}

fn join_request(worker: &AppId, name: &Text, key: &Text) -> Request {
    Request {
        to: worker.clone(),
        kind: RequestKind::Event,
        target: Text::from_static(wire::JOIN),
        payload: wire::encode(name),
        limit: None,
        key: Some(key.clone()),
        headers: Headers::default(),
    }
}

/// Aborts a keyed job at a plain worker.
fn abort(io: &mut Io, worker: &AppId, name: &Text, key: &Text) -> Result<(), Refused> {
    let request = join_request(worker, name, key);
    let (id, _) = io.send(
        HubPurpose::Stop(Box::new((worker.clone(), name.clone(), key.clone()))).into(),
        |node, now, token| node.request(now, &request, token),
    )?;
    io.node
        .signal(io.now, worker, &id, &Signal::Abort, None)
        .map(drop)
}
