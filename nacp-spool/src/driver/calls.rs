//! Makes the attempts, with fresh headers, and judges how they end (specification, 19.3.1).

use std::collections::BTreeMap;
use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{AbortHandle, Abortable, BoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp::monitor::LinkState;
use nacp::service::DetachedCall;
use nacp::{AppId, Headers, NApp, Payload, RawRequest, RequestError, Undelivered, internal};

use super::turn::Input;
use crate::effect::{Attempt, AttemptKey, Outcome};
use crate::record::{Destination, ID_HEADER};
use crate::schedule::{MIN_CUT_OFF_LEN, Queued, Verdict};

/// A server chooses the text of an error, and a dead letter stores it.
const MAX_ERROR_BYTES: usize = 1024;
const MAX_RESPONSE_BYTES: usize = 64 << 10;

type Computed = Result<Headers, Box<dyn Error + Send + Sync>>;
type HeaderFunction = Arc<dyn Fn(&Destination) -> BoxFuture<'static, Computed> + Send + Sync>;
type Prepared = Result<Headers, (Verdict, RequestError)>;
type Classifier = Box<dyn Fn(&RequestError) -> bool + Send + Sync>;

/// The user's functions.
#[derive(Default)]
pub(crate) struct Hooks {
    pub(crate) headers: Option<HeaderFunction>,
    pub(crate) is_final: Option<Classifier>,
}

struct Handle {
    abort: AbortHandle,
    /// The call, if it is large enough to be cut off.
    large: Option<Box<DetachedCall>>,
}

pub(super) struct Calls {
    app: NApp,
    hooks: Hooks,
    /// The calls are first polled, and so sent, in the order in which they were pushed.
    running: FuturesUnordered<Abortable<Running>>,
    /// By their lane.
    handles: BTreeMap<u64, BTreeMap<AttemptKey, Handle>>,
    /// The attempts that wait for their lane's headers. They share one result, which keeps their order.
    waiting: BTreeMap<u64, Vec<Attempt>>,
    computing: FuturesUnordered<BoxFuture<'static, (u64, Prepared)>>,
}

impl Calls {
    pub(super) fn new(app: NApp, hooks: Hooks) -> Self {
        Self {
            app,
            hooks,
            running: FuturesUnordered::new(),
            handles: BTreeMap::new(),
            waiting: BTreeMap::new(),
            computing: FuturesUnordered::new(),
        }
    }

    pub(super) fn push(&mut self, attempt: Attempt) {
        let Some(function) = &self.hooks.headers else {
            return self.start(attempt, &Headers::new());
        };
        let lane = attempt.key.lane;
        let waiting = self.waiting.entry(lane).or_default();
        if waiting.is_empty() {
            let (function, to) = (Arc::clone(function), Destination::of(&attempt.call));
            let greeting = greet(&self.app, &attempt.call);
            let limit = internal::waits(&self.app).headers;
            let headers = async move {
                if let Some(greeting) = greeting
                    && let Err(error) = greeting.await
                    && error.rejection().is_none()
                {
                    return Err((Verdict::Unreachable, error));
                }
                compute(function, to, limit)
                    .await
                    .map_err(|error| (Verdict::NoHeaders, error))
            };
            (self.computing).push(headers.map(move |it| (lane, it)).boxed());
        }
        waiting.push(attempt);
    }

    fn start(
        &mut self,
        Attempt {
            key,
            id,
            mut call,
            login,
        }: Attempt,
        fresh: &Headers,
    ) {
        if let Some(login) = login {
            internal::set_login(&self.app, &mut call, login);
        }
        call.headers.extend(fresh.clone());
        call.headers.insert(ID_HEADER.to_owned(), id.to_string());
        let to = call.to.clone();
        let is_large = call.argument.len() >= MIN_CUT_OFF_LEN as usize;
        let large = is_large.then(|| Box::new(call.clone()));
        let request = internal::request_detached(&self.app, call);
        let (running, abort) = abortable(Running { key, to, request });
        self.running.push(running);
        self.handles
            .entry(key.lane)
            .or_default()
            .insert(key, Handle { abort, large });
    }

    /// Describes the links that may lead to a destination, if there are any.
    pub(super) fn queued(&self, to: &Destination) -> Option<Queued> {
        let links = match to.app() {
            Some(app) => Vec::from_iter(self.app.link(app)),
            None => self.app.links(),
        };
        let bytes = links
            .iter()
            .map(|it| it.backlog.bytes + it.in_flight.bytes + it.ack_pending.bytes);
        Some(Queued {
            bytes: bytes.reduce(u64::saturating_add)?,
            round_trip: links.iter().filter_map(|it| it.measured_round_trip).max(),
        })
    }

    /// Returns the call that an app's link will replay first, if it is a large one.
    pub(super) fn oldest_at(&self, app: &AppId) -> Option<AttemptKey> {
        let (argument, headers) = internal::oldest_request(&self.app, app)?;
        // A NASDK peer is sent no headers.
        let id = headers.get(ID_HEADER);
        let is_oldest = |call: &DetachedCall| {
            call.to.as_ref().is_none_or(|to| to == app)
                && id.is_none_or(|id| call.headers.get(ID_HEADER) == Some(id))
                && call.argument == argument
        };
        let mut calls = self.handles.values().flatten();
        calls.find_map(|(key, it)| it.large.as_deref().is_some_and(is_oldest).then_some(*key))
    }

    /// Returns the outcome, unless the call has ended.
    pub(super) fn cancel(&mut self, key: AttemptKey) -> Option<Input> {
        self.remove(key)?.abort.abort();
        Some(Input::Outcome(Outcome {
            key,
            verdict: Verdict::CutOff,
            error: Some("the record needs longer than the link's connections last".into()),
        }))
    }

    fn remove(&mut self, key: AttemptKey) -> Option<Handle> {
        let lane = self.handles.get_mut(&key.lane)?;
        let handle = lane.remove(&key);
        if lane.is_empty() {
            self.handles.remove(&key.lane);
        }
        handle
    }

    pub(super) fn recall(&mut self, lane: u64, inputs: &mut Vec<Input>) {
        let recalled = self.handles.remove(&lane).unwrap_or_default();
        recalled.values().for_each(|it| it.abort.abort());
        let unsent = self.waiting.remove(&lane).unwrap_or_default();
        let keys = recalled.into_keys().chain(unsent.iter().map(|it| it.key));
        let verdict = Verdict::Interrupted;
        inputs.extend(keys.map(|key| {
            Input::Outcome(Outcome {
                key,
                verdict,
                error: None,
            })
        }));
    }

    /// Advances the calls, and adds the outcomes of those that have ended.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, inputs: &mut Vec<Input>) {
        while let Poll::Ready(Some((lane, headers))) = self.computing.poll_next_unpin(cx) {
            for attempt in self.waiting.remove(&lane).unwrap_or_default() {
                match &headers {
                    Ok(headers) => self.start(attempt, headers),
                    Err((verdict, error)) => inputs.push(outcome(attempt.key, *verdict, error)),
                }
            }
        }
        while let Poll::Ready(Some(ended)) = self.running.poll_next_unpin(cx) {
            // Whatever has aborted a call has reported it.
            let Ok((key, to, result)) = ended else {
                continue;
            };
            self.remove(key);
            inputs.push(match result {
                Ok(_) => Input::Outcome(Outcome {
                    key,
                    verdict: Verdict::Delivered,
                    error: None,
                }),
                Err(error) => outcome(key, judge(&self.app, &self.hooks, to, &error), &error),
            });
        }
    }
}

