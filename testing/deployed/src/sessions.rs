use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use nacp::auth::{Admission, Applicant, Decision};

/// The session store. An app id begins with its user, as in `ann/1`, and each user is logged in until it is revoked.
#[derive(Clone, Default)]
pub struct Sessions {
    revoked: Arc<Mutex<BTreeSet<String>>>,
}

fn user_of(app: &str) -> &str {
    app.split_once('/').map_or(app, |(user, _)| user)
}

impl Sessions {
    /// Returns the credential of an app's user.
    pub fn token(app: &str) -> String {
        format!("token of {}", user_of(app))
    }

    pub fn revoke(&self, user: &str) {
        self.revoked.lock().unwrap().insert(user.to_owned());
    }

    pub fn restore(&self, user: &str) {
        self.revoked.lock().unwrap().remove(user);
    }

    /// The gateway's policy, which only verifies the app id.
    pub fn verify(applicant: &Applicant) -> Decision {
        let token = applicant.auth.as_ref().and_then(|it| it.decode().ok());
        match token == Some(Self::token(applicant.app.as_str())) {
            true => Decision::Admit,
            false => Decision::Refuse,
        }
    }

    /// The server's policy.
    pub fn admit(&self, applicant: &Applicant) -> Admission {
        let user = user_of(applicant.app.as_str());
        let is_verified = applicant.gateway.is_some() || Self::verify(applicant) == Decision::Admit;
        match is_verified && !self.revoked.lock().unwrap().contains(user) {
            true => Admission::admit().principal(user),
            false => Admission::refuse(),
        }
    }
}
