//! The rules, each with its exemptions. Both are counted, so that neither a rule nor an exemption can grow unnoticed.

use std::collections::BTreeMap;

use nacp_link::Undelivered::{PeerGone, Poisoned, SessionLost, Timeout, Unreachable};

use super::plan::{ITEMS, Kind, LONG_GRACE};
use super::process::Process;
use super::record::{End, Record};
use super::world::Scene;
use crate::streams::scenario::GATEWAY;

#[derive(Debug, Default)]
pub(super) struct Counts(BTreeMap<&'static str, u64>);

/// The least and the most of each count, in 10,000 requests.
const BOUNDS: &[(&str, u64, u64)] = &[
    ("moved", 1200, u64::MAX),
    ("moved and aborted", 15, u64::MAX),
    ("moved by a dispatcher", 300, u64::MAX),
    ("moved by a list", 500, u64::MAX),
    ("moved by a refusal", 600, u64::MAX),
    ("moved over a lossy fabric", 600, u64::MAX),
    ("moved with a key", 100, u64::MAX),
    ("moved with signals", 300, u64::MAX),
    ("moved with streams", 150, u64::MAX),
    ("moved without a handle", 60, u64::MAX),
    ("ordered pairs", 600, u64::MAX),
    ("refused until its limit", 10, u64::MAX),
    ("renewed subscription", 500, u64::MAX),
    ("unreachable", 200, 700),
    ("exempt: answer to an abort cut off", 0, 2),
    ("exempt: cut off", 300, 750),
    ("exempt: dropped with a limit", 10, 70),
    ("exempt: failed in doubt", 100, 400),
    ("exempt: misbound", 0, 4),
    ("exempt: overtaken by a replay", 0, 10),
    ("exempt: poisoned by three restarts", 0, 1),
    ("exempt: queued in a link's backlog", 0, 1),
    ("exempt: replayed", 0, 20),
    ("exempt: resubmitted by key", 15, 80),
];

const TIMED_OUT_WITH_SIGNALS: &str = "moved with signals and timed out";

impl Counts {
    fn add(&mut self, name: &'static str, applies: bool) -> bool {
        *self.0.entry(name).or_default() += u64::from(applies);
        applies
    }

    pub(super) fn check(&self) {
        for (name, least, most) in BOUNDS {
            let share = (self.0.get(name).unwrap_or(&0) * 10_000).div_ceil(self.0["requests"]);
            assert!((*least..=*most).contains(&share), "{name}: {share}");
        }
    }

    pub(super) fn check_signal_load(&self) {
        assert!(self.0[TIMED_OUT_WITH_SIGNALS] > 0);
    }
}

pub(super) fn unfinished(scene: &Scene, process: &Process) -> Option<String> {
    let mut records = scene.records.iter().enumerate();
    if let Some(record) = records.find(|(_, it)| it.seen.end.is_none() && !it.seen.is_released) {
        return Some(format!("a request never ends: {record:?}"));
    }
    let (waiters, server) = (&process.client.waiters, &process.server);
    (!waiters.is_empty() || !server.is_idle())
        .then(|| format!("work never finishes: {waiters:?} {server:?}"))
}

pub(super) fn leak(scene: &Scene, process: &Process) -> Option<String> {
    let (index, endpoint) = (process.host.index, &process.host.endpoint);
    let info = endpoint.node().info();
    // A dispatcher keeps one `NApp.members` request open at its gateway.
    let calls = info
        .calls
        .saturating_sub(usize::from(scene.env.setup.has_gateway && index < GATEWAY));
    if index != GATEWAY
        && calls + info.running + info.streams + info.subscriptions + info.backlog.count > 0
    {
        return Some(format!("state is leaked: host {index}, {info:?}"));
    }
    // A server retains the results of keyed jobs.
    (index < GATEWAY).then(|| crate::leaks::find(endpoint))?
}

pub(super) fn check(scene: &Scene, counts: &mut Counts) {
    for (index, record) in scene.records.iter().enumerate() {
        count_situations(scene, record, counts);
        check_starts(record, counts);
        check_signals(scene, record);
        match &record.seen.end {
            Some((at, end)) => check_end(scene, record, (*at, end), counts),
            None => check_released(scene, record, counts),
        }
        // A fabric that reorders messages reorders their handlers.
        if !scene.has_mishaps {
            for earlier in &scene.records[..index] {
                check_order(earlier, record, counts);
            }
        }
    }
}

fn count_situations(scene: &Scene, Record { plan, seen }: &Record, counts: &mut Counts) {
    counts.add("requests", true);
    counts.add("renewed subscription", seen.is_renewed);
    counts.add("exempt: misbound", seen.was_misbound);
    let has_moved = seen.attempts.len() > 1;
    counts.add("moved and aborted", has_moved && seen.is_aborted);
    if counts.add("moved", has_moved && seen.runs.len() == 1) {
        counts.add("moved by a list", seen.attempts[0].has_met_unregister);
        counts.add(
            "moved by a refusal",
            !seen.attempts[0].has_met_unregister && !seen.is_in_doubt(),
        );
        counts.add("moved over a lossy fabric", scene.has_mishaps);
        counts.add("moved by a dispatcher", plan.server.is_none());
        counts.add("moved with a key", plan.has_key);
        counts.add("moved with signals", !seen.runs[0].signals.is_empty());
        counts.add(
            TIMED_OUT_WITH_SIGNALS,
            !seen.runs[0].signals.is_empty()
                && matches!(seen.end, Some((_, End::Unanswered(Timeout)))),
        );
        counts.add("moved with streams", plan.kind == Kind::Stream);
        counts.add("moved without a handle", seen.is_released);
    }
}

fn check_starts(record @ Record { plan, seen }: &Record, counts: &mut Counts) {
    for (first, second) in seen.runs.iter().zip(seen.runs.iter().skip(1)) {
        let attempt = seen
            .attempts
            .iter()
            .find(|it| it.id == first.request)
            .unwrap();
        if first.request == second.request {
            // An unacknowledged request is replayed to a new instance only if it has a key (11.3).
            assert!(
                counts.add("exempt: replayed", attempt.is_in_doubt && plan.has_key),
                "9.2.13 a late copy starts: {record:?}"
            );
        } else {
            // These servers have no store, and a dispatcher gives up on a worker that is away (15.7.2).
            let is_lost = first.is_cut_off
                || attempt.is_in_doubt
                || (plan.server.is_none() && attempt.was_offline);
            assert!(
                counts.add("exempt: resubmitted by key", plan.has_key && is_lost),
                "4.9.4 a request that has moved starts twice: {record:?}"
            );
        }
    }
}

fn check_signals(scene: &Scene, record: &Record) {
    for run in &record.seen.runs {
        let mut signals = run.signals.clone();
        if scene.has_mishaps {
            signals.sort_unstable();
        }
        assert!(
            signals.is_sorted_by(|a, b| a < b),
            "18.2 signals are repeated or reordered: {record:?}"
        );
    }
}

/// Returns when a held request gives up at the earliest. The long grace period must never pass.
fn limit(scene: &Scene, Record { plan, .. }: &Record) -> Option<u64> {
    let has_grace = plan.server.is_some() && !plan.has_key && scene.cluster.grace != LONG_GRACE;
    Some(
        plan.at
            + plan
                .timeout
                .or_else(|| has_grace.then_some(scene.cluster.grace))?,
    )
}

fn check_end(scene: &Scene, record: &Record, (at, end): (u64, &End), counts: &mut Counts) {
    let (Record { plan, seen }, limit) = (record, limit(scene, record));
    let (deadline, has_expired) = (
        plan.timeout.map(|it| plan.at + it),
        limit.is_some_and(|it| at >= it),
    );
    assert!(
        deadline.is_none_or(|it| at <= it),
        "18.3 a request outlasts its timeout: {record:?}"
    );
    match end {
        End::Ok => check_success(record),
        End::Aborted if seen.is_aborted => {}
        End::Unanswered(Timeout) if deadline == Some(at) => {}
        End::Unanswered(Unreachable) => {
            counts.add("unreachable", true);
            assert!(
                seen.runs.is_empty(),
                "18.3 an unreachable request has started: {record:?}"
            );
            assert!(
                has_expired && !seen.has_ended_online,
                "18.3 a request is unreachable too early: {record:?}"
            );
            let was_only_held =
                seen.attempts.is_empty() && plan.kind != Kind::Subscription && !scene.has_mishaps;
            assert!(
                !was_only_held || limit == Some(at)
                    // A link's backlog keeps what it has taken for its own grace period (18.2.2).
                    || counts.add("exempt: queued in a link's backlog", seen.has_met_link && seen.link_end == Some(at)),
                "18.3 a request is held too long: {record:?}"
            );
        }
        End::Unavailable | End::Unanswered(Timeout)
            if has_expired && seen.has_ended_online && seen.runs.is_empty() =>
        {
            counts.add("refused until its limit", true);
        }
        End::Unanswered(PeerGone | SessionLost) | End::Unavailable => {
            if seen.runs.is_empty() {
                assert!(
                    counts.add("exempt: failed in doubt", seen.is_in_doubt())
                        // The unregister lists every request whose response is unacknowledged (4.9.1).
                        || counts.add("exempt: answer to an abort cut off", seen.is_skip_cut_off),
                    "4.9.4 a request fails that never started: {record:?}"
                );
            } else {
                assert!(
                    counts.add("exempt: cut off", seen.runs.iter().any(|it| it.is_cut_off)),
                    "12.4 a drain loses a result: {record:?}"
                );
            }
        }
        // The client cannot tell that it did not cause them (4.4.3).
        End::Unanswered(Poisoned)
            if plan.kind != Kind::Subscription
                && seen.attempts.iter().any(|it| it.restarts >= 3) =>
        {
            counts.add("exempt: poisoned by three restarts", true);
        }
        _ => panic!("a request fails without cause: {record:?}"),
    }
}

fn check_success(record @ Record { plan, seen }: &Record) {
    if plan.kind == Kind::Subscription {
        assert!(
            seen.events.len() == 1,
            "18.4 a subscription is not renewed once: {record:?}"
        );
        assert!(
            !seen.is_renewed || seen.events == [None],
            "18.4 a gap is not reported: {record:?}"
        );
    } else {
        assert!(
            !seen.runs.is_empty(),
            "a request succeeds without a run: {record:?}"
        );
        assert!(
            plan.kind != Kind::Stream || seen.items == ITEMS,
            "a stream is incomplete: {record:?}"
        );
    }
}

fn check_released(scene: &Scene, record @ Record { seen, .. }: &Record, counts: &mut Counts) {
    assert!(
        !seen.runs.is_empty()
            || counts.add("exempt: failed in doubt", seen.is_in_doubt())
            || counts.add(
                "exempt: dropped with a limit",
                limit(scene, record).is_some()
            ),
        "18.2 a job is lost with its handle: {record:?}"
    );
}

fn check_order(earlier: &Record, later: &Record, counts: &mut Counts) {
    let [a, b] = [earlier, later].map(|it| (it.plan.client, it.plan.server, it.plan.kind));
    if let ([first], [second]) = (&earlier.seen.runs[..], &later.seen.runs[..])
        && counts.add(
            "ordered pairs",
            a == b && a.1.is_some() && first.process == second.process,
        )
    {
        assert!(
            first.number < second.number
                // The link replays it before the holder or a resubmission has its turn.
                || counts.add("exempt: overtaken by a replay", later.seen.is_in_doubt() || (earlier.plan.has_key && earlier.seen.is_in_doubt())),
            "18.2 requests start out of order: {earlier:?} {later:?}"
        );
    }
}
