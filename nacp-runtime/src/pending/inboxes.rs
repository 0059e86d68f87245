//! The inboxes of the jobs that this app has submitted.

use std::sync::Arc;

use hashbrown::HashMap;
use nacp_jobs::{CallId, Effect};
use nacp_link::RunningId;

use super::inbox::{CallStatus, Inbox, Item};
use crate::events::observers::notices::Notices;
use crate::sync::wakes::Wakes;

#[derive(Default)]
pub(crate) struct Inboxes(HashMap<CallId, Arc<Inbox>>);

impl Inboxes {
    pub(crate) fn insert(&mut self, call: CallId, inbox: &Arc<Inbox>) {
        self.0.insert(call, Arc::clone(inbox));
    }

    pub(crate) fn remove(&mut self, call: CallId) {
        self.0.remove(&call);
    }

    /// Applies an effect that concerns a call. Returns the receipt of a part that need not wait for a reader.
    #[expect(clippy::wildcard_enum_match_arm, reason = "they go to other parts")]
    pub(crate) fn handle(
        &mut self,
        effect: Effect,
        notices: &mut Notices,
        wakes: &mut Wakes,
    ) -> Option<RunningId> {
        match effect {
            Effect::Sent {
                call,
                worker,
                request,
            } => self.update(call, wakes, |it| it.request = Some((worker, request))),
            Effect::Status {
                call,
                state,
                is_accepted,
            } => self.update(call, wakes, |it| {
                (it.state, it.is_accepted) = (state, is_accepted)
            }),
            Effect::Created { call, is_created } => {
                self.0.get(&call)?.status.lock().is_created = Some(is_created);
            }
            Effect::Progress {
                call,
                payload,
                missed,
            } => {
                let inbox = self.0.get(&call)?;
                wakes.pushed(inbox.push(Item::Progress(payload), missed, notices));
            }
            Effect::Part {
                call,
                part,
                receipt,
            } => {
                let Some(inbox) = self.0.get(&call) else {
                    return Some(receipt);
                };
                let (pushed, receipt) = inbox.push_part(part, receipt, notices);
                wakes.pushed(pushed);
                return receipt;
            }
            Effect::Finished { call, outcome } => {
                let inbox = self.0.remove(&call)?;
                wakes.wake(inbox.finish(outcome).into_iter().flatten());
                wakes.wake([inbox.into()]);
            }
            _ => {}
        }
        None
    }

    fn update(&self, call: CallId, wakes: &mut Wakes, update: impl FnOnce(&mut CallStatus)) {
        if let Some(inbox) = self.0.get(&call).cloned() {
            update(&mut inbox.status.lock());
            wakes.wake([inbox.into()]);
        }
    }
}
