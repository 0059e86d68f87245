//! Handles each request as its own user (specification, 20.2.8). `owner::access` has the rules for each job.

use std::time::Instant;

use nacp_link::{Answer, Event, Requested, RunningId, Token};
use sha2::{Digest as _, Sha256};

use super::Endpoint;
use crate::failure;

impl Endpoint {
    /// Responds to an ability call, as [`Node::respond`](nacp_link::Node::respond) does, and withholds an internal error from an outsider.
    #[inline]
    pub fn respond_to_call(
        &mut self,
        now: Instant,
        request: &RunningId,
        answer: Answer,
        token: Option<Token>,
    ) {
        let node = &mut self.io.node;
        let answer = match answer.why() {
            Some(_) => failure::for_user(node, node.users().requesting_user(request), answer),
            None => answer,
        };
        node.respond(now, request, answer, token);
    }

    /// Has the machines act as the user that has caused an event, even if its link has been dropped since. Refuses a request
    /// without a user, and then returns `false`.
    pub(super) fn act_as_sender(&mut self, event: &Event) -> bool {
        let node = &mut self.io.node;
        if let Event::Request(request) = event
            && request.from != *node.app_id()
            && node.users().requesting_user(&request.running).is_none()
        {
            self.io.respond(&request.running, failure::forbidden());
            return false;
        }
        if let Event::Request(Requested { running, .. }) | Event::Signal { running, .. } = event {
            let caller = node.users().departed_caller(running);
            node.users_mut().act_as(caller);
        }
        true
    }
}

/// Returns the tag of the user with this name (specification, 20.3.1).
pub(super) fn tag(user: &str) -> [u8; 16] {
    let digest = Sha256::digest(user);
    std::array::from_fn(|index| digest[index])
}

#[cfg(test)]
mod tests {
    /// Replicas of different releases must send the same tag.
    #[test]
    fn a_tag_is_the_first_half_of_the_users_sha_256() {
        assert_eq!(
            u128::from_be_bytes(super::tag("user:ann")),
            0xb7b1_5a39_2649_eaf5_9c97_b8fa_a340_7082
        );
    }
}
