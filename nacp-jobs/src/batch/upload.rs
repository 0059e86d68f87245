//! The client's side of `NApp.add`.

use std::collections::VecDeque;

use hashbrown::{HashMap, HashSet};
use nacp_link::Answer;
use nacp_proto::{Payload, Text};

use crate::owner::digest::Digest;
use crate::owner::keyed::check_key;
use crate::wire::options::JobOptions;
use crate::wire::{Add, Added, AddedKey, MAX_ADDED, encode};

/// A request is sent before it exceeds so many bytes of arguments.
const MAX_BYTES: usize = 1 << 20;

/// The most arguments that are remembered, to give equal ones different keys.
const MAX_DERIVED: usize = 1 << 24;

const MAX_LISTED_CONFLICTS: usize = 100;

/// What a hub has confirmed of the jobs that were submitted together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubmitReport {
    /// The jobs that it has created.
    pub created: u64,
    /// The jobs that it already had, in any stage. They were only added to the batch.
    pub existing: u64,
    /// The jobs that were left out, because their keys are in use with other arguments, or by successes whose outcomes were evicted.
    pub conflicts: u64,
    /// The position, from 0, and the key of the first 100 conflicts.
    pub first_conflicts: Vec<(u64, String)>,
}

impl SubmitReport {
    /// Returns how many jobs it covers, which is the position of the first job that is not confirmed.
    pub const fn total(&self) -> u64 {
        self.created + self.existing + self.conflicts
    }
}

/// Packs many jobs of one name into [`ADD`](crate::wire::ADD) requests, one at a time. Repeating a request is safe.
#[derive(Debug)]
pub struct Upload {
    /// It allows an empty batch only until a job is pushed.
    header: Add,
    key_prefix: String,
    concurrency_key: Option<Text>,
    pending: VecDeque<(AddedKey, Payload)>,
    bytes: usize,
    /// The starts of the digests of the arguments without a key, and how often those that repeat have occurred.
    seen: HashSet<u64>,
    repeats: HashMap<u64, u64>,
    report: SubmitReport,
}

impl Upload {
    /// Begins to submit jobs of this name. Derived keys start with the name of the batch and `/`, if there is one.
    pub fn new(name: &str, options: JobOptions) -> Self {
        let prefix = options.batch.as_ref().map(|batch| format!("{batch}/"));
        let name = name.into();
        Self {
            header: Add {
                name,
                options,
                allow_empty: false,
            },
            key_prefix: prefix.unwrap_or_default(),
            concurrency_key: None,
            pending: VecDeque::new(),
            bytes: 0,
            seen: HashSet::new(),
            repeats: HashMap::new(),
            report: SubmitReport::default(),
        }
    }

    /// Replaces the start of derived keys.
    pub fn set_key_prefix(&mut self, prefix: String) {
        self.key_prefix = prefix;
    }

    /// Has the next request make an empty batch, unless a job has been pushed by then.
    pub fn allow_empty(&mut self) {
        self.header.allow_empty = self.pending.is_empty() && self.report.total() == 0;
    }

    /// Gives the jobs that are pushed from now on this concurrency key instead of that of the options.
    pub fn set_concurrency_key(&mut self, key: &str) {
        self.concurrency_key = Some(Text::new(key));
    }

    /// Returns whether the pending jobs must be sent before this argument is [pushed](Self::push).
    pub fn is_full(&self, argument: &Payload) -> bool {
        let is_full = self.pending.len() >= MAX_ADDED || self.bytes + argument.len() > MAX_BYTES;
        is_full && !self.header.allow_empty
    }

    /// Adds a job, and returns its key. Without a key, it derives one from the argument and the number of equal arguments
    /// before it, so that the same arguments in any order get the same keys. That takes up to 27 bytes for each.
    ///
    /// # Errors
    ///
    /// Returns the refusal if the key does not have 1 to 256 bytes, or 2²⁴ keys have been derived.
    pub fn push(&mut self, key: Option<&str>, argument: Payload) -> Result<Text, Answer> {
        let key = match key {
            Some(key) => Text::new(key),
            None => self.derive_key(&argument)?,
        };
        check_key(&key)?;
        self.header.allow_empty = false;
        self.bytes += argument.len();
        let keys = match self.concurrency_key.clone() {
            Some(concurrency_key) => AddedKey::Both(key.clone(), concurrency_key),
            None => AddedKey::Alone(key.clone()),
        };
        self.pending.push_back((keys, argument));
        Ok(key)
    }

    /// Returns the key that [`push`](Self::push) would derive, and counts the argument.
    #[doc(hidden)]
    pub fn derive_key(&mut self, argument: &Payload) -> Result<Text, Answer> {
        if self.seen.len() == MAX_DERIVED {
            let error = format!("at most {MAX_DERIVED} jobs without keys can be submitted at once");
            return Err(Answer::rejected(&error));
        }
        let (prefix, digest) = (&self.key_prefix, Digest::of(argument).prefix());
        if self.seen.insert(digest as u64) {
            return Ok(format!("{prefix}{digest:032x}").into());
        }
        let count = self.repeats.entry(digest as u64).or_insert(1);
        *count += 1;
        Ok(format!("{prefix}{digest:032x}-{count}").into())
    }

    /// Returns the argument of the next request, or `None` if the hub has confirmed every job.
    pub fn next_request(&self) -> Option<Payload> {
        if self.pending.is_empty() && !self.header.allow_empty {
            return None;
        }
        let jobs = self.pending.iter().take(MAX_ADDED);
        let jobs = jobs.flat_map(|(key, argument)| [encode(key), argument.clone()]);
        let items: Vec<_> = std::iter::once(encode(&self.header)).chain(jobs).collect();
        Some(Payload::array(&items))
    }

    /// Counts the successful response to that request.
    ///
    /// # Errors
    ///
    /// Returns a refusal if the response does not account for some of the jobs that were sent.
    pub fn handle_response(&mut self, response: &Payload) -> Result<(), Answer> {
        if std::mem::take(&mut self.header.allow_empty) {
            return Ok(());
        }
        let added: Added = response.decode().unwrap_or_default();
        let count =
            added.conflicts.len() + usize::from(added.created) + usize::from(added.existing);
        if !(1..=self.pending.len()).contains(&count)
            || added.conflicts.iter().any(|index| *index >= count)
        {
            return Err(Answer::rejected(
                "the hub's response does not match the jobs",
            ));
        }
        let (first, report) = (self.report.total(), &mut self.report);
        let conflicts = added.conflicts.iter();
        let conflicts =
            conflicts.map(|at| (first + *at as u64, self.pending[*at].0.key().to_string()));
        let room = MAX_LISTED_CONFLICTS - report.first_conflicts.len();
        report.first_conflicts.extend(conflicts.take(room));
        report.conflicts += added.conflicts.len() as u64;
        report.created += u64::from(added.created);
        report.existing += u64::from(added.existing);
        let confirmed = self.pending.drain(..count);
        self.bytes -= confirmed.map(|(_, argument)| argument.len()).sum::<usize>();
        Ok(())
    }

    /// Returns what the hub has confirmed so far.
    pub const fn report(&self) -> &SubmitReport {
        &self.report
    }
}
