//! Whom `serve`, `emit --listen` and `top --listen` admit.

use clap::Args;
use nacp::auth::{Certificates, Wish};
use nacp::{AppId, Builder, StartError};

use crate::error::failure::Failure;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct AudienceArgs {
    /// Admit any client without authentication, also from other machines
    #[arg(long, hide_short_help = true)]
    pub(crate) everybody: bool,
}

impl AudienceArgs {
    /// Without the flag and without a CA there is no policy, so the library serves only this machine.
    pub(crate) fn apply_to(self, builder: Builder, has_ca: bool) -> Builder {
        match (self.everybody, has_ca) {
            (true, _) => builder.admit_everybody(),
            (false, true) => builder.policy(Certificates).rights(is_allowed),
            (false, false) => builder,
        }
    }
}

/// These commands exist to be heard. Other users' jobs and the events of their requests stay closed.
const fn is_allowed(_: &AppId, wish: Wish<'_>) -> bool {
    matches!(wish, Wish::Call(_) | Wish::Run(_) | Wish::Hear(_))
}

/// Returns the library's refusal to listen beyond loopback in the terms of the command line, or `None` for another error.
pub(crate) fn refusal(error: &StartError) -> Option<Failure> {
    let StartError::Open { address } = error else {
        return None;
    };
    let message = format!("refusing to listen on `{address}` without authentication");
    let hint = "require certificates with tls:// and --keys, or admit any client with --everybody";
    Some(Failure::usage(message).hint(hint))
}
