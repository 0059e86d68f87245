//! Chooses workers for calls that name none (specification, 15.5).

mod group;
mod hash;
mod superseded;

use std::collections::BTreeSet;
use std::fmt::Debug;

use hashbrown::HashMap;
use nacp_link::{LinkChange, Settlement};
use nacp_proto::{AppId, RequestKind, Text};

use super::caller::{Caller, Note};
use super::submission::{Placement, Submission};
use crate::config::Config;
use crate::directory::Directory;
use crate::ids::{CallId, GroupId, IdSet, JobKey};
use crate::io::Io;
use group::{Context, Group, Task};
use superseded::Superseded;

/// The other parts of the endpoint that the dispatcher uses.
pub(crate) struct Parts<'a> {
    pub(crate) io: &'a mut Io,
    pub(crate) caller: &'a mut Caller,
    pub(crate) directory: &'a Directory,
}

impl Parts<'_> {
    const fn with<'a>(
        &'a mut self,
        superseded: &'a mut Superseded,
        config: &'a Config,
    ) -> Context<'a> {
        Context {
            io: self.io,
            caller: self.caller,
            directory: self.directory,
            superseded,
            config,
        }
    }
}

/// What the endpoint passes to its dispatcher. As a trait object, that is linked only into programs that dispatch.
pub(crate) trait DispatcherInputs: Debug + Send + Sync {
    fn submit(
        &mut self,
        parts: &mut Parts<'_>,
        submission: Submission,
        placement: Placement,
    ) -> CallId;

    /// Reacts to the changed members and to the caller's notes, and sends what can be sent.
    fn advance(&mut self, parts: &mut Parts<'_>, members: Option<BTreeSet<AppId>>);

    fn handle_link(&mut self, change: &LinkChange);

    fn handle_room(&mut self, app: &AppId);

    fn handle_group_due(&mut self, id: GroupId);

    fn handle_task_due(&mut self, parts: &mut Parts<'_>, call: CallId);

    fn handle_located(
        &mut self,
        parts: &mut Parts<'_>,
        id: GroupId,
        app: &AppId,
        settlement: &Settlement,
    );

    fn handle_vacancy(
        &mut self,
        parts: &mut Parts<'_>,
        id: GroupId,
        app: &AppId,
        settlement: &Settlement,
    );

    fn stop_superseded(&mut self, parts: &mut Parts<'_>, app: &AppId);

    fn handle_superseded(
        &mut self,
        io: &mut Io,
        app: &AppId,
        key: &JobKey,
        settlement: &Settlement,
    );
}

#[derive(Debug, Default)]
pub(crate) struct Dispatcher {
    config: Config,
    groups: HashMap<GroupId, Group>,
    by_name: HashMap<(RequestKind, Text, Option<AppId>), GroupId>,
    by_call: HashMap<CallId, GroupId>,
    due: IdSet<GroupId>,
    superseded: Superseded,
}

impl Dispatcher {
    pub(crate) fn new(config: Config) -> Self {
        Self {
            config,
            ..Self::default()
        }
    }

    fn update(
        &mut self,
        parts: &mut Parts<'_>,
        id: GroupId,
        update: impl FnOnce(&mut Group, &mut Context<'_>),
    ) {
        if let Some(group) = self.groups.get_mut(&id) {
            update(group, &mut parts.with(&mut self.superseded, &self.config));
            self.due.insert(id);
        }
    }

    fn read_notes(&mut self, parts: &mut Parts<'_>) {
        while let Some((call, note)) = parts.caller.poll_note() {
            if let Some(id) = self.by_call.get(&call) {
                self.update(parts, *id, |group, cx| group.handle_note(cx, call, note));
            }
            if matches!(note, Note::Finished { .. }) {
                self.by_call.remove(&call);
            }
        }
    }

    fn wake(&mut self, app: &AppId, change: Option<&LinkChange>) {
        for (id, group) in self.groups.iter_mut() {
            if group.handle_link(app, change) {
                self.due.insert(*id);
            }
        }
    }
}

impl DispatcherInputs for Dispatcher {
    fn submit(
        &mut self,
        parts: &mut Parts<'_>,
        mut submission: Submission,
        placement: Placement,
    ) -> CallId {
        let avoided = std::mem::take(&mut submission.avoided);
        let cx = &mut parts.with(&mut self.superseded, &self.config);
        let request = &submission.request;
        let (kind, name, key) = (request.kind, request.target.clone(), request.key.clone());
        let id = *self
            .by_name
            .entry((kind, name.clone(), submission.among.clone()))
            .or_insert_with(|| GroupId(cx.io.next_id()));
        let group = self
            .groups
            .entry(id)
            .or_insert_with(|| Group::new(cx, id, kind, name, submission.among.clone()));
        let login = submission.login_or_current(&cx.io.node);
        let task = Task::new(key, login, placement, submission.is_idempotent);
        let call = cx
            .caller
            .create(cx.io, submission, group.waiting() as u64 + 1);
        group.submit(cx, call, task);
        self.by_call.insert(call, id);
        for app in &avoided {
            group.avoid(call, app);
        }
        self.due.insert(id);
        call
    }

    fn advance(&mut self, parts: &mut Parts<'_>, members: Option<BTreeSet<AppId>>) {
        self.read_notes(parts);
        if let Some(apps) = members {
            for id in IdSet::from_iter(self.groups.keys().copied()) {
                self.update(parts, id, |group, cx| {
                    apps.iter().for_each(|app| group.handle_member(cx, app))
                });
            }
            apps.iter().for_each(|app| self.stop_superseded(parts, app));
        }
        while let Some(id) = self.due.pop_first() {
            let Some(group) = self.groups.get_mut(&id) else {
                continue;
            };
            group.advance(&mut parts.with(&mut self.superseded, &self.config));
            if group.is_empty() {
                self.by_name
                    .remove(&(group.kind, group.name.clone(), group.among.clone()));
                self.groups.remove(&id);
            }
            self.read_notes(parts);
        }
    }

    fn handle_link(&mut self, change: &LinkChange) {
        self.wake(&change.app, Some(change));
    }

    fn handle_room(&mut self, app: &AppId) {
        self.wake(app, None);
    }

    fn handle_group_due(&mut self, id: GroupId) {
        self.due.insert(id);
    }

    fn handle_task_due(&mut self, parts: &mut Parts<'_>, call: CallId) {
        if let Some(id) = self.by_call.get(&call) {
            self.update(parts, *id, |group, cx| group.handle_task_due(cx, call));
        }
    }

    fn handle_located(
        &mut self,
        parts: &mut Parts<'_>,
        id: GroupId,
        app: &AppId,
        settlement: &Settlement,
    ) {
        self.update(parts, id, |group, cx| {
            group.handle_located(cx, app, settlement)
        });
    }

    fn handle_vacancy(
        &mut self,
        parts: &mut Parts<'_>,
        id: GroupId,
        app: &AppId,
        settlement: &Settlement,
    ) {
        self.update(parts, id, |group, cx| {
            group.handle_vacancy(cx, app, settlement)
        });
    }

    fn stop_superseded(&mut self, parts: &mut Parts<'_>, app: &AppId) {
        if parts.directory.get(app).is_some() {
            self.superseded.handle_reachable(parts.io, app);
        }
    }

    fn handle_superseded(
        &mut self,
        io: &mut Io,
        app: &AppId,
        key: &JobKey,
        settlement: &Settlement,
    ) {
        self.superseded.handle_settled(io, app, key, settlement);
    }
}
