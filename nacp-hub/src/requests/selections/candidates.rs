//! The jobs that one step of a selection looks at, and their order (specification, 16.8.5 and 16.8.12).

use nacp_jobs::JobQuery;
use nacp_jobs::ids::JobId;
use nacp_jobs::wire::{Action, Counted, Select};

use crate::catalog::{MAX_SCANNED, Order, Outline};
use crate::ledger::Ledger;

/// Added to a range in the second pass of a retry or a deletion. JavaScript represents the sum exactly.
pub(super) const SECOND_PASS: u64 = 1 << 52;

#[derive(Clone, Copy)]
pub(super) struct Candidate {
    pub(super) id: JobId,
    /// Whether its outline matches the query.
    pub(super) is_match: bool,
    /// Whether it was counted as one that only leaves its batch, so that nothing more is confirmed.
    pub(super) was_shared: bool,
    /// The range of the next step, if this one ends before the job.
    pub(super) rest: [u64; 2],
}

/// Returns what remains of a selection.
pub(super) fn range(ledger: &Ledger, select: &Select) -> [u64; 2] {
    let end = match &select.counted {
        Some(counted) => (counted.jobs.len() + counted.shared.len()) as u64,
        None => ledger.store().last_job() + 1,
    };
    select.range.unwrap_or([0, end])
}

/// Returns a step's candidates at the date `now`, and one more if it cannot be the last.
pub(super) fn of_step(
    ledger: &Ledger,
    select: &Select,
    query: &JobQuery,
    now: u64,
) -> Vec<Candidate> {
    let range = range(ledger, select);
    let Some(counted) = &select.counted else {
        return scan(ledger, select.action, query, now, range);
    };
    let jobs = listed(counted, range).map(|job| Candidate {
        is_match: ledger.catalog().is_candidate(job.id, query, now),
        ..job
    });
    jobs.take(MAX_SCANNED + 1).collect()
}

/// Returns a job if it matches and is among those that remain of a selection without passes.
pub(super) fn find(
    ledger: &Ledger,
    select: &Select,
    query: &JobQuery,
    now: u64,
    id: JobId,
) -> Option<Candidate> {
    let rest @ [from, to] = range(ledger, select);
    let job = match &select.counted {
        Some(counted) => listed(counted, rest).find(|job| job.id == id),
        None => (from..to).contains(&id.0).then_some(Candidate {
            id,
            is_match: true,
            was_shared: false,
            rest,
        }),
    };
    job.filter(|_| ledger.catalog().is_candidate(id, query, now))
}

/// Returns the counted jobs at these positions, as if they all still matched.
fn listed(counted: &Counted, [from, to]: [u64; 2]) -> impl Iterator<Item = Candidate> {
    let own = counted.jobs.iter().map(|id| (*id, false));
    let jobs = own.chain(counted.shared.iter().map(|id| (*id, true)));
    let jobs = (0..to).zip(jobs).skip_while(move |(at, _)| *at < from);
    jobs.map(move |(at, (id, was_shared))| Candidate {
        id: JobId(id),
        is_match: true,
        was_shared,
        rest: [at, to],
    })
}

fn scan(
    ledger: &Ledger,
    action: Action,
    query: &JobQuery,
    now: u64,
    [from, to]: [u64; 2],
) -> Vec<Candidate> {
    let order = order_of(action);
    // A job that waits for a batch would fail again at once if a later step had yet to retry a member.
    let has_passes = action == Action::Retry
        && (from >= SECOND_PASS || ledger.catalog().batches().has_dependents());
    let to = if has_passes { to % SECOND_PASS } else { to };
    let pass = move |offset: u64| {
        let from = from.saturating_sub(offset);
        let range = JobId(from)..JobId(to.max(from));
        let is_due = move |job: Outline<'_>| {
            !has_passes || job.awaited_batch.is_some() == (offset == SECOND_PASS)
        };
        let jobs = ledger.catalog().candidates(query, now, range, order);
        jobs.map(move |(id, job)| Candidate {
            id,
            is_match: job.is_some_and(is_due),
            was_shared: false,
            rest: match order {
                Order::NewestFirst => [from, id.0 + 1],
                Order::OldestFirst => [id.0 + offset, to + offset],
            },
        })
    };
    let offsets = [0].into_iter().chain(has_passes.then_some(SECOND_PASS));
    offsets.flat_map(pass).take(MAX_SCANNED + 1).collect()
}

/// An aborted attempt frees its slot for a queued job, so those go first.
const fn order_of(action: Action) -> Order {
    match action {
        Action::Abort => Order::NewestFirst,
        Action::Retry | Action::Delete | Action::Prioritize | Action::Start => Order::OldestFirst,
    }
}
