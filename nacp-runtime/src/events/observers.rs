//! Who observes this app: remote subscribers, link watches, and the listeners to its reports.

pub(crate) mod links;
pub(crate) mod notices;
pub(crate) mod remotes;

/// Independent tables, each of which keeps its own fields private.
pub(crate) struct Observers {
    pub(crate) remotes: remotes::Remotes,
    pub(crate) watches: links::Watches,
    pub(crate) notices: notices::Notices,
}
