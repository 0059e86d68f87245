//! Contains the panics of an app's permissions.

use std::panic::{AssertUnwindSafe, catch_unwind};

use nacp_link::{JobAccess, Rights, Wish};
use nacp_proto::AppId;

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

    fn allow_replica(&self, app: &AppId, prefix: &str) -> Option<bool> {
        catch_unwind(AssertUnwindSafe(|| self.0.allow_replica(app, prefix))).unwrap_or(Some(false))
    }

    fn allow_job(&self, app: &AppId, access: JobAccess<'_>) -> Option<bool> {
        // Under another owner, a key would run again.
        let ruling = || {
            self.0.owner(app);
            self.0.allow_job(app, access)
        };
        catch_unwind(AssertUnwindSafe(ruling)).unwrap_or(Some(false))
    }

    fn owner(&self, app: &AppId) -> Option<AppId> {
        catch_unwind(AssertUnwindSafe(|| self.0.owner(app))).unwrap_or(None)
    }

    fn max_priority(&self, app: &AppId, job: &str) -> Option<i32> {
        catch_unwind(AssertUnwindSafe(|| self.0.max_priority(app, job))).unwrap_or(Some(0))
    }
}
