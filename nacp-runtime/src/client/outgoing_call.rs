//! The future behind typed and untyped ability calls.

use std::fmt;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use nacp_link::{Refused, Request};
use nacp_proto::{Payload, RequestKind};

use super::outgoing::Outgoing;
use super::route::{Balancer, BoxedCall};
use crate::RequestError;
use crate::calling::job_handle::nested::unless_abandoned;
use crate::calling::request::QueuedRequest;
use crate::executor::budget::cooperate_on_error;
use crate::sync::mutex::Mutex;

/// A future that sends an [`Outgoing`] as an ability call on its first poll, and returns the undecoded result.
///
/// # Cancel safety
///
/// Dropping it cancels the call, and withdraws the request unless that has been transmitted.
#[must_use = "requests do nothing unless awaited"]
pub struct OutgoingCall {
    stage: Stage,
    /// The request. The first poll consumes it, so neither change nor reuse it afterwards.
    pub outgoing: Outgoing,
}

enum Stage {
    New { keeps_content: bool },
    Queued(QueuedRequest),
    Boxed(Mutex<BoxedCall>),
}

impl OutgoingCall {
    /// Creates a call that leaves its request intact, at the cost of holding the argument until it is dropped.
    #[inline]
    pub(super) const fn repeatable(outgoing: Outgoing) -> Self {
        let stage = Stage::New {
            keeps_content: true,
        };
        Self { stage, outgoing }
    }

    pub(super) const fn is_new(&self) -> bool {
        matches!(self.stage, Stage::New { .. })
    }

    #[inline]
    fn send(&mut self, keeps_content: bool) -> Stage {
        let outgoing = &mut self.outgoing;
        if outgoing.has_header_function() {
            return Stage::computing_headers(outgoing);
        }
        let content = if keeps_content {
            outgoing.content.clone()
        } else {
            outgoing.content.take()
        };
        match &outgoing.request(RequestKind::Ability, content) {
            Ok(request) => Stage::send(outgoing, request),
            Err(error) => Stage::failed(error.clone()),
        }
    }
}

impl From<Outgoing> for OutgoingCall {
    #[inline]
    fn from(outgoing: Outgoing) -> Self {
        let stage = Stage::New {
            keeps_content: false,
        };
        Self { stage, outgoing }
    }
}

impl Future for OutgoingCall {
    type Output = Result<Payload, RequestError>;

    // Not in line: each crate that makes a call would compile the whole path to the socket.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        loop {
            match this.stage {
                Stage::New { keeps_content } => this.stage = this.send(keeps_content),
                Stage::Queued(ref mut queued) => {
                    let settled = queued.poll_settled(cx);
                    let driver = &this.outgoing.route.driver;
                    return settled.map(|settlement| driver.result_of(queued.to(), settlement));
                }
                Stage::Boxed(ref mut future) => {
                    return future.get_mut().as_mut().poll(cx);
                }
            }
        }
    }
}

impl fmt::Debug for OutgoingCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutgoingCall").finish_non_exhaustive()
    }
}

impl Stage {
    #[inline]
    fn send(outgoing: &Outgoing, request: &Request) -> Self {
        if outgoing.parent.is_some() || outgoing.route.balancer.is_some() {
            return Self::waiting(outgoing, request);
        }
        match outgoing.route.driver.try_request(outgoing.made(), request) {
            Ok(queued) => Self::Queued(queued),
            Err(Refused::Full) => Self::waiting(outgoing, request),
            Err(Refused::Undelivered(reason)) => {
                Self::failed(RequestError::unanswered(&request.to, reason))
            }
        }
    }

    /// Makes a call that watches its parent, or may have to wait for capacity or for a worker.
    fn waiting(outgoing: &Outgoing, request: &Request) -> Self {
        Self::Boxed(Mutex::new(Self::call(outgoing, request)))
    }

    fn computing_headers(outgoing: &Outgoing) -> Self {
        let mut outgoing = outgoing.clone();
        Self::boxed(async move {
            outgoing.compute_headers().await?;
            let content = outgoing.content.take();
            let request = outgoing.request(RequestKind::Ability, content);
            cooperate_on_error(request.map(|it| Self::call(&outgoing, &it)))
                .await?
                .await
        })
    }

    fn call(outgoing: &Outgoing, request: &Request) -> BoxedCall {
        let (driver, request) = (Arc::clone(&outgoing.route.driver), request.clone());
        let (parent, made) = (outgoing.parent.clone(), outgoing.made());
        if let Some(Balancer { call, .. }) = outgoing.route.balancer {
            let call = call(&driver, outgoing.submission(request), outgoing.placement);
            return Box::pin(async move { unless_abandoned(parent.as_ref(), call).await? });
        }
        Box::pin(async move {
            let to = request.to.clone();
            let call = pin!(driver.request_as(made, request));
            driver.result_of(&to, unless_abandoned(parent.as_ref(), call).await?)
        })
    }

    fn failed(error: RequestError) -> Self {
        Self::boxed(cooperate_on_error(Err(error)))
    }

    fn boxed(future: impl Future<Output = Result<Payload, RequestError>> + Send + 'static) -> Self {
        Self::Boxed(Mutex::new(Box::pin(future)))
    }
}
