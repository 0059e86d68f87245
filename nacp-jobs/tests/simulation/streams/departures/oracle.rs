//! What must become of the requests and the clients.

use std::fmt::Debug;

use super::pace::LONGEST_WAIT;
use super::plan::{CLIENTS, Deploy, Kind};
use super::process::Process;
use super::world::{Record, Scene};
use crate::streams::oracle::{check_charges, leak};

/// The time in which an idle client with a watch finds a successor: the watch's longest backoff, the longest wait, and the travel.
const MOVE: u64 = 5000 + LONGEST_WAIT + 1000;

pub(super) fn check_end(scene: &mut Scene, index: usize, is_ok: bool, end: &dyn Debug) {
    let record = &mut scene.records[index];
    record.has_ended = true;
    let Record { plan, runs, .. } = &*record;
    let has_moved = plan.is_from_server() && scene.clients[plan.client].host != Some(plan.caller);
    assert!(
        if runs.is_empty() {
            !is_ok && has_moved
        } else {
            is_ok
        },
        "4.10 a request fails: {end:?} {record:?}"
    );
    scene.note(
        "exempt: server's request to a client that has moved",
        !is_ok,
    );
}

/// Checks the clients when the server on the host `old` is about to terminate.
pub(super) fn check_moved(scene: &mut Scene, old: usize, deploy: Deploy) {
    let Some(switch) = deploy.switch else {
        return;
    };
    for index in 0..CLIENTS {
        let client = &scene.clients[index];
        let is_watch = |it: &Record| (it.plan.caller, it.plan.kind) == (index, Kind::Watch);
        let is_due = scene.records.iter().any(is_watch)
            && scene.env.at >= switch.max(client.busy_until) + MOVE;
        let (leaves, has_moved) = (client.leaves, client.host != Some(old));
        assert!(
            has_moved || !(is_due && leaves),
            "4.10 an idle client waits for the exit: {index} {client:?}"
        );
        scene.note("client that must have moved", is_due && leaves);
        scene.note("client without the option", is_due && !leaves);
    }
}

pub(super) fn check_requests(scene: &Scene) {
    for record in scene.records.iter().filter(|it| !it.plan.kind.is_lasting()) {
        assert!(
            record.has_ended == record.is_sent,
            "a request never ends: {record:?}"
        );
    }
}

/// Checks that the last server has each watch and each subscription of the clients once.
pub(super) fn check_lasting(scene: &Scene, server: &Process) {
    let planned = |kind| {
        let is_meant = move |it: &Record| it.plan.kind == kind && !it.plan.is_from_server();
        (0..scene.records.len()).filter(move |it| is_meant(&scene.records[*it]))
    };
    let mut watches = Vec::from_iter(server.requests.runs.values().copied());
    watches.sort_unstable();
    assert!(
        planned(Kind::Watch).eq(watches.iter().copied()),
        "17.9 a watch is not reopened once: {watches:?}"
    );
    let subscriptions = server.host.endpoint.node().info().subscriptions;
    assert!(
        subscriptions == planned(Kind::Subscription).count(),
        "18.4 a subscription is not renewed once: {subscriptions}"
    );
}

pub(super) fn check_empty(scene: &Scene, process: &mut Process) {
    let runs = &process.requests.runs;
    assert!(
        runs.is_empty(),
        "8.5 a handler outlives its caller: {runs:?}"
    );
    if let Some(leak) = leak(&process.host) {
        panic!("{leak}");
    }
    check_charges(&scene.env, &mut process.host);
}
