//! Checks a history against the specification, section 15.7. It sees nothing of an endpoint's state.
//!
//! A violation panics with the rule, a colon, and the entry that breaks it.

mod aborts;
mod balancing;
mod durability;
mod failover;
mod ordering;
mod outcomes;
mod parts;
mod uniqueness;

use nacp_proto::MessageId;

use crate::history::{End, Entry, Fact};
use crate::scenario::{Action, Command, Host, Key, Scenario, Work};
use crate::stored::Record;

pub(crate) fn check(scenario: &Scenario, history: &[Entry]) {
    let oracle = Oracle::new(scenario, history);
    for entry in history {
        oracle.check_durability(entry);
        oracle.check_aborts(entry);
        oracle.check_outcome(entry);
        oracle.check_declined(entry);
    }
    for run in &oracle.runs {
        oracle.check_uniqueness(run);
        oracle.check_start_order(run);
        oracle.check_superseded(run);
        oracle.check_waiting(run);
    }
    oracle.check_dispatching();
    oracle.check_streams();
}

#[track_caller]
pub(crate) fn require(holds: bool, rule: &str, entry: &Entry) {
    assert!(holds, "{rule}: {entry}");
}

struct Oracle<'a> {
    scenario: &'a Scenario,
    history: &'a [Entry],
    runs: Vec<Run<'a>>,
}

/// One execution of a handler.
struct Run<'a> {
    start: &'a Entry,
    /// Its response, or the end of its process.
    stop: &'a Entry,
    /// `None` if its process ended first.
    end: Option<End>,
    /// The call and the request that created the job.
    call: usize,
    request: &'a MessageId,
    key: Option<Key>,
}

impl<'a> Oracle<'a> {
    fn new(scenario: &'a Scenario, history: &'a [Entry]) -> Self {
        let runs = history.iter().filter_map(|start| {
            let Fact::Started { call, request, .. } = &start.fact else {
                return None;
            };
            let (stop, end) = history[start.seq..]
                .iter()
                .find_map(|entry| match entry.fact {
                    Fact::Ended { run, end } if run == start.seq => Some((entry, Some(end))),
                    Fact::Exited(_) if entry.host == start.host => Some((entry, None)),
                    _ => None,
                })
                .unwrap();
            Some(Run {
                start,
                stop,
                end,
                call: *call,
                request,
                key: scenario.works[scenario.calls[*call].work].key,
            })
        });
        Self {
            scenario,
            history,
            runs: runs.collect(),
        }
    }

    fn work(&self, call: usize) -> &Work {
        &self.scenario.works[self.scenario.calls[call].work]
    }

    fn run(&self, name: usize) -> &Run<'a> {
        self.runs.iter().find(|run| run.start.seq == name).unwrap()
    }

    fn runs_before(&self, entry: &Entry) -> impl Iterator<Item = &Run<'a>> {
        self.runs.iter().take_while(|run| run.start.seq < entry.seq)
    }

    fn has_store(&self, host: Host) -> bool {
        self.scenario.cluster.stored.contains(&host)
    }

    /// Returns the earlier entries, latest first.
    fn before(&self, entry: &Entry) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.history[..entry.seq].iter().rev()
    }

    fn did(&self, before: &Entry, matches: impl Fn(Action) -> bool) -> bool {
        self.before(before)
            .any(|entry| matches!(entry.fact, Fact::Did(action) if matches(action)))
    }

    fn command(&self, call: usize, command: Command) -> Option<&'a Entry> {
        self.history.iter().find(|entry| matches!(entry.fact, Fact::Did(action) if action == Action::Call(call, command)))
    }

    /// Returns whether two calls address the same job.
    fn shares_job(&self, a: usize, b: usize) -> bool {
        a == b || (self.work(a).key.is_some() && self.work(a).key == self.work(b).key)
    }

    /// Returns the earlier commits of a key, latest first.
    fn commits(
        &self,
        host: Host,
        key: Key,
        before: &Entry,
    ) -> impl Iterator<Item = (&'a Entry, &'a Record)> + use<'a> {
        self.before(before)
            .filter_map(move |entry| match &entry.fact {
                Fact::Stored(found, record) if *found == key && entry.host == host => {
                    Some((entry, record))
                }
                _ => None,
            })
    }

    /// Returns what the store of the entry's host held just before it.
    fn record(&self, key: Key, entry: &Entry) -> &'a Record {
        self.commits(entry.host, key, entry)
            .next()
            .map_or(&Record::Absent, |(_, record)| record)
    }

    /// Returns the earlier arrivals of a request, latest first, each with its call and mode.
    fn arrivals(
        &self,
        id: &MessageId,
        before: &Entry,
    ) -> impl Iterator<Item = (&'a Entry, usize, Option<&'a str>)> {
        self.before(before)
            .filter_map(move |entry| match &entry.fact {
                Fact::Received {
                    call,
                    request,
                    mode,
                } if request == id => Some((entry, *call, mode.as_deref())),
                _ => None,
            })
    }

    /// Returns the worker that a call was last sent to, and when.
    fn last_sent(&self, index: usize, before: &Entry) -> Option<(&'a Entry, Host)> {
        self.before(before).find_map(|entry| match entry.fact {
            Fact::Sent { call, worker } if call == index => Some((entry, worker)),
            _ => None,
        })
    }

    fn has_exited(&self, process: &Entry, by: &Entry) -> bool {
        self.before(by)
            .any(|entry| matches!(entry.fact, Fact::Exited(_)) && entry.same_process(process))
    }

    fn was_superseded(&self, key: Key, before: &Entry) -> bool {
        self.before(before)
            .any(|entry| matches!(entry.fact, Fact::SupersedeReceived(found) if found == key))
    }

    fn is_committed(&self, run: &Run<'_>, by: &Entry) -> bool {
        run.key.is_some_and(|key| self.commits(run.start.host, key, by)
            .any(|(_, record)| matches!(record, Record::Succeeded(name) | Record::Failed(name) if *name == run.start.seq)))
    }

    /// Returns whether a run's outcome has survived all crashes up to an entry.
    fn has_survived(&self, run: &Run<'_>, by: &Entry) -> bool {
        run.stop.seq < by.seq && (self.is_committed(run, by) || !self.has_exited(run.stop, by))
    }

    fn is_within_retention(&self, since: &Entry, entry: &Entry) -> bool {
        entry.at < since.at + self.scenario.cluster.retention()
    }
}
