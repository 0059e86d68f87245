//! Which requests a handler with streams accepts (specification, 17.1).

use nacp_link::{Answer, Requested};
use nacp_proto::{Payload, Signal, Text};

use super::Worker;
use crate::failure;
use crate::ids::{HandlerId, RunId};
use crate::io::Io;
use crate::stream::Streaming;
use crate::wire::Opening;

impl Worker {
    pub(crate) fn set_streaming(&mut self, handler: HandlerId, streaming: Streaming) {
        self.stream_handlers.insert(handler, streaming);
    }

    pub(crate) fn streaming(&self, handler: HandlerId) -> Option<Streaming> {
        self.stream_handlers.get(&handler).copied()
    }

    pub(super) fn streaming_of(&self, name: &str) -> Option<Streaming> {
        self.streaming(*self.handlers.get(name)?)
    }

    pub(crate) fn admit_streams(
        &mut self,
        io: &mut Io,
        request: &Requested,
        opening: Opening,
        argument: Payload,
    ) -> Result<(), Answer> {
        let name = opening.name.clone();
        if !self.has_handler(&name) {
            return Err(failure::not_found(format!(
                "no job handler registered for '{name}'"
            )));
        }
        if self.streaming_of(&name).is_none() {
            return Err(failure::mismatch(format!(
                "the job '{name}' has no streams: run it without opening any"
            )));
        }
        if request.options.as_ref().is_some_and(|it| it.key.is_some()) {
            return Err(failure::unrepeatable());
        }
        self.admit_unkeyed(io, request, name, argument, Some(opening))
    }

    /// Admits a request without a key or streams.
    pub(super) fn admit_plain(
        &mut self,
        io: &mut Io,
        request: &Requested,
        name: Text,
    ) -> Result<(), Answer> {
        if self.streaming_of(&name) == Some(Streaming::Input) {
            return Err(failure::mismatch(format!(
                "the job '{name}' reads a stream: the caller must open one, as `nacp-cli call --pipe` does"
            )));
        }
        self.admit_unkeyed(io, request, name, request.payload.clone(), None)
    }

    pub(crate) fn abort_run(&mut self, io: &mut Io, run: RunId) {
        if let Some((id, job)) = self.job_of(run) {
            let from = job.header.from.clone();
            self.signal(io, id, &from, Signal::Abort);
        }
    }
}
