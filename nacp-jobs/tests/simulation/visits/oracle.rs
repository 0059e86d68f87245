//! Knows what each client has been promised.

use std::collections::BTreeMap;

use nacp_jobs::http::{Problem, Reply, Verb};
use nacp_proto::Text;

use super::{DOWNLOAD, Wish};

type JobName = (u64, Text);

#[derive(Default)]
pub(super) struct Oracle {
    requests: Vec<Request>,
    jobs: BTreeMap<JobName, Job>,
    counts: Counts,
}

struct Request {
    wish: Wish,
    /// How often a handler has done its work, if it has no key.
    runs: u32,
    is_told_to_retry: bool,
    items: u64,
}

#[derive(Default)]
struct Job {
    /// Whether its handler has started in this process, and has been neither shed nor handed back.
    has_run: bool,
    /// The argument with which a client has seen it accepted.
    argument: Option<u64>,
    is_aborted: bool,
    /// Whether it was ever shed, after which another argument may take its key.
    was_shed: bool,
    /// Whether this process may have committed a start.
    may_have_started: bool,
    /// How many such processes have crashed.
    crashes: u32,
    /// The outcome that a client has received.
    outcome: Option<Result<Reply, Problem>>,
}

/// How often each status has had each reason.
#[derive(Debug, Default)]
pub(super) struct Counts(BTreeMap<(u16, Text), u64>);

impl Oracle {
    /// Returns the number of a new request.
    pub(super) fn begin(&mut self, wish: Wish) -> usize {
        if let Some(name) = wish.job() {
            self.jobs.entry(name).or_default();
        }
        self.requests.push(Request {
            wish,
            runs: 0,
            is_told_to_retry: false,
            items: 0,
        });
        self.requests.len() - 1
    }

    pub(super) fn wish(&self, request: usize) -> &Wish {
        &self.requests[request].wish
    }

    /// Checks the start of a handler. `request` is the one whose headers it has.
    pub(super) fn start(&mut self, request: usize, user: u64, argument: u64, is_shed: bool) {
        let Request {
            wish,
            runs,
            is_told_to_retry,
            ..
        } = &mut self.requests[request];
        assert_eq!(
            (user, argument),
            (wish.user, wish.argument),
            "20.2 a handler runs as another request"
        );
        let Some(name) = wish.job() else {
            *runs += u32::from(!is_shed);
            assert!(*runs <= 1, "21.1.3 a request without a key runs twice");
            return assert!(!*is_told_to_retry, "21.4.3 a refused request runs");
        };
        let job = self.jobs.entry(name).or_default();
        assert!(!job.has_run, "21.2.4 a job runs twice in one process");
        assert!(
            job.outcome.is_none(),
            "21.2.4 a job runs after its outcome was reported"
        );
        job.may_have_started = true;
        job.has_run = !is_shed;
        job.was_shed |= is_shed;
        let is_known = job.argument.is_none_or(|it| it == argument);
        assert!(
            is_known || job.was_shed,
            "15.3 a job runs with another argument"
        );
    }

    /// Checks an item of a download, which is its own number.
    pub(super) fn receive(&mut self, request: usize, item: u64) {
        let items = &mut self.requests[request].items;
        assert_eq!(item, *items, "21.5.3 an item is lost or repeated");
        *items += 1;
        *self.counts.0.entry((200, "item".into())).or_default() += 1;
    }

    /// Notes a new process, which resumes the jobs that have no committed outcome.
    pub(super) fn restart(&mut self) {
        for job in self.jobs.values_mut() {
            job.has_run = false;
            job.crashes += u32::from(std::mem::take(&mut job.may_have_started));
        }
    }

    /// Notes a commit after which no handler starts, because of a crash or a drain. It may have counted a start of any job.
    pub(super) fn commit_without_start(&mut self) {
        for job in self.jobs.values_mut() {
            job.may_have_started = true;
        }
    }

    /// Checks that the job of a request deserves its quarantine.
    pub(super) fn check_quarantined(&mut self, request: usize) {
        *self.counts.0.entry((500, "quarantine".into())).or_default() += 1;
        let job = &self.jobs[&self.wish(request).job().unwrap()];
        assert!(job.crashes >= 5, "15.4.4 a job is quarantined too early");
        assert!(
            job.outcome.is_none(),
            "15.4.4 a finished job is quarantined"
        );
    }

