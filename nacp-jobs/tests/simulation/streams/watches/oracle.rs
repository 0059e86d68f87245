//! What must hold once the faults have stopped.

use super::client::Handle;
use super::plan::{CANCELLABLE, End, Kind};
use super::process::Process;
use super::server::Handler;
use super::world::Scene;
use crate::streams::oracle::{check_charges, leak};

pub(super) fn check_calm(scene: &mut Scene, process: &mut Process) {
    for handle in process.handles.values() {
        check_handle(scene, handle);
    }
    for handler in process.server.handlers.values() {
        check_handler(scene, handler);
    }
}

pub(super) fn check_downloaded(scene: &mut Scene, process: &mut Process) {
    for handle in process.handles.values() {
        let attempt = &scene.attempts[handle.attempt];
        assert!(
            handle.reader.is_none(),
            "17.10 a download never ends: {handle:?} {attempt:?}"
        );
    }
    check_calm(scene, process);
}

fn check_handle(scene: &mut Scene, handle: &Handle) {
    let attempt = &scene.attempts[handle.attempt];
    let newest = attempt.server.map(|server| scene.values[server]);
    let has_news = attempt.left.is_none() && (attempt.has_begun || attempt.is_finished);
    assert!(
        !(handle.awaits_start && has_news),
        "17.2.6 a start is never reported: {attempt:?}"
    );
    match attempt.plan.kind {
        Kind::Watch(end) => {
            assert!(
                handle.is_connected() && attempt.read == newest,
                "17.9 a watch is stale: {handle:?} {attempt:?}"
            );
            assert!(
                end == End::Never,
                "17.9.5 a watch outlives its end: {attempt:?}"
            );
        }
        Kind::Download(Some(_)) if attempt.is_wanted() => {
            assert!(
                newest.is_some() && attempt.read == newest,
                "17.9.1 a slow reader misses the newest value: {attempt:?}"
            );
            scene.note("slow download", true);
        }
        Kind::Download(None) if attempt.is_wanted() => {
            scene.note("download without credit", attempt.written < newest)
        }
        _ => {}
    }
}

fn check_handler(scene: &mut Scene, handler: &Handler) {
    let attempt = &scene.attempts[handler.attempt];
    let (kind, is_wanted) = (attempt.plan.kind, attempt.is_wanted());
    assert!(
        is_wanted || !kind.ends_with_caller(),
        "8.5 a handler outlives its caller: {} {attempt:?}",
        handler.attempt
    );
    if kind.name() == CANCELLABLE {
        scene.note("dropped job with a key", !is_wanted);
        scene.note(
            "job that survives a disconnect",
            handler.was_offline && !kind.has_key(),
        );
    }
}

/// Checks that nothing remains after every handle is dropped and every job has returned.
pub(super) fn check_empty(scene: &mut Scene, process: &mut Process) {
    // A timer is found by the id of its call or run.
    if let Some(leak) = leak(&process.host) {
        panic!("{leak}");
    }
    check_charges(&scene.env, &mut process.host);
}
