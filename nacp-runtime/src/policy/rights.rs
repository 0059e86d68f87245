//! Contains the panics of an app's permissions.

use std::panic::{AssertUnwindSafe, catch_unwind};

use nacp_link::{JobAccess, Rights, Wish};
use nacp_proto::{AppId, Text};

/// Wraps permissions so that a panic denies the action. They run under the driver's lock, which a panic must not unwind through.
pub fn deny_on_panic(rights: impl Rights) -> impl Rights {
    DenyOnPanic(rights)
}

struct DenyOnPanic<R>(R);

impl<R: Rights> Rights for DenyOnPanic<R> {
    fn allow(&self, app: &AppId, wish: Wish<'_>) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.0.allow(app, wish))).unwrap_or(false)
    }

    fn allow_offer(&self, app: &AppId, name: &str) -> Option<bool> {
        catch_unwind(AssertUnwindSafe(|| self.0.allow_offer(app, name))).unwrap_or(Some(false))
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        // Without its scope, a key could name another app's job.
        let ruling = || {
            self.0.key_scope(app, access.name);
            self.0.allow_job(app, access)
        };
        catch_unwind(AssertUnwindSafe(ruling)).unwrap_or(Some(false))
    }

    fn key_scope(&self, app: &AppId, job: &str) -> Option<Text> {
        catch_unwind(AssertUnwindSafe(|| self.0.key_scope(app, job)))
            .unwrap_or_else(|_| Some(app.as_str().into()))
    }

    fn principal(&self, app: &AppId) -> Option<AppId> {
        catch_unwind(AssertUnwindSafe(|| self.0.principal(app))).unwrap_or(None)
    }

    fn max_priority(&self, app: &AppId, job: &str) -> Option<i32> {
        catch_unwind(AssertUnwindSafe(|| self.0.max_priority(app, job))).unwrap_or(Some(0))
    }
}
