//! Requests for keyed jobs (specification, 15.3.7).

use std::cell::OnceCell;
use std::time::Duration;

use nacp_link::{Answer, Requested};
use nacp_proto::{Payload, Text};
use serde::Deserialize;

use super::digest::Digest;
use super::record::SubmissionId;
use super::{access, argument, scope};
use crate::failure;
use crate::ids::{JobKey, is_key};
use crate::io::Io;
use crate::service;
use crate::wire::options::JobOptions;
use crate::wire::relay::{RELAY, Relayed};
use crate::wire::{self, Mode, Resubmit, Submit};

pub fn check_key(key: &str) -> Result<(), Answer> {
    if is_key(key) {
        Ok(())
    } else {
        Err(Answer::rejected("a key has 1 to 256 bytes"))
    }
}

impl JobKey {
    pub fn not_found(&self) -> Answer {
        let Self { name, key, .. } = self;
        let name = service::split(name).map_or(name.as_str(), |(_, own)| own);
        failure::not_found(format!(
            "no job `{name}` with the key `{key}` is known here"
        ))
    }
}

/// A request for a keyed job.
#[derive(Clone, Debug)]
pub struct Keyed {
    pub key: JobKey,
    /// `None` for an unmarked request.
    pub mode: Option<Mode>,
    pub submission: SubmissionId,
    pub argument: Payload,
    /// Whether it is `NApp.join`, which has no argument.
    pub is_join: bool,
    /// Computed on demand, because a replica leaves that to its hub.
    digest: OnceCell<Digest>,
    pub options: JobOptions,
    /// The age of a resubmitted job, if its caller has given it.
    pub age: Option<Duration>,
    /// Set at a hub if a replica has passed it on.
    pub relayed: Option<Box<Relayed>>,
}

impl Keyed {
    /// Returns an unmarked request. One without an argument only joins.
    pub fn new(key: JobKey, submission: SubmissionId, argument: Option<Payload>) -> Self {
        Self {
            key,
            mode: None,
            submission,
            is_join: argument.is_none(),
            argument: argument.unwrap_or_default(),
            digest: OnceCell::new(),
            options: JobOptions::default(),
            age: None,
            relayed: None,
        }
    }

    /// Returns the name of the job that a request is for.
    pub fn name_of(request: &Requested) -> Option<Text> {
        #[derive(Deserialize)]
        struct Named {
            name: Text,
        }
        match request.target.as_deref()? {
            wire::JOIN => request.payload.decode().ok(),
            wire::RESUBMIT => Some(
                argument::decode::<Resubmit>(&request.payload.items().next()?)
                    .ok()?
                    .name,
            ),
            wire::SUBMIT | RELAY => Some(
                argument::decode::<Named>(&request.payload.items().next()?)
                    .ok()?
                    .name,
            ),
            _ => request.target.clone(),
        }
    }

    pub(crate) fn parse(io: &Io, request: &Requested, key: Text) -> Result<Self, Answer> {
        check_key(&key)?;
        let target = request.target.clone().unwrap_or_default();
        let unmarked = (request.id.clone(), 0);
        let mut age = None;
        let (name, mode, submission, argument) = match target.as_str() {
            wire::JOIN => {
                let name: Text = request.payload.decode().unwrap_or_default();
                let name = service::handler_of(io, &request.from, &name).unwrap_or(name);
                (name, Some(Mode::Join), unmarked, None)
            }
            wire::RESUBMIT => {
                let (mark, argument, _): (Resubmit, _, _) = argument::split(&request.payload)?;
                age = mark.age_ms.map(Duration::from_millis);
                (
                    mark.name,
                    Some(mark.mode),
                    (mark.id, mark.retry),
                    Some(argument),
                )
            }
            _ => (target, None, unmarked, Some(request.payload.clone())),
        };
        let key = access::scoped(io, &request.from, name, key);
        Ok(Self {
            mode,
            age,
            ..Self::new(key, submission, argument)
        })
    }

    /// Also parses the requests that only a hub serves. It does not check that a relayed one is from a replica.
    pub fn parse_at_hub(io: &Io, request: &Requested, key: Text) -> Result<Self, Answer> {
        match request.target.as_deref() {
            Some(wire::SUBMIT) => Self::parse_submit(io, request, key),
            Some(RELAY) => Self::parse_relayed(request, key),
            _ => Self::parse(io, request, key),
        }
    }

    fn parse_relayed(request: &Requested, key: Text) -> Result<Self, Answer> {
        check_key(&key)?;
        let (relayed, argument, _): (Relayed, _, _) = argument::split(&request.payload)?;
        let (prefix, _) = service::split(&relayed.name).ok_or_else(failure::forbidden)?;
        let scope = Some(scope::in_service(prefix, &relayed.scope)).filter(|it| {
            relayed.scope.len() <= scope::MAX_BYTES && scope::at_replica(it) == Some(&relayed.scope)
        });
        let scope = scope.ok_or_else(|| failure::bad_argument(&"the scope is invalid"))?;
        let key = JobKey {
            name: relayed.name.clone(),
            key,
            scope: Some(scope),
        };
        let submission = (relayed.id.clone(), relayed.retry);
        let keyed = Self::new(key, submission, (!relayed.is_join).then_some(argument));
        Ok(Self {
            mode: relayed.mode,
            age: relayed.age_ms.map(Duration::from_millis),
            relayed: Some(Box::new(relayed)),
            ..keyed
        })
    }

    fn parse_submit(io: &Io, request: &Requested, key: Text) -> Result<Self, Answer> {
        check_key(&key)?;
        let (submit, argument, _): (Submit, _, _) = argument::split(&request.payload)?;
        let key = access::scoped(io, &request.from, submit.name, key);
        let submission =
            (submit.id).map_or_else(|| (request.id.clone(), 0), |id| (id, submit.retry));
        Ok(Self {
            mode: submit.mode,
            options: submit.options,
            ..Self::new(key, submission, Some(argument))
        })
    }

    /// Returns the argument's digest, or `None` for a join.
    pub fn digest(&self) -> Option<Digest> {
        let hash = || Digest::of_any_language(&self.argument);
        (!self.is_join).then(|| *self.digest.get_or_init(hash))
    }

    pub fn differs_from(&self, digest: Option<Digest>) -> bool {
        self.digest().zip(digest).is_some_and(|(ours, theirs)| {
            ours != theirs && !theirs.is_earlier_form_of(&self.argument)
        })
    }
}
