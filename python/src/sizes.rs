//! Adds both sizes to the error of a message that is too large. The library's own error has neither.

use nacp::monitor::LinkInfo;
use nacp::{AppId, NApp, Undelivered};

use crate::failure::Failure;

/// Where a request goes.
#[derive(Clone)]
pub(crate) enum Receiver {
    App(AppId),
    /// Any app that offers this name.
    Any(String),
}

impl Receiver {
    pub(crate) fn new(to: Option<&AppId>, name: &str) -> Self {
        to.cloned()
            .map_or_else(|| Self::Any(name.to_owned()), Self::App)
    }

    /// Of several apps it returns the one with the lowest limit, which the message has certainly exceeded.
    fn link(&self, app: &NApp) -> Option<LinkInfo> {
        match self {
            Self::App(to) => app.link(to),
            Self::Any(name) => {
                let links = app.links().into_iter().filter(|link| offers(link, name));
                links.min_by_key(|link| link.max_message_bytes)
            }
        }
    }
}

fn offers(link: &LinkInfo, name: &str) -> bool {
    let mut entries = link.decl.events.iter().chain(&link.decl.abilities);
    entries.any(|it| it.name.as_str() == name)
}

/// The value that a message carries.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) to: Receiver,
    /// The word for it in an error.
    pub(crate) what: &'static str,
    pub(crate) bytes: usize,
}

impl Sent {
    /// Returns any failure but `too-large` unchanged.
    pub(crate) fn explain(&self, app: &NApp, failure: impl Into<Failure>) -> Failure {
        let (failure, Self { to, what, bytes }) = (failure.into(), self);
        if !failure.is_undelivered(Undelivered::TooLarge) {
            return failure;
        }
        let limit = to.link(app).map(|link| {
            let (app, limit) = (link.app, link.max_message_bytes);
            format!(", but `{app}` or its gateway accepts {limit}")
        });
        let limit = limit.unwrap_or_default();
        failure.with_note(format!(
            "the {what} has {bytes} bytes plus its envelope{limit}"
        ))
    }
}
