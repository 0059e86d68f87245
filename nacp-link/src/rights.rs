use std::fmt;

use nacp_proto::{AppId, RequestKind, Text};

use crate::UserId;
use crate::exposure::is_of_request;
use crate::request::OPEN_STREAMS;

/// Authorization: the permissions of admitted apps. Implemented for closures.
///
/// It is called for each action while the node is locked, so it must return quickly and must not call the app. A denied
/// action gets the response `forbidden`.
///
/// An app that isolates its users passes the [`UserId`] in place of each app id, also as a job's owner.
#[doc(alias("authorization", "permissions"))]
pub trait Rights: Send + Sync {
    /// Returns whether the app may perform the action.
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool;

    /// Returns whether an app that declares an ability or a job may be given load-balanced requests for it, and with them
    /// their arguments. A gateway leaves a denied name out of its member list.
    ///
    /// The default, `None`, leaves offering unrestricted, which is logged once as a warning.
    fn allow_offer(&self, _app: &AppId, _name: &str) -> Option<bool> {
        None
    }

    /// Returns whether an app may start, watch or control one particular job. Starting also requires [`Wish::Run`].
    ///
    /// With the default, `None`, [`Wish::Run`] allows all three to an app that knows the key, and [`Wish::Steer`] allows
    /// listing and controlling every job of the name.
    fn allow_job(&self, _app: &AppId, _access: JobAccess<'_>) -> Option<bool> {
        None
    }

    /// Returns the namespace of the idempotency keys that an app uses for a job, such as its id or its tenant. The same
    /// key in two scopes names two jobs. The default, `None`, is the scope that all apps share.
    ///
    /// The scope is stored with the job, so an app whose scope changes no longer finds its earlier jobs.
    fn key_scope(&self, _app: &AppId, _job: &str) -> Option<Text> {
        None
    }

    /// Returns the entry of a permission table that applies to an app: its id, or a prefix such as `ci/*`. Apps with the same
    /// principal share one part of the retained outcomes. The default is `None`.
    fn principal(&self, _app: &AppId) -> Option<AppId> {
        None
    }

    /// Returns the highest priority that an app may give a job of this name at a hub. Below 0, it is also the priority of the
    /// app's jobs that have none. The default, `None`, allows any.
    fn max_priority(&self, _app: &AppId, _job: &str) -> Option<i32> {
        None
    }
}

/// What an app does to a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobAction {
    /// Start it. The app then receives its progress and outcome, and writes and reads its streams.
    Start,
    /// List it, join it, or read its outcome.
    Watch,
    /// Pause, resume or abort it, or send it input as signals.
    Control,
}

/// The question put to [`Rights::allow_job`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobAccess<'a> {
    /// The action.
    pub action: JobAction,
    /// The name of the job.
    pub name: &'a str,
    /// Its idempotency key.
    pub key: Option<&'a str>,
    /// The app that started the job under this key. `None` if there is no such job, or it finished under 0.2.0.
    pub owner: Option<&'a AppId>,
}

impl<'a> JobAccess<'a> {
    /// Describes an action on a job.
    pub const fn new(
        action: JobAction,
        name: &'a str,
        key: Option<&'a str>,
        owner: Option<&'a AppId>,
    ) -> Self {
        Self {
            action,
            name,
            key,
            owner,
        }
    }

    /// Returns whether `app` watches or controls a job whose owner is in its group. `group` names the apps that share their jobs.
    pub fn is_shared_with(&self, app: &AppId, group: impl Fn(&AppId) -> Option<AppId>) -> bool {
        let owner = self.owner.filter(|_| self.action != JobAction::Start);
        owner
            .and_then(&group)
            .is_some_and(|it| group(app) == Some(it))
    }
}

/// Abilities that every app may call.
const OPEN: [&str; 24] = [
    "NApp.add",
    "NApp.batches",
    "NApp.declare",
    "NApp.enqueue",
    "NApp.find",
    "NApp.health",
    "NApp.heartbeat",
    "NApp.history",
    "NApp.introduce",
    "NApp.jobs",
    "NApp.lease",
    "NApp.locate",
    "NApp.log",
    "NApp.part",
    "NApp.pause",
    "NApp.queues",
    "NApp.report",
    "NApp.results",
    "NApp.retry",
    "NApp.schedule",
    "NApp.select",
    "NApp.state",
    "NApp.steer",
    "NApp.supersede",
];

/// An action that needs authorization.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias("action"))]
pub enum Wish<'a> {
    /// Call this ability.
    Call(&'a str),
    /// Start or join this job.
    Run(&'a str),
    /// Subscribe to this pattern, or receive this event. Both are checked.
    #[doc(alias = "subscribe")]
    Hear(&'a str),
    /// Inspect and control other callers' jobs of this name.
    #[doc(alias = "control")]
    Steer(&'a str),
    /// Use a built-in that reaches beyond the user's own requests: `NApp.links`, `NApp.members` or `NApp.attempt`. An app that isolates
    /// its users asks this in place of `Call` and `Run`.
    BuiltIn(&'a str),
}

impl<F: Fn(&AppId, Wish<'_>) -> bool + Send + Sync> Rights for F {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        self(app, wish)
    }
}

impl fmt::Debug for dyn Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rights").finish_non_exhaustive()
    }
}

impl<'a> Wish<'a> {
    /// Returns the action of a request; `None` if the protocol allows it to every app, or its handler checks
    /// permissions itself.
    pub fn of(kind: RequestKind, target: &'a str) -> Option<Self> {
        match kind {
            RequestKind::Ability if OPEN.contains(&target) => None,
            RequestKind::Ability => Some(Self::Call(target)),
            // It is asked for the job that is joined.
            RequestKind::Event
                if matches!(
                    target,
                    "NApp.join" | "NApp.resubmit" | "NApp.submit" | OPEN_STREAMS
                ) =>
            {
                None
            }
            RequestKind::Event => Some(Self::Run(target)),
        }
    }
}

/// Decides for a node that isolates its users (specification, 20.2.2).
pub(crate) fn allows_user(rights: Option<&dyn Rights>, user: &UserId, wish: Wish<'_>) -> bool {
    let grants = |wish| rights.is_some_and(|rights| rights.allow(user.as_app_id(), wish));
    match wish {
        Wish::Call(name) | Wish::Run(name) if name.starts_with("NApp.") => {
            grants(Wish::BuiltIn(name))
        }
        Wish::Call(_) | Wish::Run(_) => rights.is_none() || grants(wish),
        // These carry the progress, signals and result of any user's request.
        Wish::Hear(name) if is_of_request(name) => grants(wish) && grants(Wish::Steer("*")),
        Wish::Hear(_) | Wish::Steer(_) | Wish::BuiltIn(_) => grants(wish),
    }
}
