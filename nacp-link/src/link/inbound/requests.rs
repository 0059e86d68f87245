//! The app's requests, from their admission to their response (specification, section 8).

use hashbrown::hash_map::Entry;
use nacp_proto::{Envelope, MessageId, MessageType, RequestKind, Response, Signal, Text};

use super::{Inbound, Progress};
use crate::ids::sorted_ids;
use crate::link::context::Context;
use crate::link::memory::cost_of_headers;
use crate::out::Out;
use crate::peer::MAX_OVERTAKEN;
use crate::report::{MessageReport, Reason, Subject};
use crate::request::opens_streams;
use crate::retained::{ArgumentCharge, MIN_RETAINED, RelayedCharge};
use crate::{Answer, Event, Requested, Tell, Undelivered, Wish};

/// A request that one of our handlers is serving.
#[derive(Debug)]
pub(crate) struct Running {
    kind: RequestKind,
    has_streams: bool,
    /// Whether a limit other than `max_requests` bounds it.
    is_exempt: bool,
    /// Whether the driver has promised never to start it.
    is_unstarted: bool,
    /// Whether the app sends it again if it is interrupted.
    is_reopenable: bool,
    /// Its bytes that the app's connection is not charged for.
    retained: u64,
    /// In place of those for a large argument, which counts differently once it is decoded.
    _relayed: Option<RelayedCharge>,
    /// The session's epoch in which it arrived.
    pub(super) epoch: u32,
    /// The progress updates so far.
    pub(super) items: u64,
    /// The newest of them. Boxed, because queued jobs and ability calls have none.
    pub(super) progress: Option<Box<Progress>>,
    /// Whether it is in [`Inbound::progress_due`].
    pub(super) is_due: bool,
}

impl Running {
    pub(crate) const fn has_streams(&self) -> bool {
        self.has_streams
    }

    pub(crate) const fn kind(&self) -> RequestKind {
        self.kind
    }

    /// Returns the number of progress updates, if it is a job.
    pub(crate) fn items(&self) -> Option<u64> {
        (self.kind == RequestKind::Event).then_some(self.items)
    }

    pub(crate) fn progress(&self) -> Option<&Progress> {
        self.progress.as_deref()
    }
}

/// Why a request reaches no handler.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rejection {
    /// It is running already, although its id has left the deduplication window.
    Duplicate,
    Unavailable(&'static str),
    Draining,
    Forbidden,
}

impl Rejection {
    /// Counts the rejection, and returns its response if it has one.
    pub(crate) fn respond(self, to: &Requested, out: &mut Out) -> Option<Response> {
        let (id, kind) = (to.id.clone(), Some(to.kind));
        let (error, is_draining) = match self {
            Self::Duplicate => return None,
            Self::Unavailable(error) => (error, false),
            Self::Draining => ("the app is shutting down and accepts no more calls", true),
            Self::Forbidden => {
                out.totals.count(Reason::Forbidden);
                let response = Response::not_ok(id, Reason::Forbidden.as_str());
                return Some(Response { kind, ..response });
            }
        };
        out.totals.count(Reason::ProcessorRejected);
        let (outcome, payload) = Answer::unavailable(error, is_draining).into_parts();
        Some(Response {
            kind,
            outcome,
            ..Response::ok(id, payload)
        })
    }
}

