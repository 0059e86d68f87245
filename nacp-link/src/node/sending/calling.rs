//! Requests and subscriptions that have waited above the node, or may be sent again from there.

use std::time::Instant;

use nacp_proto::{AppId, MessageId, RequestKind, Text};

use crate::link::{Link, subscribe_body};
use crate::node::Node;
use crate::out::Out;
use crate::record::Repeat;
use crate::rights::BUILT_IN;
use crate::{Login, Refused, Request, StreamId, Token};

/// The commands of a caller that holds its requests, repeats them or takes them back.
#[derive(Debug)]
pub struct Calling<'a> {
    pub(in crate::node) node: &'a mut Node,
}

impl Calling<'_> {
    /// Enables [`Settlement::WithEvidence`](crate::Settlement::WithEvidence).
    pub const fn report_evidence(self) {
        self.node.out.reports_evidence = true;
    }

    /// As [`request`](Node::request), for one that the application has made during this [login](crate::internal::Users::login).
    ///
    /// # Errors
    /// Also [`Undelivered::UserChanged`](crate::Undelivered::UserChanged).
    #[inline]
    pub fn request_as(
        self,
        now: Instant,
        login: Login,
        request: &Request,
        token: Token,
    ) -> Result<MessageId, Refused> {
        self.node.out.set_now(now);
        let link = self
            .node
            .route_as(login, &request.to, || request.to_body())?;
        if !(request.kind == RequestKind::Ability && request.target.starts_with(BUILT_IN)) {
            self.node.check_addressable(link)?;
        }
        self.node
            .send(link, |link, out| link.request(request, token, out))
    }

    /// As [`subscribe`](Node::subscribe), for a subscription that the application has made during this [login](crate::internal::Users::login).
    ///
    /// # Errors
    /// As [`request_as`](Self::request_as).
    pub fn subscribe_as(
        self,
        now: Instant,
        login: Login,
        to: &AppId,
        pattern: &Text,
        token: Token,
    ) -> Result<StreamId, Refused> {
        self.node.out.set_now(now);
        let link = self.node.route_as(login, to, || subscribe_body(pattern))?;
        self.node.check_addressable(link)?;
        let subscribe = |link: &mut Link, out: &mut Out| link.subscribe(pattern, token, out);
        let number = self.node.send(link, subscribe)?;
        Ok(StreamId { link, number })
    }

    /// Keeps a request from being replayed to a restarted app, even if it has a key or the policy is
    /// [`Strict`](crate::OverflowPolicy::Strict). Unknown ids are ignored.
    pub fn set_at_most_once(self, to: &AppId, id: &MessageId) {
        if let Some((_, link)) = self.node.links.find_mut(to) {
            link.set_repeat(id, Repeat::Never);
        }
    }

    /// Removes a request that was never submitted, without settling its token. Otherwise returns `false` and changes
    /// nothing.
    pub fn withdraw(self, now: Instant, to: &AppId, id: &MessageId) -> bool {
        self.node.out.set_now(now);
        let link = self.node.links.find_mut(to);
        let is_withdrawn = link.is_some_and(|(_, link)| link.withdraw(id, &mut self.node.out));
        self.node.update_touched();
        is_withdrawn
    }

    /// As [`abandon`](Node::abandon). If it is an ability call that has been transmitted, a native app also gets
    /// [`Event::Abandoned`](crate::Event::Abandoned) (specification, section 8.4).
    pub fn abandon_call(self, now: Instant, to: &AppId, id: &MessageId) {
        self.node
            .with_link(now, to, |link, out| link.abandon_call(id, out));
    }
}
