//! What became of each request, from the lines that the processes log.

use std::collections::{BTreeMap, BTreeSet};

/// Their number is coprime to that of the clients, so each client sends every kind in turn.
pub(super) const KINDS: [&str; 7] = [
    "plain", "upload", "call", "download", "job", "echo", "plain",
];

#[derive(Debug, Default)]
pub(super) struct Request {
    pub(super) kind: &'static str,
    /// The number of outages that had ended when it was sent.
    sent_after: Option<usize>,
    /// The same for its start, which happens at most once.
    pub(super) started_after: Option<usize>,
    pub(super) outcome: Option<Result<(), String>>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Phase {
    Serving,
    Draining,
    Drained,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// By id.
    pub(super) requests: Vec<Request>,
    /// The servers that have started a request, by process id.
    pub(super) servers: BTreeMap<u32, Phase>,
    pub(super) unsent: usize,
    pub(super) open: BTreeSet<usize>,
    /// How often all servers have been replaced at once.
    pub(super) outages: usize,
}

impl Ledger {
    /// Returns the id and the kind of a new request.
    pub(super) fn add(&mut self) -> (usize, &'static str) {
        let id = self.requests.len();
        let kind = KINDS[id % KINDS.len()];
        self.requests.push(Request {
            kind,
            ..Request::default()
        });
        self.unsent += 1;
        self.open.insert(id);
        (id, kind)
    }

    /// Panics if a request starts twice, and on any line that is no event, such as a process's panic.
    pub(super) fn record(&mut self, line: &str) {
        assert!(self.apply(line).is_some(), "a process wrote: {line}");
    }

    fn apply(&mut self, line: &str) -> Option<()> {
        let mut words = line.splitn(4, ' ');
        let (process, event) = (words.next()?.parse().ok()?, words.next()?);
        let Some(id) = words.next() else {
            let phase = match event {
                "draining" => Phase::Draining,
                "drained" => Phase::Drained,
                _ => return None,
            };
            return self.servers.insert(process, phase).map(drop);
        };
        let id: usize = id.parse().ok()?;
        let request = self.requests.get_mut(id)?;
        match event {
            "sent" => {
                request.sent_after = Some(self.outages);
                self.unsent -= 1;
            }
            "started" => {
                let earlier = request.started_after.replace(self.outages);
                assert_eq!(earlier, None, "request {id} ran twice: {request:?}");
                self.servers.entry(process).or_insert(Phase::Serving);
            }
            "succeeded" | "failed" => {
                let error = words.next();
                assert!(error.is_some() || request.started_after.is_some(), "{line}");
                request.outcome = Some(error.map_or(Ok(()), |error| Err(error.to_owned())));
                self.open.remove(&id);
            }
            _ => return None,
        }
        Some(())
    }

    /// Counts the failures by their error, and by whether the request had started.
    pub(super) fn failures(&self) -> BTreeMap<(&str, bool), usize> {
        let mut failures = BTreeMap::new();
        for request in &self.requests {
            if let Some(Err(error)) = &request.outcome {
                let has_started = request.started_after.is_some();
                *failures.entry((error.as_str(), has_started)).or_default() += 1;
            }
        }
        failures
    }

    /// Returns the outage and the kind of each request whose server did not exist yet when it was sent.
    fn crossings(&self) -> impl Iterator<Item = (Option<usize>, &str)> {
        let crossed = self
            .requests
            .iter()
            .filter(|it| it.sent_after < it.started_after);
        crossed.map(|request| (request.sent_after, request.kind))
    }

    pub(super) fn assert_that_every_kind_crossed_every_outage(&self) {
        assert_ne!(self.outages, 0);
        let crossed = BTreeSet::from_iter(self.crossings());
        let kinds = BTreeSet::from(KINDS).len();
        assert_eq!(crossed.len(), self.outages * kinds, "{crossed:?}");
    }

    pub(super) fn summary(&self) -> String {
        format!(
            "{} requests, of which {} crossed one of {} outages; failures: {:?}",
            self.requests.len(),
            self.crossings().count(),
            self.outages,
            self.failures()
        )
    }
}