fn outcome(key: AttemptKey, verdict: Verdict, error: &RequestError) -> Input {
    let size = error.rejection().map_or(0, |it| it.payload.as_cbor().len());
    // Formatting copies all of it several times, on the task that every destination shares.
    let text = match size > MAX_RESPONSE_BYTES {
        true => format!("failed with a response of {size} bytes"),
        false => error.to_string(),
    };
    let error = Some(text[..text.floor_char_boundary(MAX_ERROR_BYTES)].into());
    Input::Outcome(Outcome {
        key,
        verdict,
        error,
    })
}

fn judge(app: &NApp, hooks: &Hooks, to: Option<AppId>, error: &RequestError) -> Verdict {
    use Undelivered::{NoRoute, Terminated, Unreachable, UserChanged};
    let accepts = |ask: &Classifier| catch_unwind(AssertUnwindSafe(|| ask(error))).unwrap_or(false);

    if matches!(
        error.undelivered(),
        Some(NoRoute | Unreachable | Terminated)
    ) {
        Verdict::Unreachable
    } else if error.is_permanent() {
        Verdict::Dead
    } else if error.undelivered() == Some(UserChanged)
        || (error.rejection().is_none() && to.is_some_and(|to| is_away(app, &to)))
    {
        Verdict::Interrupted
    } else if hooks.is_final.as_ref().is_some_and(accepts) {
        Verdict::Dead
    } else if error.rejection().is_some() {
        Verdict::Failed
    } else {
        Verdict::Unanswered
    }
}

fn is_away(app: &NApp, to: &AppId) -> bool {
    app.link(to)
        .is_none_or(|link| link.state != LinkState::Online)
}

/// Returns a request that waits in the call's place while its app is away, so that no token expires meanwhile.
///
/// To wait for the link would not do, since only a request creates one to an app behind a gateway.
fn greet(app: &NApp, call: &DetachedCall) -> Option<RawRequest> {
    let to = call.to.as_ref().filter(|to| is_away(app, to))?;
    let mut greeting = DetachedCall::new(Some(to.clone()), "NApp.introduce", Payload::empty());
    greeting.timeout = call.timeout;
    Some(internal::request_detached(app, greeting))
}

async fn compute(
    function: HeaderFunction,
    to: Destination,
    limit: Duration,
) -> Result<Headers, RequestError> {
    let computing = AssertUnwindSafe(async { function(&to).await }).catch_unwind();
    let text = match tokio::time::timeout(limit, computing).await {
        Ok(Ok(Ok(headers))) => return Ok(headers),
        Ok(Ok(Err(error))) => error.to_string().into(),
        Ok(Err(_)) => "it panicked".into(),
        Err(_) => "it timed out".into(),
    };
    Err(RequestError::HeaderFunction(text))
}

struct Running {
    key: AttemptKey,
    to: Option<AppId>,
    request: RawRequest,
}

impl Future for Running {
    type Output = (AttemptKey, Option<AppId>, Result<Payload, RequestError>);

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.request
            .poll_unpin(cx)
            .map(|result| (self.key, self.to.take(), result))
    }
}
