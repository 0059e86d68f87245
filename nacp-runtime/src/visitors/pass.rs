//! The admission of one HTTP request, which can expire or be revised while the request is open (specification, 21.1.2).

use std::time::Instant;

use nacp_link::{PolicyValue, Source, Verdict};
use tokio::sync::Notify;

use super::Party;
use crate::clock::{now, sleep_until};
use crate::policy::Applicant;
use crate::policy::admission::Admission;
use crate::sync::mutex::Mutex;

#[derive(Debug)]
pub(crate) struct Pass {
    pub(crate) applicant: Applicant,
    pub(crate) source: Source,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// `None` until the policy has admitted it.
    party: Option<Party>,
    expiry: Option<Instant>,
    value: Option<PolicyValue>,
    is_revoked: bool,
}

impl State {
    fn holds(&self) -> bool {
        !self.is_revoked && self.expiry.is_none_or(|expiry| now() < expiry)
    }
}

impl Pass {
    pub(crate) fn new(applicant: Applicant, source: Source) -> Self {
        Self {
            applicant,
            source,
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Records a decision, and returns the request's party if it is still admitted. A revision may overtake the first decision, and
    /// then stands.
    pub(crate) fn record(&self, admission: &Admission, is_revision: bool) -> Option<Party> {
        let (Applicant { app, is_local, .. }, terms) = (&self.applicant, &admission.terms);
        let party = Party::of(app, self.source, *is_local, terms);
        let mut state = self.state.lock();
        if is_revision || state.party.is_none() {
            (state.expiry, state.value) = (terms.expiry, terms.value.clone());
        }
        let is_another = *state.party.get_or_insert_with(|| party.clone()) != party;
        let is_refused = matches!(admission.decision, Verdict::Refuse | Verdict::Later);
        state.is_revoked |= is_another || is_refused;
        let holds = state.holds();
        drop(state);
        self.changed.notify_waiters();
        holds.then_some(party)
    }

    /// Returns the policy's value, or `None` if the admission has ended.
    pub(crate) fn value(&self) -> Option<Option<PolicyValue>> {
        let state = self.state.lock();
        state.holds().then(|| state.value.clone())
    }

    /// Waits until the admission has expired or is revoked. It is cancel safe.
    pub(crate) async fn lapsed(&self) {
        loop {
            let changed = self.changed.notified();
            let expiry = match &*self.state.lock() {
                state if state.holds() => state.expiry,
                _ => return,
            };
            tokio::select! {
                () = changed => {}
                () = sleep_until(expiry) => {}
            }
        }
    }
}
