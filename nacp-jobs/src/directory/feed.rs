//! A gateway's side of `NApp.members`.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Answer, Members, RunningId, Seen, User, Wish};
use nacp_proto::{AppId, Decl};

use crate::io::{Alarm, Io, Timer};
use crate::wire::{MEMBERS, Page, PageEntry, encode};

/// Entries in a page. A declaration has at most 64 KiB.
const PAGE: usize = 512;

/// How long changes are collected before waiting readers get them.
const BATCH_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Feed {
    log: Members,
    /// Readers that are up to date, each with its arrival order.
    waiting: HashMap<RunningId, (u64, AppId, Seen)>,
    alarm: Alarm,
}

impl Feed {
    /// Numbers changes from the wall clock, so that they exceed those from before a restart.
    pub(crate) fn new(unix: Duration) -> Self {
        Self {
            log: Members::starting_at(u64::try_from(unix.as_micros()).unwrap_or(1).max(1)),
            waiting: HashMap::new(),
            alarm: Alarm::default(),
        }
    }

    pub(crate) fn handle_change(&mut self, io: &mut Io, app: &AppId) {
        self.log.changed(app, is_listed(io, app));
        if !self.waiting.is_empty() && !self.alarm.is_set() {
            io.set(&mut self.alarm, Timer::Feed, Some(io.after(BATCH_DELAY)));
        }
    }

    pub(crate) fn handle_request(
        &mut self,
        io: &mut Io,
        request: RunningId,
        from: AppId,
        read: Seen,
    ) {
        // Permissions may have changed while the request waited.
        if !io.node.users().may(&from, Wish::Call(MEMBERS)) {
            return io.respond(&request, crate::failure::forbidden());
        }
        if self.log.is_seen(read) {
            self.waiting.insert(request, (io.next_id(), from, read));
            return;
        }
        let page = self.log.since(read, PAGE);
        let entry = |(app, is_online): (AppId, bool)| PageEntry {
            decl: io
                .node
                .apps()
                .member(&app)
                .filter(|_| is_online)
                .cloned()
                .map(|decl| permitted(io, &app, decl)),
            app,
        };
        let page = Page {
            members: page.lines.into_iter().map(entry).collect(),
            is_reset: page.is_anew,
            has_more: page.has_more,
            read: page.seen,
        };
        io.respond(&request, Answer::ok(encode(&page)));
    }

    /// Lists every member again, under the current permissions.
    pub(crate) fn revise_rights(&mut self, io: &mut Io) {
        for (app, is_online) in self.log.since(Seen::default(), usize::MAX).lines {
            self.log.changed(&app, is_online && is_listed(io, &app));
        }
        for app in io
            .node
            .apps()
            .online()
            .map(|(app, _)| app)
            .filter(|app| is_listed(io, app))
        {
            self.log.changed(app, true);
        }
        self.handle_due(io);
    }

    pub(crate) fn handle_cancelled(&mut self, request: &RunningId) {
        self.waiting.remove(request);
    }

    pub(crate) fn handle_due(&mut self, io: &mut Io) {
        io.set(&mut self.alarm, Timer::Feed, None);
        let mut waiting = BTreeMap::new();
        for (request, (order, from, read)) in self.waiting.drain() {
            waiting.insert(order, (request, from, read));
        }
        for (request, from, read) in waiting.into_values() {
            self.handle_request(io, request, from, read);
        }
    }
}

/// A random id keeps a principal's messages from another user only while it is unknown (specification, 20.2.9).
fn is_listed(io: &Io, app: &AppId) -> bool {
    io.node.apps().member(app).is_some_and(|decl| {
        let mut entries = decl.events.iter().chain(&decl.abilities);
        !io.node
            .users()
            .member_user(app)
            .is_some_and(User::has_principal)
            || entries.any(|entry| io.node.users().may_offer(app, &entry.name))
    })
}

fn permitted(io: &mut Io, app: &AppId, mut decl: Decl) -> Decl {
    for entries in [&mut decl.events, &mut decl.abilities] {
        entries.retain(|entry| io.may_offer(app, &entry.name));
    }
    decl
}
