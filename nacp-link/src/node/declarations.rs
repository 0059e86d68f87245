//! What a node declares in a register, and the limit on what others declare (specification, 6.3.3).

use std::sync::Arc;

use nacp_proto::{AppId, Decl, Text};

use super::Node;
use crate::config::MAX_DECL_BYTES;
use crate::{Config, ConfigError};

/// Returns declarations without their schemas, and without their descriptions if a peer with the default limit would refuse those.
/// A query to `NApp.introduce` returns both.
pub(super) fn in_brief(decl: &Decl) -> Decl {
    let (mut brief, is_large) = (decl.clone(), decl.encoded_len() > MAX_DECL_BYTES);
    for entry in brief.events.iter_mut().chain(&mut brief.abilities) {
        (entry.argument, entry.result) = (None, None);
        if is_large {
            entry.description = Text::default();
        }
    }
    brief
}

/// Fails if peers would refuse these declarations, as far as this node can know their limit.
pub(super) fn check(brief: &Decl, config: &Config) -> Result<(), ConfigError> {
    let bytes = brief.encoded_len();
    let limit = config.max_decl_bytes.max(MAX_DECL_BYTES);
    if bytes > limit {
        return Err(ConfigError::LargeDeclarations { bytes, limit });
    }
    Ok(())
}

/// # Declarations
impl Node {
    /// Replaces the declarations that later registers and introductions carry. It logs an error if they exceed
    /// [`Config::max_decl_bytes`].
    pub fn set_decl(&mut self, decl: Decl) {
        let did_fit = check(&self.brief_decl, &self.config).is_ok();
        self.brief_decl = in_brief(&decl);
        Arc::make_mut(&mut self.config).decl = decl;
        if did_fit && let Err(error) = check(&self.brief_decl, &self.config) {
            tracing::error!(app = %self.config.app_id, "peers will refuse this app: {error}");
        }
    }

    /// Returns whether an app's declarations exceed the limit. It logs that, since the reason `limit-reached` names no limit.
    pub(super) fn declares_too_much(&mut self, app: &AppId, decl: &Decl) -> bool {
        let (bytes, limit) = (decl.encoded_len(), self.config.max_decl_bytes);
        if bytes > limit && self.out.may_warn() {
            tracing::warn!(target: "nacp::refused", %app, bytes, limit, "the declarations of an app exceed max_decl_bytes");
        }
        bytes > limit
    }
}
