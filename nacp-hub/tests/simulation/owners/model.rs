//! Who owns each job, by the specification alone.

use std::collections::BTreeMap;

use nacp_proto::AppId;

use super::network::{APPS, ERROR_ID, SECRET};

/// What the policy makes of an app.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) enum Credential {
    Principal(u8),
    Operator,
    /// It verifies the app's id. The ids under `team` are one owner.
    #[default]
    Id,
    None,
}

impl Credential {
    pub(super) const ALL: [Self; 6] = [
        Self::Principal(0),
        Self::Principal(1),
        Self::Operator,
        Self::Id,
        Self::Id,
        Self::None,
    ];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// Everybody, before the upgrade.
    Shared,
    /// An app id with private keys, before the upgrade.
    Private(usize),
    Strangers,
    User(Credential),
    App(&'static str),
}

struct Job {
    owner: Owner,
    key: String,
    from: usize,
    fails: bool,
    is_finished: bool,
}

#[derive(Default)]
pub(super) struct Model {
    is_upgraded: bool,
    /// The only caller before the upgrade, if its keys were private.
    private: Option<usize>,
    credentials: [Credential; APPS.len()],
    /// By the number of the request that has created it.
    jobs: BTreeMap<u64, Job>,
    /// The app and the job of each request that waits.
    waiting: BTreeMap<u64, (usize, u64)>,
    requests: u64,
}

impl Model {
    pub(super) fn new(private: Option<usize>) -> Self {
        Self {
            private,
            ..Self::default()
        }
    }

    pub(super) fn sole_caller(&self) -> Option<usize> {
        self.private.filter(|_| !self.is_upgraded)
    }

    pub(super) const fn upgrade(&mut self) {
        self.is_upgraded = true;
    }

    pub(super) fn log_in(&mut self, app: usize, credential: Credential) {
        self.credentials[app] = credential;
        self.waiting.retain(|_, (other, _)| *other != app);
    }

    fn owner(&self, app: usize) -> Owner {
        match self.credentials[app] {
            _ if !self.is_upgraded => self.private.map_or(Owner::Shared, Owner::Private),
            Credential::None => Owner::Strangers,
            Credential::Id if APPS[app].starts_with("team/") => Owner::App("team"),
            Credential::Id => Owner::App(APPS[app]),
            user => Owner::User(user),
        }
    }

    /// Returns a request's number and key. Without a choice, its key is new and its job fails.
    pub(super) fn submit(&mut self, app: usize, choice: Option<u64>) -> (u64, String) {
        self.requests += 1;
        let (number, owner) = (self.requests, self.owner(app));
        let key = choice.map_or_else(|| format!("f{number}"), |it| format!("k{it}"));
        let find = |owner| {
            self.jobs
                .iter()
                .find(|(_, it)| it.owner == owner && it.key == key)
        };
        let order = [owner, Owner::Private(app), Owner::Shared];
        let found = order.into_iter().find_map(find);
        let job = found.map_or(number, |(number, _)| *number);
        self.jobs.entry(job).or_insert_with(|| Job {
            owner,
            key: key.clone(),
            from: app,
            fails: choice.is_none(),
            is_finished: false,
        });
        self.waiting.insert(number, (app, job));
        (number, key)
    }

    /// Returns whether the job fails.
    pub(super) fn finish(&mut self, number: u64) -> bool {
        let job = self.jobs.get_mut(&number).unwrap();
        job.is_finished = true;
        job.fails
    }

    fn may_see(&self, app: usize, number: u64) -> bool {
        let (job, owner) = (&self.jobs[&number], self.owner(app));
        let waits = self.waiting.values().any(|it| *it == (app, number));
        let is_teams = owner == Owner::App("team") && APPS[job.from].starts_with("team/");
        self.credentials[app] == Credential::Operator
            || match job.owner {
                Owner::Shared => waits || job.from == app || is_teams,
                Owner::Private(submitter) => submitter == app,
                Owner::Strangers => waits,
                Owner::User(_) | Owner::App(_) => job.owner == owner,
            }
    }

    pub(super) fn check_list(
        &self,
        app: usize,
        mut listed: Vec<(String, AppId)>,
        has_finished: bool,
    ) {
        let jobs = self.jobs.iter();
        let visible = jobs.filter(|(number, it)| {
            (has_finished || !it.is_finished) && self.may_see(app, **number)
        });
        let mut expected =
            Vec::from_iter(visible.map(|(_, it)| (it.key.clone(), APPS[it.from].parse().unwrap())));
        listed.sort();
        expected.sort();
        assert_eq!(
            listed, expected,
            "20.2.3 an app reaches other jobs than its user's: {}",
            APPS[app]
        );
    }

    pub(super) fn check_error(&self, app: usize, text: &str) {
        let is_outsider = self.is_upgraded
            && matches!(
                self.credentials[app],
                Credential::Principal(_) | Credential::None
            );
        let withheld = format!("internal error {ERROR_ID}");
        let expected = if is_outsider { &withheld } else { SECRET };
        assert_eq!(
            text, expected,
            "20.5.2 an internal error has the wrong text"
        );
    }

    /// Takes the jobs that have started, and the requests that have ended with a job's number or an error.
    pub(super) fn check(&mut self, starts: Vec<u64>, outcomes: Vec<(u64, Result<u64, String>)>) {
        for number in starts {
            let is_due = self.jobs.get(&number).is_some_and(|it| !it.is_finished);
            assert!(is_due, "20.2.6 a key runs again: request {number}");
        }
        for (request, outcome) in outcomes {
            let (app, job) = self.waiting.remove(&request).unwrap();
            match outcome {
                Err(text) if self.jobs[&job].fails => self.check_error(app, &text),
                outcome => assert_eq!(
                    outcome,
                    Ok(job),
                    "20.2.4 a request gets another job's result"
                ),
            }
        }
        let is_late = |(_, job): &(usize, u64)| self.jobs[job].is_finished;
        assert!(
            !self.waiting.values().any(is_late),
            "a request does not get its job's outcome"
        );
    }
}
