//! An app in the test's own process that fills spools.

use std::path::Path;

use nacp::service::DetachedCall;
use nacp::{AppId, HandlerError, Payload};
use nacp_spool::{Builder, Spool};
use serde_json::json;

use super::native::NativePeer;

/// An app that reaches no other, so that its records wait.
pub(crate) struct Spooler(NativePeer);

impl Spooler {
    pub(crate) fn new() -> Self {
        Self(NativePeer::start("agent", |builder| builder))
    }

    /// Leaves a spool with one dead letter and three records.
    pub(crate) fn example(path: impl AsRef<Path>) {
        Self::bury(&path, "out of range", [reading(Some("control"), 900)]);
        let spooler = Self::new();
        let spool = spooler.open(path, |builder| builder);
        spooler.send(&spool, [20, 21, 22].map(|it| reading(Some("control"), it)));
        spooler.close(&spool);
    }

    /// Sends calls that the app `control` fails with `error`, and closes the spool. Returns the ids of the dead letters.
    pub(crate) fn bury(
        path: impl AsRef<Path>,
        error: &'static str,
        calls: impl IntoIterator<Item = DetachedCall>,
    ) -> Vec<String> {
        let fail = move |_, _| async move { Err::<Payload, _>(HandlerError::permanent(error)) };
        let control = NativePeer::start("control", |builder| builder.ability_raw("report", fail));
        let (this, target) = (Self::new(), control.target());
        let NativePeer { runtime, node } = &this.0;
        runtime.block_on(async { node.connect(&*target).await.unwrap() });
        let spool = this.open(path, Builder::strict_order);
        let ids = this.send(&spool, calls);
        runtime.block_on(spool.wait_empty()).unwrap();
        this.close(&spool);
        ids
    }

    pub(crate) fn open(
        &self,
        path: impl AsRef<Path>,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> Spool {
        let builder = configure(Spool::builder(&self.0.node, path));
        self.0.runtime.block_on(builder.open()).unwrap()
    }

    /// Returns the ids of the calls.
    pub(crate) fn send(
        &self,
        spool: &Spool,
        calls: impl IntoIterator<Item = DetachedCall>,
    ) -> Vec<String> {
        let send = |call: DetachedCall| self.0.runtime.block_on(spool.send(call)).unwrap();
        calls.into_iter().map(|it| send(it).to_string()).collect()
    }

    pub(crate) fn close(&self, spool: &Spool) {
        self.0.runtime.block_on(spool.close()).unwrap();
    }
}

/// Returns a call of `report`, to an app or load-balanced.
pub(crate) fn reading(to: Option<&str>, celsius: u32) -> DetachedCall {
    let argument = Payload::new(&json!({ "celsius": celsius })).unwrap();
    DetachedCall::new(to.map(|app| AppId::new(app).unwrap()), "report", argument)
}
