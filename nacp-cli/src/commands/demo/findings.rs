use serde::Serialize;

use super::unexpected;
use crate::error::failure::Failure;

/// The known number of primes below one million.
const EXPECTED_PRIMES: usize = 78_498;

/// The number of calls made while the link is offline.
pub(super) const CALLS: u32 = 3;

/// What the demo observed, as `demo --json` prints it.
#[derive(Debug, Default, Serialize)]
pub(super) struct Findings {
    pub(super) worker_pids: Vec<u32>,
    pub(super) link_states: Vec<&'static str>,
    pub(super) caller_backlog: usize,
    pub(super) worker_backlog: usize,
    /// The steps that the worker reported during the disconnect.
    pub(super) queued_steps: Vec<u32>,
    /// Those that then reached the caller, in order of arrival.
    pub(super) replayed_steps: Vec<u32>,
    pub(super) call_results: Vec<u32>,
    pub(super) killed_at: Option<u32>,
    pub(super) resumed_from: Option<u32>,
    pub(super) primes: Option<usize>,
    pub(super) checks: Vec<Check>,
}

#[derive(Debug, Serialize)]
pub(super) struct Check {
    name: &'static str,
    pub(super) ok: bool,
    pub(super) claim: String,
}

impl Findings {
    /// Compares the observations with what the protocol guarantees.
    pub(super) fn verify(&mut self) {
        let states = ["online", "offline", "online", "offline", "online"];
        let mut results = self.call_results.clone();
        // Handlers run concurrently, so only their number is guaranteed.
        results.sort_unstable();
        let restart = self.killed_at.zip(self.resumed_from);
        self.checks = vec![
            Check {
                name: "link",
                ok: self.link_states == states,
                claim: format!("the link went {}", states.join(" → ")),
            },
            Check {
                name: "replay",
                ok: !self.queued_steps.is_empty()
                    && self.replayed_steps == self.queued_steps
                    && results.into_iter().eq(1..=CALLS),
                claim: "every queued call and progress update arrived exactly once".to_owned(),
            },
            Check {
                name: "checkpoint",
                ok: restart.is_some_and(|(killed, resumed)| resumed >= killed),
                claim: "the new worker repeated no reported step".to_owned(),
            },
            Check {
                name: "result",
                ok: self.primes == Some(EXPECTED_PRIMES),
                claim: format!("the result is the known value: {EXPECTED_PRIMES} primes"),
            },
        ];
    }

    /// Returns the first failed check.
    pub(super) fn failure(&self) -> Option<Failure> {
        let check = self.checks.iter().find(|check| !check.ok)?;
        let failure = unexpected(format_args!("expected that {}", check.claim));
        Some(failure.hint("`nacp-cli demo --json` prints what was observed"))
    }
}

#[cfg(test)]
mod tests {
    use super::Findings;

    fn failed_checks(change: impl FnOnce(&mut Findings)) -> Vec<&'static str> {
        let mut findings = Findings {
            link_states: vec!["online", "offline", "online", "offline", "online"],
            queued_steps: vec![11, 12],
            replayed_steps: vec![11, 12],
            call_results: vec![1, 2, 3],
            killed_at: Some(30),
            resumed_from: Some(30),
            primes: Some(78_498),
            ..Findings::default()
        };
        change(&mut findings);
        findings.verify();
        let failed = findings.checks.iter().filter(|check| !check.ok);
        let failed: Vec<_> = failed.map(|check| check.name).collect();
        assert_eq!(findings.failure().is_none(), failed.is_empty());
        failed
    }

    #[test]
    fn each_wrong_observation_fails_its_check() {
        assert!(failed_checks(|_| ()).is_empty());
        assert_eq!(failed_checks(|f| f.link_states.truncate(3)), ["link"]);
        assert_eq!(failed_checks(|f| f.replayed_steps.truncate(1)), ["replay"]);
        assert_eq!(failed_checks(|f| f.replayed_steps.push(12)), ["replay"]);
        assert_eq!(failed_checks(|f| f.call_results[2] = 4), ["replay"]);
        assert_eq!(failed_checks(|f| f.resumed_from = Some(0)), ["checkpoint"]);
        assert_eq!(failed_checks(|f| f.primes = Some(78_497)), ["result"]);
    }
}
