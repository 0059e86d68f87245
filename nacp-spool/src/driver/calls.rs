//! Makes the attempts, with fresh headers, and judges how they end (specification, 19.3.1).

use std::collections::btree_map::{BTreeMap, Entry};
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
use nacp::{AppId, Headers, NApp, Payload, RawRequest, RequestError, Undelivered};

use super::turn::Input;
use crate::effect::{Attempt, AttemptKey, Outcome};
use crate::record::{Destination, ID_HEADER};
use crate::schedule::Verdict;

/// As for a client's header function.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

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

pub(super) struct Calls {
    app: NApp,
    hooks: Hooks,
    /// The calls are first polled, and so sent, in the order in which they were pushed.
    running: FuturesUnordered<Abortable<Running>>,
    /// What cancels each of them, by its lane.
    handles: BTreeMap<u64, BTreeMap<AttemptKey, AbortHandle>>,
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
            let headers = async move {
                if let Some(greeting) = greeting
                    && let Err(error) = greeting.await
                    && error.rejection().is_none()
                {
                    return Err((Verdict::Unreachable, error));
                }
                compute(function, to)
                    .await
                    .map_err(|error| (Verdict::NoHeaders, error))
            };
            (self.computing).push(headers.map(move |it| (lane, it)).boxed());
        }
        waiting.push(attempt);
    }

    fn start(&mut self, Attempt { key, id, mut call }: Attempt, fresh: &Headers) {
        call.headers.extend(fresh.clone());
        call.headers.insert(ID_HEADER.to_owned(), id.to_string());
        let to = call.to.clone();
        let request = self.app.request_detached(call);
        let (running, handle) = abortable(Running { key, to, request });
        self.running.push(running);
        self.handles
            .entry(key.lane)
            .or_default()
            .insert(key, handle);
    }

    /// Returns the unacknowledged bytes of the links that may lead to a destination, if there are any such links.
    pub(super) fn queued(&self, to: &Destination) -> Option<u64> {
        let links = match to.app() {
            Some(app) => Vec::from_iter(self.app.link(app)),
            None => self.app.links(),
        };
        let bytes = links
            .iter()
            .map(|it| it.backlog.bytes + it.in_flight.bytes + it.ack_pending.bytes);
        bytes.reduce(u64::saturating_add)
    }

    pub(super) fn recall(&mut self, lane: u64, inputs: &mut Vec<Input>) {
        let recalled = self.handles.remove(&lane).unwrap_or_default();
        recalled.values().for_each(AbortHandle::abort);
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
            // A recall has reported the calls that it has aborted.
            let Ok((key, to, result)) = ended else {
                continue;
            };
            if let Entry::Occupied(mut lane) = self.handles.entry(key.lane) {
                lane.get_mut().remove(&key);
                if lane.get().is_empty() {
                    lane.remove();
                }
            }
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
    Some(app.request_detached(greeting))
}

async fn compute(function: HeaderFunction, to: Destination) -> Result<Headers, RequestError> {
    let computing = AssertUnwindSafe(async { function(&to).await }).catch_unwind();
    let text = match tokio::time::timeout(HEADER_TIMEOUT, computing).await {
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