    /// Checks a start from the store, which an abort that a client has seen accepted must prevent.
    pub(super) fn check_restored(&self, request: usize) {
        let job = self.wish(request).job().and_then(|it| self.jobs.get(&it));
        let is_aborted = job.is_some_and(|it| it.is_aborted && !it.was_shed);
        assert!(!is_aborted, "21.3.3 a crash loses an accepted abort");
    }

    /// Returns whether a client has received a response that confirms the job of this request.
    pub(super) fn is_promised(&self, request: usize) -> bool {
        let job = self.wish(request).job().and_then(|it| self.jobs.get(&it));
        job.is_some_and(|it| it.argument.is_some())
    }

    /// Checks a response. `was_promised`: its job [was promised](Self::is_promised) before the server decided.
    pub(super) fn end(
        &mut self,
        request: usize,
        response: Result<Reply, Problem>,
        was_promised: bool,
    ) {
        let (status, reason) = match &response {
            Ok(Reply::Result(_)) => (200, "result".into()),
            Ok(Reply::Accepted) => (202, "accepted".into()),
            Ok(Reply::Unfinished { .. }) => (202, "unfinished".into()),
            Err(problem) => (problem.status, problem.reason.clone()),
        };
        *self.counts.0.entry((status, reason.clone())).or_default() += 1;
        let Request {
            wish,
            runs,
            is_told_to_retry,
            items,
        } = &mut self.requests[request];
        let is_post = wish.head.verb == Verb::Post;
        if let Ok(Reply::Result(result)) = &response {
            let (user, argument, _, parts): (u64, u64, u64, u64) = result.decode().unwrap();
            let expected = if wish.head.name == DOWNLOAD { parts } else { 0 };
            assert_eq!(
                *items, expected,
                "21.5.4 a download succeeds without all its items"
            );
            assert_eq!(
                user, wish.user,
                "20.2.4 a request gets another user's result"
            );
            assert!(
                !is_post || argument == wish.argument,
                "15.3 a request gets the result of another argument"
            );
        }
        let Some(name) = wish.job() else {
            *is_told_to_retry = matches!(status, 429 | 503);
            assert!(
                *runs == 0 || !*is_told_to_retry,
                "21.4.3 work that has run is to be repeated"
            );
            return assert!(*runs == 1 || status != 200, "a result has no run");
        };
        let job = self.jobs.entry(name).or_default();
        match (status, reason.as_str()) {
            (404, _) => assert!(!was_promised, "21.3.2 an accepted job is lost"),
            (202, "accepted") if !is_post => job.is_aborted = true,
            (202, "accepted") => {
                let first = *job.argument.get_or_insert(wish.argument);
                assert!(
                    first == wish.argument || job.was_shed,
                    "15.3 a key is accepted with two arguments"
                );
            }
            (200, _) | (500, "processor-failed") | (409, "aborted") => {
                let first = job.outcome.get_or_insert_with(|| response.clone());
                assert!(
                    *first == response || job.was_shed && first.is_err(),
                    "21.2.4 a key has two outcomes: {first:?}, {response:?}"
                );
            }
            (500, "quarantined") => self.check_quarantined(request),
            (202 | 429 | 503, _) | (409, "finished" | "overloaded") | (422, "key-in-use") => {}
            _ => panic!("21.4 a request with a key has an unexpected response: {response:?}"),
        }
    }

    pub(super) fn finish(self, counts: &mut Counts) {
        for (response, count) in self.counts.0 {
            *counts.0.entry(response).or_default() += count;
        }
    }
}

impl Counts {
    pub(super) fn check(&self) {
        for (status, reason) in [
            (200, "item"),
            (200, "result"),
            (202, "accepted"),
            (202, "unfinished"),
            (404, "not-found"),
            (409, "aborted"),
            (409, "finished"),
            (409, "overloaded"),
            (422, "key-in-use"),
            (500, "peer-gone"),
            (500, "processor-failed"),
            (503, "overloaded"),
            (503, "peer-gone"),
            (503, "processor-rejected"),
        ] {
            let count = self.0.get(&(status, reason.into()));
            assert!(count >= Some(&10), "{status} {reason}: {count:?}");
        }
        assert!(self.0.contains_key(&(500, "quarantine".into())));
    }
}
