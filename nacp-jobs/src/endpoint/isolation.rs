//! Makes users the owners of jobs and keys (specification, 20.1 and 20.2). `owner::access` has the rules for each job.

use nacp_link::{Event, UserId, Wish};
use sha2::{Digest as _, Sha256};

use super::Endpoint;
use crate::failure;

/// Why an app cannot isolate its users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IsolationError {
    /// Nothing says who a caller is.
    #[error("without a policy, any client can claim to be any user: set one")]
    NoPolicy,
    /// The app is a hub.
    #[error(
        "a hub's jobs belong to apps: isolate the users in an app that submits their jobs to the hub"
    )]
    Hub,
    /// The app is a gateway.
    #[error(
        "a gateway relays messages between its clients: isolate the users in the apps behind it"
    )]
    Gateway,
    /// The permissions make every user an operator.
    #[error("the permissions let every user control all jobs: grant that only to operators")]
    OpenRights,
}

impl Endpoint {
    /// Makes each job belong to its caller's [`UserId`]. Call it before the first connection, and before restoring a store.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if users could not be kept apart. `is_hub` says whether a hub will be started.
    pub fn isolate_users(&mut self, is_hub: bool) -> Result<(), IsolationError> {
        let node = &mut self.io.node;
        // No table of permissions can list this user.
        let stranger =
            UserId::of_principal(&format!("{:x}", u128::from_be_bytes(node.instance().0)));
        let rights = node.config().permissions().zip(stranger.ok());
        if !node.has_policy() {
            Err(IsolationError::NoPolicy)
        } else if is_hub || self.hub.is_some() {
            Err(IsolationError::Hub)
        } else if node.is_gateway() {
            Err(IsolationError::Gateway)
        } else if rights
            .is_some_and(|(rights, user)| rights.allow(user.as_app_id(), Wish::Steer("*")))
        {
            Err(IsolationError::OpenRights)
        } else {
            node.isolate_users(hash);
            Ok(())
        }
    }

    /// Refuses a request whose link has no user. Returns whether it did.
    ///
    /// The machines look a user up by the sender's id, and that may have passed to another user if the link has been dropped.
    pub(super) fn refuse_without_user(&mut self, event: &Event) -> bool {
        let Event::Request(request) = event else {
            return false;
        };
        let node = &self.io.node;
        let is_refused = node.isolates_users() && node.requesting_user(&request.running).is_none();
        if is_refused {
            self.io.respond(&request.running, failure::forbidden());
        }
        is_refused
    }
}

fn hash(user: &UserId) -> [u8; 16] {
    let digest = Sha256::digest(user.as_str());
    std::array::from_fn(|index| digest[index])
}

#[cfg(test)]
mod tests {
    /// Replicas of different releases must send the same tag.
    #[test]
    fn a_tag_is_the_first_half_of_the_users_sha_256() {
        let tag = super::hash(&"user:ann".parse().unwrap());
        assert_eq!(
            u128::from_be_bytes(tag),
            0xb7b1_5a39_2649_eaf5_9c97_b8fa_a340_7082
        );
    }
}
