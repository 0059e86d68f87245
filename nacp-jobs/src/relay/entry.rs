//! One client's request while it is relayed.

use hashbrown::HashMap;
use nacp_link::{Answer, ArgumentCharge, JobAction, Requested, RunningId, Token};
use nacp_proto::{AppId, Charge, Payload};

use crate::effect::Part;
use crate::ids::{JobKey, ReaderId};
use crate::io::Io;
use crate::owner::access::{self, Subject};
use crate::owner::readers::{Item, Readers};
use crate::wire::relay::AWAY;
use crate::wire::{self, detached};

#[derive(Debug)]
pub(super) struct Entry {
    /// As this replica's own worker would have it.
    pub(super) key: JobKey,
    pub(super) from: AppId,
    /// It is detached once the client has left.
    pub(super) reader: ReaderId,
    is_join: bool,
    /// Whether its client would neither resubmit nor reopen it.
    pub(super) is_last_chance: bool,
    pub(super) is_accepted: bool,
    pub(super) is_created: bool,
    /// The client's signals that the hub has yet to receive, each with whether it is input.
    pub(super) signals: HashMap<Token, (bool, Option<Charge>)>,
    /// The number of the hub's next part.
    pub(super) parts: u64,
    part: Option<Pending>,
    _charge: Option<ArgumentCharge>,
}

/// The latest part, until the hub has been told that it is consumed.
#[derive(Debug)]
struct Pending {
    number: u64,
    token: Token,
    /// `None` from a response of [`AWAY`] until the hub has sent the part again.
    receipt: Option<RunningId>,
    is_absence_reported: bool,
    is_consumed: bool,
}

impl Entry {
    pub(super) fn new(io: &Io, request: &Requested, key: JobKey, reader: ReaderId) -> Self {
        let options = request.options.as_deref();
        let reopens = options.is_some_and(|it| it.headers.contains_key(wire::REOPENS));
        Self {
            key,
            from: request.from.clone(),
            reader,
            is_join: request.target.as_deref() == Some(wire::JOIN),
            is_last_chance: io.node.apps().is_visit(&request.from) && !reopens,
            is_accepted: false,
            is_created: false,
            signals: HashMap::new(),
            parts: 0,
            part: None,
            _charge: request.charge.clone(),
        }
    }

    pub(super) fn payer(&self) -> AppId {
        access::payer(self.key.scope.as_ref(), &self.from)
    }

    /// The hub refuses what this allows only for a job that the client has started.
    pub(super) fn may_control(&self, io: &Io) -> bool {
        let job = Subject::of(&self.key, &self.from);
        access::allows(io, &self.from, JobAction::Control, job, true)
    }

    pub(super) fn may_wait(&self, io: &Io) -> bool {
        access::allows_by_key(
            io,
            &self.from,
            JobAction::Watch,
            &self.key,
            Some(&self.from),
        )
    }

    /// Returns whether the hub is still to get something that the client's link has acknowledged. A submission does not wait for an
    /// absent hub, since its user may run and abort the key through another replica meanwhile.
    pub(super) fn owes_hub(&self, is_hub_online: bool) -> bool {
        match self.is_join || self.is_accepted {
            true => !self.signals.is_empty(),
            false => is_hub_online,
        }
    }

    pub(super) fn handle_part(
        &mut self,
        io: &mut Io,
        readers: &mut Readers,
        part: &Part,
        receipt: &RunningId,
    ) {
        // The entries bound these. Against the limit on the hub's requests, one user's unread parts would keep out all attempts.
        io.node.jobs().set_exempt(receipt, true);
        let number = part.number.unwrap_or(self.parts);
        self.parts = number.saturating_add(1);
        // The hub repeats its part after an absence, and for a request that has followed another.
        let mut pending = match self.part.take_if(|it| it.number == number) {
            Some(pending) => pending,
            None => {
                self.refuse_part(io);
                let item = Item {
                    token: Token(io.next_id()),
                    payload: detached(&part.payload),
                    number: Some(number),
                };
                readers.offer(io, self.reader, &item);
                Pending {
                    number,
                    token: item.token,
                    receipt: None,
                    is_absence_reported: false,
                    is_consumed: false,
                }
            }
        };
        if let Some(earlier) = pending.receipt.replace(receipt.clone()) {
            // That of a request which has ended, so its absence is not known for this one.
            io.respond(&earlier, no_consumer());
            pending.is_absence_reported = false;
        }
        self.part = Some(pending);
        self.confirm_part(io);
        self.report_absence(io);
    }

    /// Returns whether the token is that of the latest part.
    pub(super) fn handle_consumed(&mut self, io: &mut Io, token: Token) -> bool {
        let Some(part) = self.part.as_mut().filter(|it| it.token == token) else {
            return false;
        };
        part.is_consumed = true;
        self.confirm_part(io);
        true
    }

    fn confirm_part(&mut self, io: &mut Io) {
        let part = (self.part).take_if(|it| it.is_consumed && it.receipt.is_some());
        if let Some(receipt) = part.and_then(|it| it.receipt) {
            io.respond(&receipt, Answer::ok(Payload::empty()));
        }
    }

    /// Tells the hub if a part waits for a client that is offline, and may be reading through another replica.
    pub(super) fn report_absence(&mut self, io: &mut Io) {
        if let Some(part) = &mut self.part
            && !io.is_online(&self.from)
            && let Some(receipt) = part.receipt.take_if(|_| !part.is_absence_reported)
        {
            part.is_absence_reported = true;
            io.respond(&receipt, Answer::not_ok(AWAY, Payload::empty()));
        }
    }

    pub(super) fn refuse_part(&mut self, io: &mut Io) {
        if let Some(receipt) = self.part.take().and_then(|it| it.receipt) {
            io.respond(&receipt, no_consumer());
        }
    }
}

fn no_consumer() -> Answer {
    Answer::not_ok("has-no-consumer", Payload::empty())
}
