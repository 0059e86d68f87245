//! What a running attempt's status and progress mean for its job (specification, 16.1.5).

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::wire::Status;
use nacp_link::{Answer, RunningId, Tell};
use nacp_proto::Payload;

use crate::hub::Hub;
use crate::job::state::{Input, State};

impl Hub {
    pub(crate) fn handle_progress(&mut self, io: &mut Io, id: JobId, update: &Payload) {
        if let Some(update) = self.placement.relay_progress(io, &self.callers, id, update) {
            self.ledger.note_progress(id, update);
        }
    }

    pub(crate) fn handle_told(
        &mut self,
        io: &mut Io,
        id: JobId,
        what: Tell,
        payload: &Payload,
        receipt: &RunningId,
    ) {
        match what {
            Tell::State => {
                let status = payload.decode().unwrap_or_default();
                self.handle_status(io, id, status);
                io.respond(receipt, Answer::ok(Payload::empty()));
            }
            Tell::Part => {
                let callers = &mut self.callers;
                self.placement
                    .handle_part(io, &self.ledger, callers, id, payload, receipt)
            }
        }
    }

    fn handle_status(&mut self, io: &mut Io, id: JobId, status: Status) {
        let Some(has_arrived) = self.placement.handle_status(id, &status) else {
            return;
        };
        // The time that its inputs took to arrive was not the handler's.
        if has_arrived {
            self.restart_timeout(io, id);
        }
        if status.is_paused {
            self.apply(io, id, Input::Pause);
        } else if self.ledger.state(id) == Some(State::Paused) {
            self.restart_timeout(io, id);
            self.apply(io, id, Input::Resume);
        }
    }
}
