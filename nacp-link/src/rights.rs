use std::fmt;

use nacp_proto::{AppId, RequestKind};

use crate::exposure::is_of_request;
use crate::request::OPEN_STREAMS;
use crate::{Role, User};

/// Begins the name of every built-in ability and job.
pub(crate) const BUILT_IN: &str = "NApp.";

/// Authorization: the permissions of admitted apps. Implemented for closures.
///
/// It is called for each action while the node is locked, so it must return quickly and must not call the app. A denied
/// action gets the response `forbidden`.
///
/// `app` is the caller's [`UserId`](crate::UserId): `user:ann` for the principal `ann`, and otherwise its app id. A stranger or a local
/// app can claim any id that does not begin with `user:`.
#[doc(alias("authorization", "permissions"))]
pub trait Rights: Send + Sync {
    /// Returns whether the app may perform the action.
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool;

    /// Returns whether an app that declares an ability or a job may be given load-balanced requests for it, and with them
    /// their arguments. A gateway leaves a denied name out of its member list.
    ///
    /// The default, `None`, allows it to local and dialled apps, and for what a gateway lists.
    fn allow_offer(&self, _app: &AppId, _name: &str) -> Option<bool> {
        None
    }

    /// Returns whether an app under a prefix such as `api/*` is a replica of the service `api`, which keeps its jobs at this hub. It
    /// then queues jobs for any of that service's users, reads them and runs them.
    ///
    /// The default, `None`, allows it to local apps.
    fn allow_replica(&self, _app: &AppId, _prefix: &str) -> Option<bool> {
        None
    }

    /// Returns whether an app may start, watch or control one particular job. Starting also requires [`Wish::Run`].
    ///
    /// With the default, `None`, [`Wish::Run`] allows all three for the user's own jobs, and [`Wish::Steer`] allows
    /// listing and controlling every job of the name.
    fn allow_job(&self, _app: &AppId, _access: JobAccess<'_>) -> Option<bool> {
        None
    }

    /// Returns the owner with which a verified user shares its jobs and idempotency keys, such as its prefix or its tenant. The
    /// default, `None`, is the user itself.
    ///
    /// The owner is stored with the job, so a user whose owner changes no longer finds its earlier jobs. It must not be the id of
    /// an unrelated app, which would share them too.
    #[doc(alias("tenant", "key_scope"))]
    fn owner(&self, _app: &AppId) -> Option<AppId> {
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
    /// The job's [owner](Rights::owner), or the app that started it if that was not verified. `None` if there is no such job, or
    /// its store does not name one.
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
}

/// Abilities that every app may call.
const OPEN: [&str; 25] = [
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
    "NApp.relayed",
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
    /// Use a built-in that reaches beyond the user's own requests: `NApp.links` or `NApp.attempt`.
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
    #[inline]
    pub fn of(kind: RequestKind, target: &'a str) -> Option<Self> {
        match kind {
            RequestKind::Ability if target.starts_with(BUILT_IN) && OPEN.contains(&target) => None,
            RequestKind::Ability => Some(Self::Call(target)),
            // It is asked for the job that is joined.
            RequestKind::Event
                if matches!(
                    target,
                    "NApp.join" | "NApp.relay" | "NApp.resubmit" | "NApp.submit" | OPEN_STREAMS
                ) =>
            {
                None
            }
            RequestKind::Event => Some(Self::Run(target)),
        }
    }
}

/// Returns whether a user may perform an action (specification, 20.2.2).
#[inline]
pub(crate) fn allows(
    rights: Option<&dyn Rights>,
    has_policy: bool,
    user: &User,
    is_dialled: bool,
    wish: Wish<'_>,
) -> bool {
    let is_local = user.role == Role::Local;
    if is_local && rights.is_none() {
        return true;
    }
    let ruling = |wish| rights.map(|rights| rights.allow(user.subject(), wish));
    let is_granted = |wish| ruling(wish) == Some(true);
    match wish {
        Wish::Run("NApp.attempt") if is_dialled || (is_local && is_granted(wish)) => true,
        Wish::Call(name) | Wish::Run(name)
            if name.starts_with(BUILT_IN) && name != "NApp.members" =>
        {
            is_granted(Wish::BuiltIn(name))
        }
        Wish::Call(_) | Wish::Run(_) => ruling(wish).unwrap_or(true),
        // These carry the progress, signals and result of any user's request.
        Wish::Hear(name) if is_of_request(name) => is_granted(wish) && is_granted(Wish::Steer("*")),
        Wish::Hear(_) => ruling(wish).unwrap_or(is_dialled || !has_policy),
        Wish::Steer(_) | Wish::BuiltIn(_) => is_granted(wish),
    }
}