impl Inbound {
    /// Starts to serve a request. `unread` is the number of responses that the app has not acknowledged.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        cx: &mut Context,
        requested: &mut Requested,
        unread: usize,
        out: &mut Out,
    ) -> Result<(), Rejection> {
        let (kind, target) = (
            requested.kind,
            requested.target.as_deref().unwrap_or_default(),
        );
        let shortage = shortage(cx, requested, out);
        self.check_available(cx, kind, target, unread, shortage, out)?;
        let Entry::Vacant(entry) = self.running.entry(requested.id.clone()) else {
            return Err(Rejection::Duplicate);
        };
        if Wish::of(kind, target).is_some_and(|action| !cx.may(action)) {
            return Err(Rejection::Forbidden);
        }
        let mut retained = cost_of_headers(requested.options.as_deref());
        let has_streams = opens_streams(kind, target);
        // The message itself is charged to the gateway that brought it.
        let is_relayed = is_relayed(cx);
        let mut relayed = None;
        if is_retained(requested) {
            let argument = &mut requested.payload;
            relayed = is_relayed.then(|| RelayedCharge::new(cx.memory.account(), argument));
            let account = cx.memory.retained(&cx.app, &mut out.retained);
            requested.charge = Some(ArgumentCharge::after_drop(
                argument,
                account,
                relayed.as_ref(),
            ));
        } else if is_relayed {
            retained += requested.payload.len() as u64;
        }
        if retained > 0 {
            self.retained += retained;
            out.touch(cx.key);
        }
        entry.insert(Running {
            kind,
            has_streams,
            is_exempt: false,
            is_unstarted: false,
            is_reopenable: false,
            retained,
            _relayed: relayed,
            epoch: cx.session.epoch(),
            items: 0,
            progress: None,
            is_due: false,
        });
        Ok(())
    }

    #[inline]
    fn check_available(
        &self,
        cx: &Context,
        kind: RequestKind,
        target: &str,
        unread: usize,
        mut shortage: Option<&'static str>,
        out: &Out,
    ) -> Result<(), Rejection> {
        // The app may be deferring the ACKs of responses that it has read.
        let deferred = if cx.is_compact(out) { MAX_OVERTAKEN } else { 0 };
        let mut running = self.running.len().saturating_sub(self.exempt);
        if out.lingering.bytes() > 0 && !is_built_in(kind, target) {
            let consumer = cx.memory.consumer(&cx.app);
            running += out.lingering.handlers_of(&consumer);
            shortage = shortage.or_else(|| cx.memory.shortage_with(&consumer, &out.lingering));
        }
        let error = if running + unread.saturating_sub(deferred.into()) >= cx.config.max_requests {
            "too many open requests from this caller: retry later or raise max_requests"
        } else if let Some(shortage) = shortage {
            shortage
        } else if out.refuses_calls && kind == RequestKind::Ability && !target.starts_with("NApp.")
        {
            return Err(Rejection::Draining);
        } else if cx.state.is_leaving() && Tell::of(Some(target)).is_none() {
            "the app has unregistered and starts no more requests"
        } else {
            return Ok(());
        };
        Err(Rejection::Unavailable(error))
    }

    #[inline]
    pub(crate) fn finish(&mut self, request: &MessageId) -> Option<Running> {
        let running = self.running.remove(request)?;
        self.retained -= running.retained;
        self.exempt -= usize::from(running.is_exempt);
        Some(running)
    }

    pub(crate) fn set_exempt(&mut self, request: &MessageId, is_exempt: bool) {
        if let Some(running) = self.running.get_mut(request) {
            self.exempt -= usize::from(std::mem::replace(&mut running.is_exempt, is_exempt));
            self.exempt += usize::from(is_exempt);
        }
    }

    pub(crate) fn set_unstarted(&mut self, request: &MessageId) {
        if let Some(running) = self.running.get_mut(request) {
            running.is_unstarted = true;
        }
    }

    pub(crate) fn set_reopenable(&mut self, request: &MessageId) {
        if let Some(running) = self.running.get_mut(request) {
            running.is_reopenable = true;
        }
    }

    /// Returns whether the app would send each unanswered request again.
    pub(crate) fn is_reopenable(&self) -> bool {
        self.running.values().all(|running| running.is_reopenable)
    }

    /// Returns the unanswered requests that may have started.
    pub(crate) fn started(&self) -> Vec<MessageId> {
        sorted_ids(&self.running, |_, running| !running.is_unstarted)
    }

    pub(crate) fn is_running(&self, request: &MessageId) -> bool {
        self.running.contains_key(request)
    }

    /// Fails if the request has finished or is not a job.
    pub(crate) fn job(&mut self, request: &MessageId) -> Result<&mut Running, Undelivered> {
        let running = self.running.get_mut(request);
        let job = running.filter(|running| running.kind == RequestKind::Event);
        job.ok_or(Undelivered::Discarded)
    }

    /// Passes a signal to its job.
    pub(crate) fn handle_signal(
        &self,
        cx: &Context,
        request: &MessageId,
        signal: &Signal,
        out: &mut Out,
    ) -> Result<(), Reason> {
        let running = self.running.get(request).ok_or(Reason::NoEventProcessor)?;
        if running.kind == RequestKind::Ability {
            return Err(Reason::ProcessorRejected);
        }
        out.tell(Event::Signal {
            running: cx.running_id(request.clone()),
            from: cx.app.clone(),
            signal: signal.clone(),
        });
        Ok(())
    }

    /// Reports that the caller of a running request has stopped waiting.
    pub(crate) fn handle_abandoned(&self, cx: &Context, request: MessageId, out: &mut Out) {
        if self.running.contains_key(&request) {
            let running = cx.running_id(request);
            out.tell(Event::Abandoned { running });
        }
    }
}

/// Returns why there is no memory for a request. Retained arguments count only against one that would add to them.
#[inline]
fn shortage(cx: &Context, request: &Requested, out: &Out) -> Option<&'static str> {
    // A key may join a job, which adds nothing. The worker checks before it creates one.
    let has_key = || request.options.as_ref().is_some_and(|it| it.key.is_some());
    if !is_retained(request) || (request.kind == RequestKind::Event && has_key()) {
        return cx.memory.shortage();
    }
    // So far, only the gateway is charged for it.
    let relayed = usize::from(is_relayed(cx)) * request.payload.len();
    cx.memory
        .shortage_to_retain(&cx.app, relayed as u64, &out.retained)
}

/// An app behind a gateway can send requests before its link has a route.
#[inline]
fn is_relayed(cx: &Context) -> bool {
    cx.state.own_peer().is_none()
}

/// Returns whether a handler may keep much of a request. The built-in abilities keep nothing, and must work at the limit.
#[inline]
fn is_retained(request: &Requested) -> bool {
    request.payload.len() >= MIN_RETAINED
        && !is_built_in(request.kind, request.target.as_deref().unwrap_or_default())
}

#[inline]
fn is_built_in(kind: RequestKind, target: &str) -> bool {
    kind == RequestKind::Ability && target.starts_with("NApp.")
}

/// Reports a request that found no handler. Its body is no longer available.
pub(crate) fn report_no_processor(cx: &Context, request: &MessageId, out: &mut Out) {
    let subject = Subject {
        envelope: Envelope {
            id: request.clone(),
            from: cx.app.clone(),
            to: cx.config.id_at(&cx.app).clone(),
            time: None,
        },
        type_name: Text::from_static(MessageType::Request.as_str()),
        body: None,
    };
    let (report, reason) = (MessageReport::RequestError, Reason::NoProcessor);
    out.report_message(report, None, reason, subject);
}
