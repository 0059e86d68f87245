//! What the endpoint passes to its relay, if its keyed jobs are at a hub (specification, 16.9).

use nacp_link::{Event, Requested, Settlement, Token};
use nacp_proto::RequestKind;

use super::Endpoint;
use crate::effect::Effect;
use crate::ids::JobKey;
use crate::io::Io;
use crate::owner::keyed::Keyed;
use crate::relay::Relay;
use crate::wire::{self, Control};

impl Endpoint {
    pub(super) fn with_relay(&mut self, input: impl FnOnce(&mut Relay, &mut Io)) {
        if let Some(relay) = &mut self.relay {
            input(relay, &mut self.io);
        }
    }

    /// Returns whether a key is the hub's. One that this app's own store has stays here.
    pub(super) fn relays(&self, key: &JobKey) -> bool {
        self.relay.is_some() && self.worker.lacks(key)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the relay sorts the others")]
    pub(super) fn relay_takes(&mut self, event: &Event) -> bool {
        let submitted = match event {
            _ if self.relay.is_none() => return false,
            Event::Request(request) if request.kind == RequestKind::Ability => {
                return self.relay_takes_call(request);
            }
            Event::Request(request) => self.relayed(request).map(|keyed| (request, keyed)),
            _ => None,
        };
        let (io, caller) = (&mut self.io, self.caller.get_or_insert_default());
        self.relay.as_mut().is_some_and(|relay| match submitted {
            Some((request, keyed)) => {
                relay.submit(io, caller, request, keyed);
                true
            }
            None => relay.takes(io, caller, event),
        })
    }

    /// Returns a request for a job if it is to be relayed. The worker refuses one that is invalid.
    fn relayed(&self, request: &Requested) -> Option<Keyed> {
        let key = request.options.as_ref()?.key.clone()?;
        // As it was sent: the hub joins its own attempts under the qualified name, and those must not go back to it.
        let name = Keyed::name_of(request)?;
        let known = self
            .worker
            .resolve(&self.io, &request.from, name, key.clone());
        let has_options = request.target.as_deref() == Some(wire::SUBMIT);
        (!has_options && self.relays(&known)).then(|| Keyed::parse(&self.io, request, key).ok())?
    }

    fn relay_takes_call(&mut self, request: &Requested) -> bool {
        let control = match request.target.as_deref() {
            Some(wire::JOBS) => None,
            Some(wire::STEER) => match request.payload.decode::<Control>() {
                Ok(it)
                    if self
                        .worker
                        .find_controlled(&self.io, &request.from, &it)
                        .is_none() =>
                {
                    Some(it)
                }
                _ => return false,
            },
            _ => return false,
        };
        self.with_relay(|relay, io| relay.ask(io, request, control));
        true
    }

    #[inline]
    pub(super) fn relay_takes_effect(&mut self, effect: &Effect) -> bool {
        let Some((relay, caller)) = self.relay.as_mut().zip(self.caller.as_mut()) else {
            return false;
        };
        let is_taken = relay.takes_effect(&mut self.io, caller, effect);
        self.is_dirty |= is_taken;
        is_taken
    }

    pub(super) fn handle_queried(&mut self, token: Token, settlement: &Settlement) {
        if let Some(relay) = &mut self.relay {
            let local = |io: &Io, app: &_| self.worker.list(io, app);
            relay.handle_queried(&mut self.io, token, settlement, local);
        }
    }

    pub(super) fn advance_relay(&mut self) {
        if let Some((relay, caller)) = self.relay.as_mut().zip(self.caller.as_mut()) {
            relay.advance(&mut self.io, caller);
            relay.retire_store(|| self.worker.has_empty_store());
        }
    }
}
