use nacp_proto::AppId;

/// The id under which a node registers with one app that it dials (specification, 4.1.10).
///
/// The replicas of a service share their own id, but their hub admits an id only once.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "internal")]
pub struct Alias {
    /// The app that knows the node under this id.
    pub at: AppId,
    /// It counts as generated.
    pub id: AppId,
}

/// Returns the id under which a node is known to an app.
#[inline]
pub(crate) fn id_at<'a>(own: &'a AppId, alias: Option<&'a Alias>, app: &AppId) -> &'a AppId {
    match alias {
        Some(alias) if alias.at == *app => &alias.id,
        Some(_) | None => own,
    }
}
