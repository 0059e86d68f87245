use std::fmt;

use nacp_proto::{AppId, RequestKind};

/// Decides what an app may do here that has been let in. A function of both is one.
///
/// It is asked each time while the node is locked: it answers at once, and does not call the app. What it refuses is answered
/// `forbidden`.
pub trait Rights: Send + Sync {
    /// Whether an app may do this.
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool;
}

/// Abilities that every app may call.
const OPEN: [&str; 10] = [
    "NApp.declare",
    "NApp.health",
    "NApp.heartbeat",
    "NApp.introduce",
    "NApp.jobs",
    "NApp.locate",
    "NApp.part",
    "NApp.state",
    "NApp.steer",
    "NApp.supersede",
];

/// Something that an app wants to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wish<'a> {
    /// Call this ability.
    Call(&'a str),
    /// Have this job done, or join it.
    Run(&'a str),
    /// Subscribe to this pattern, and hear this event: it is asked for both.
    Hear(&'a str),
    /// See and steer the jobs of this name that others have asked for.
    Steer(&'a str),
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
    /// What a request asks for; `None` if every app may, since the protocol needs it, or what it asks for has rights of
    /// its own.
    pub fn of(kind: RequestKind, target: &'a str) -> Option<Self> {
        match kind {
            RequestKind::Ability if OPEN.contains(&target) => None,
            RequestKind::Ability => Some(Self::Call(target)),
            // It is asked for the job that is joined.
            RequestKind::Event if matches!(target, "NApp.join" | "NApp.resubmit") => None,
            RequestKind::Event => Some(Self::Run(target)),
        }
    }
}
