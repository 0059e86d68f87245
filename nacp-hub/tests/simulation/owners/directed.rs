//! Fixed cases, for what the model does not know.

use std::assert_matches;

use nacp_jobs::{
    BatchInfo, BulkAction, Failure, JobInfo, JobOptions, JobPage, JobQuery, JobSelection, wire,
};
use nacp_proto::Payload;

use super::model::Credential;
use super::network::{APPS, ERROR_ID, Network, SECRET};

const ANN: usize = 0;
const BOB: usize = 1;
const ROOT: usize = 2;

impl Network {
    /// Starts the server with its users, and logs in two of them and an operator.
    fn start(&mut self, users: [Credential; 2]) {
        self.restart_server();
        for (app, credential) in users.into_iter().chain([Credential::Operator]).enumerate() {
            self.log_in(app, credential);
        }
    }

    /// Returns how many jobs an app's query has deleted, and how many of those were another user's.
    fn delete(&mut self, app: usize, change: impl FnOnce(&mut JobQuery)) -> [u64; 2] {
        let mut query = JobQuery::default();
        change(&mut query);
        let mut selection = JobSelection::new(&query, BulkAction::Delete);
        while let Some(request) = selection.next_request() {
            let response = self.call(app, wire::SELECT, request).unwrap();
            selection.handle_response(&response).unwrap();
        }
        [selection.applied(), selection.of_other_users()]
    }

    fn delete_key(&mut self, app: usize, key: &str) -> [u64; 2] {
        self.delete(app, |it| it.key = Some(key.into()))
    }

    fn succeed(&mut self, app: usize, number: u64, key: &str) {
        self.submit(app, number, key);
        self.finish(number, false);
    }
}

const PRINCIPALS: [Credential; 2] = [Credential::Principal(0), Credential::Principal(1)];

fn upgraded(is_hub: bool) -> Network {
    let mut network = Network::new(is_hub, false);
    network.upgrade(None);
    network
}

fn in_batch(batch: &str) -> JobOptions {
    JobOptions::default().batch(batch)
}

#[test]
fn taking_a_tenants_name_for_an_id_opens_none_of_its_stored_jobs() {
    let (kiosk, meter) = (0, 1);
    for is_hub in [false, true] {
        let mut network = Network::new(is_hub, false);
        network.restart_server();
        network.log_in(meter, Credential::Id);
        network.submit(meter, 1, "june");
        network.upgrade(Some(APPS[kiosk]));
        network.restart_server();
        for credential in [Credential::None, Credential::Principal(0)] {
            network.log_in(kiosk, credential);
            let listed: Vec<JobInfo> = network.call(kiosk, wire::JOBS, Payload::null()).unwrap();
            assert_eq!((listed.len(), network.all_jobs().len()), (0, 1));
            network.submit(kiosk, 2, "june");
            let outcomes = network.take_outcomes();
            assert_matches!(outcomes[..], [(2, Err(_))], "{outcomes:?}");
        }
    }
}

#[test]
fn a_job_that_replaces_a_stored_failure_runs_once() {
    let app = 2;
    for is_hub in [false, true] {
        for scope in [None, Some(APPS[app])] {
            let mut network = Network::new(is_hub, false);
            network.restart_server();
            network.log_in(app, Credential::Id);
            network.submit(app, 1, "k");
            network.finish(1, true);
            network.upgrade(scope);
            network.restart_server();
            network.log_in(app, Credential::Id);
            network.take_outcomes();
            network.succeed(app, 2, "k");
            network.submit(app, 3, "k");
            assert_eq!(network.take_starts(), [1, 2]);
            assert_eq!(network.take_outcomes(), [(2, Ok(2)), (3, Ok(2))]);
        }
    }
}

#[test]
fn a_deletion_counts_the_jobs_of_other_users() {
    for (is_hub, evicts) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut network = upgraded(is_hub);
        network.evicts = evicts;
        network.start(PRINCIPALS);
        for app in [ANN, BOB, ROOT] {
            network.succeed(app, app as u64, "k");
        }
        assert_eq!(network.delete_key(BOB, "k"), [1, 0]);
        assert_eq!(network.delete_key(ROOT, "k"), [2, 1]);
    }
}

#[test]
fn whoever_is_stopped_by_an_evicted_key_can_free_it() {
    for is_hub in [false, true] {
        for who in ["stranger", "local", "unscoped"] {
            let mut network = Network::new(is_hub, false);
            let users = [Credential::None, Credential::Principal(1)];
            if who == "unscoped" {
                network.start(users);
                network.succeed(ANN, 1, "k");
            }
            network.upgrade(None);
            (network.evicts, network.is_local) = (true, who == "local");
            network.start(users);
            if who != "unscoped" {
                network.succeed(ANN, 1, "k");
            }
            network.submit(ANN, 2, "k");
            assert_eq!(network.take_starts(), [1], "{who}");
            if who == "stranger" {
                assert_eq!(network.delete_key(BOB, "k"), [0, 0]);
            }
            assert_eq!(network.delete_key(ANN, "k"), [1, 0], "{who}");
            network.submit(ANN, 3, "k");
            assert_eq!(network.take_starts(), [3], "{who}");
        }
    }
}

#[test]
fn the_local_user_frees_the_evicted_keys_of_a_batch_and_a_stranger_does_not() {
    for is_local in [false, true] {
        let mut network = upgraded(true);
        (network.evicts, network.is_local) = (true, is_local);
        network.start([Credential::None; 2]);
        network.submit_with(ANN, 1, "k", Some(in_batch("june")));
        network.finish(1, false);
        let freed = network.delete(ANN, |it| it.batch = Some("june".into()));
        assert_eq!(freed, [is_local.into(), 0]);
    }
}

#[test]
fn a_user_lists_only_its_own_batches() {
    let mut network = upgraded(true);
    network.start(PRINCIPALS);
    network.submit_with(ANN, 1, "k", Some(in_batch("anns")));
    network.submit_with(BOB, 2, "k", Some(in_batch("bobs")));
    let listed = [ANN, BOB, ROOT].map(|app| {
        let batches: Vec<BatchInfo> = network
            .call(app, wire::BATCHES, wire::batches(None))
            .unwrap();
        Vec::from_iter(batches.into_iter().map(|it| it.name)).join(" ")
    });
    assert_eq!(listed, ["anns", "bobs", "bobs anns"]);
}

#[test]
fn a_hub_withholds_the_internal_error_with_which_a_worker_hands_a_job_over() {
    let mut network = upgraded(true);
    network.start(PRINCIPALS);
    network.submit(ANN, 1, "k");
    let mut failure = Failure::new(SECRET);
    (failure.error_id, failure.is_unavailable) = (Some(ERROR_ID.into()), true);
    network.end(1, failure.failed());
    let query = Payload::new(&JobQuery::default()).unwrap();
    let page: JobPage = network.call(ANN, wire::FIND, query).unwrap();
    let withheld = format!("internal error {ERROR_ID}");
    assert_eq!(page.jobs[0].attempts[0].error, Some(withheld));
}
