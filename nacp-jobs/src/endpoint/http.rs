//! What an HTTP request means for this app's handlers and jobs (specification, 21.2 and 21.3).

use std::time::Instant;

use nacp_link::{Answer, Reason};
use nacp_proto::{AppId, Text};

use super::Endpoint;
use crate::failure::Failure;
use crate::http::{Action, Errand, Plan, Problem, Reply, StoredFailure, Verb};
use crate::ids::{JobKey, is_key};

impl Endpoint {
    /// Decides how to serve the request of an admitted visitor. `is_call`: the app has an ability of that name.
    #[doc(hidden)]
    pub fn plan_visit(
        &mut self,
        now: Instant,
        app: &AppId,
        name: Text,
        is_call: bool,
        verb: Verb,
    ) -> Result<Plan, Problem> {
        let plan = self.plan(now, app, name, is_call, verb);
        // A refusal here never passes the link, which counts the others.
        if plan
            .as_ref()
            .is_err_and(|it| it.reason == Reason::Forbidden.as_str())
        {
            self.io.node.users_mut().count_forbidden();
        }
        plan
    }

    fn plan(
        &mut self,
        now: Instant,
        app: &AppId,
        name: Text,
        is_call: bool,
        verb: Verb,
    ) -> Result<Plan, Problem> {
        let job = self.worker.has_streams(&name);
        if name.starts_with("NApp.") || (job.is_none() && !is_call) {
            let detail = format!("there is no call or job named `{name}`");
            return Err(Problem::new(404, Failure::NOT_FOUND, detail));
        }
        let unsupported = |detail| Problem::new(400, Failure::UNSUPPORTED, detail);
        if job == Some(true) && !is_call {
            return Err(unsupported(format!(
                "`{name}` is a stream or a watch: connect to the WebSocket route instead"
            )));
        }
        let action = match (verb, job == Some(false)) {
            (Verb::Post { key: None, .. }, _) if is_call => Action::Call,
            (Verb::Post { key: None, .. }, _) => Action::Run,
            (Verb::Post { .. }, false) => {
                return Err(unsupported(format!(
                    "`{name}` is a call, which would run again at each repeat: remove the `Idempotency-Key`"
                )));
            }
            (Verb::Post { key, is_async }, true) => Action::Submit {
                key: self.key_of_visitor(app, &name, key)?.key,
                is_async,
            },
            (Verb::Get(key), true) => {
                let key = self.key_of_visitor(app, &name, key)?;
                return self.show_job(app, &key, false);
            }
            (Verb::Delete(key), true) => {
                let key = self.key_of_visitor(app, &name, key)?;
                self.touch(now);
                let aborted = self.worker.abort_by_key(&mut self.io, app, &key);
                match aborted.transpose().map_err(refusal)? {
                    Some(true) => Action::AwaitAbort { key: key.key },
                    Some(false) => return Ok(Plan::Reply(Reply::Accepted)),
                    None => return self.show_job(app, &key, true),
                }
            }
            (Verb::Other, true) => return Err(wrong_method("GET, HEAD, POST, DELETE")),
            (_, false) => return Err(wrong_method("POST")),
        };
        Ok(Plan::Send(Errand { name, action }))
    }

    /// `is_abort`: the request is a DELETE that has found nothing to abort.
    fn show_job(&self, app: &AppId, key: &JobKey, is_abort: bool) -> Result<Plan, Problem> {
        match self.worker.look_up(&self.io, app, key).map_err(refusal)? {
            Ok(_) if is_abort => Err(Problem::finished()),
            Ok(reply) => Ok(Plan::Reply(reply)),
            Err(answer) => Ok(Plan::Failure(StoredFailure { answer, is_abort })),
        }
    }

    fn key_of_visitor(
        &self,
        app: &AppId,
        name: &Text,
        key: Option<Text>,
    ) -> Result<JobKey, Problem> {
        let key = key.ok_or_else(|| Problem::malformed("name the job with `?key=`"))?;
        if !is_key(&key) {
            return Err(Problem::malformed("a key has 1 to 256 bytes"));
        }
        // Each request has a new id, so nobody could find the job again.
        if self.io.node.users().is_transient_owner(app) {
            let detail = "a key needs a user who can return: the server must name a principal";
            return Err(Problem::new(403, "forbidden", detail));
        }
        Ok(self.worker.resolve(&self.io, app, name.clone(), key))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn refusal(answer: Answer) -> Problem {
    Problem::of(&answer, true)
}

fn wrong_method(allow: &'static str) -> Problem {
    let detail = format!("the method must be one of {allow}");
    Problem {
        allow: Some(allow),
        ..Problem::new(405, Failure::UNSUPPORTED, detail)
    }
}
