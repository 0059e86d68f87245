//! Requests for keyed jobs (specification, 15.3.7).

use nacp_link::{Answer, Requested};
use nacp_proto::{Payload, Text};
use serde::Deserialize;

use super::access;
use super::argument;
use super::digest::Digest;
use super::record::SubmissionId;
use crate::failure;
use crate::ids::{JobKey, is_key};
use crate::io::Io;
use crate::wire::options::JobOptions;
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
    /// `None` for `NApp.join`, which has no argument.
    pub digest: Option<Digest>,
    pub options: JobOptions,
}

impl Keyed {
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
            wire::SUBMIT => Some(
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
        let (name, mode, submission, argument) = match target.as_str() {
            wire::JOIN => (
                request.payload.decode().unwrap_or_default(),
                Some(Mode::Join),
                unmarked,
                None,
            ),
            wire::RESUBMIT => {
                let (mark, argument, _): (Resubmit, _, _) = argument::split(&request.payload)?;
                (
                    mark.name,
                    Some(mark.mode),
                    (mark.id, mark.retry),
                    Some(argument),
                )
            }
            _ => (target, None, unmarked, Some(request.payload.clone())),
        };
        Ok(Self {
            key: access::scoped(io, &request.from, name, key),
            mode,
            submission,
            digest: argument.as_ref().map(Digest::of_any_language),
            argument: argument.unwrap_or_default(),
            options: JobOptions::default(),
        })
    }

    /// Also parses `NApp.submit`, which only a hub serves.
    pub fn parse_at_hub(io: &Io, request: &Requested, key: Text) -> Result<Self, Answer> {
        if request.target.as_deref() != Some(wire::SUBMIT) {
            return Self::parse(io, request, key);
        }
        check_key(&key)?;
        let (submit, argument, _): (Submit, _, _) = argument::split(&request.payload)?;
        Ok(Self {
            key: access::scoped(io, &request.from, submit.name, key),
            mode: submit.mode,
            submission: submit
                .id
                .map_or_else(|| (request.id.clone(), 0), |id| (id, submit.retry)),
            digest: Some(Digest::of_any_language(&argument)),
            argument,
            options: submit.options,
        })
    }

    pub fn differs_from(&self, digest: Option<Digest>) -> bool {
        self.digest.zip(digest).is_some_and(|(ours, theirs)| {
            ours != theirs && !theirs.is_earlier_form_of(&self.argument)
        })
    }
}
