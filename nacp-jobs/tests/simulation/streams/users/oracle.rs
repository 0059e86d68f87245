//! Knows who was logged in when each request was made.

use std::collections::BTreeSet;

use nacp_link::Undelivered;

use super::{CLIENTS, SERVERS};

pub(super) struct Oracle {
    /// Whether clients reauthenticate at each login. Otherwise a login takes effect at some later admission.
    pub(super) is_announced: bool,
    /// The users of each client, in order.
    logins: [Vec<u64>; CLIENTS.end],
    /// Each client, with the servers at which it has been online.
    met: BTreeSet<(usize, usize)>,
    records: Vec<Record>,
}

struct Record {
    client: usize,
    /// Its position among the client's logins.
    login: usize,
    /// The servers whose tag the client had seen by then.
    met: Vec<usize>,
    end: Option<Result<(), Undelivered>>,
}

#[derive(Debug, Default)]
pub(super) struct Counts {
    succeeded: u64,
    changed: u64,
}

impl Oracle {
    pub(super) fn new(is_announced: bool) -> Self {
        Self {
            is_announced,
            logins: [vec![0], vec![1]],
            met: BTreeSet::new(),
            records: Vec::new(),
        }
    }

    pub(super) fn user_of(&self, client: usize) -> u64 {
        *self.logins[client].last().unwrap()
    }

    pub(super) fn log_in(&mut self, client: usize, user: u64) {
        self.logins[client].push(user);
    }

    pub(super) fn meet(&mut self, client: usize, server: usize) {
        self.met.insert((client, server));
    }

    /// Returns the number of a new request.
    pub(super) fn begin(&mut self, client: usize) -> usize {
        self.records.push(Record {
            client,
            login: self.logins[client].len() - 1,
            met: SERVERS
                .filter(|it| self.met.contains(&(client, *it)))
                .collect(),
            end: None,
        });
        self.records.len() - 1
    }

    fn may_be(&self, request: usize, server: usize, user: u64) -> bool {
        let record = &self.records[request];
        let logins = &self.logins[record.client];
        if self.is_announced {
            logins[record.login] == user
        } else if record.met.contains(&server) {
            logins[..=record.login].contains(&user)
        } else {
            // It takes the first tag (20.3.6).
            logins.contains(&user)
        }
    }

    pub(super) fn check_start(&self, request: usize, server: usize, user: u64) {
        assert!(
            self.may_be(request, server, user),
            "20.3.4 a request runs as another user: {request} as {user}"
        );
    }

    pub(super) fn check_result(&self, request: usize, (server, user): (usize, u64)) {
        assert!(
            self.may_be(request, server, user),
            "20.2.4 a request gets another user's result: {request} that of {user}"
        );
    }

    pub(super) fn end(&mut self, request: usize, failure: Option<Undelivered>) {
        let record = &mut self.records[request];
        let logins = &self.logins[record.client];
        let has_cause = match self.is_announced {
            true => logins.len() > record.login + 1,
            false => logins.iter().any(|user| *user != logins[0]),
        };
        assert!(
            failure != Some(Undelivered::UserChanged) || has_cause,
            "20.3.6 a request of the present user fails: {request}"
        );
        record.end = Some(failure.map_or(Ok(()), Err));
    }

    pub(super) fn finish(&self, counts: &mut Counts) {
        for (request, record) in self.records.iter().enumerate() {
            assert!(record.end.is_some(), "a request never ends: {request}");
            counts.succeeded += u64::from(record.end == Some(Ok(())));
            counts.changed += u64::from(record.end == Some(Err(Undelivered::UserChanged)));
        }
    }
}

impl Counts {
    pub(super) fn check(&self) {
        assert!(self.succeeded >= 1000 && self.changed >= 1000, "{self:?}");
    }
}
