//! What an HTTP request means for this app's handlers and jobs (specification, 21.2, 21.3 and 21.5).

use std::time::{Duration, Instant};

use nacp_link::{Answer, Reason, Role};
use nacp_proto::{AppId, Text};

use super::Endpoint;
use crate::failure::Failure;
use crate::http::{
    Action, Argument, Content, Errand, Form, Head, Plan, Problem, Reply, Signature, StoredFailure,
    Verb, query,
};
use crate::ids::{HandlerId, JobKey, is_key};
use crate::stream::Streaming;
use crate::wire;

impl Endpoint {
    /// Returns the handler that takes new jobs of this name.
    #[doc(hidden)]
    pub fn handler_id(&self, name: &str) -> Option<HandlerId> {
        self.worker.handler_id(name)
    }

    /// Decides how to serve the request of an admitted visitor, given the signatures of the ability and the job of that name.
    #[doc(hidden)]
    pub fn plan_visit(
        &mut self,
        now: Instant,
        app: &AppId,
        head: &Head,
        (call, job): (Option<Signature>, Signature),
    ) -> Result<Plan, Problem> {
        let name = &head.name;
        let streaming = self.worker.streaming_of(name);
        let is_call = head.verb == Verb::Post && head.key.is_none();
        let plan = match (call, streaming) {
            _ if name == wire::JOBS => self.list_jobs(app, head),
            _ if name.starts_with("NApp.") => Err(not_found(name)),
            (Some(call), streaming) if is_call || streaming.is_none() => plan_call(head, call),
            (_, Some(None)) => self.plan_job(now, app, head, job),
            (_, Some(Some(streaming))) => plan_stream(head, streaming, job),
            (_, None) => Err(not_found(name)),
        };
        // A refusal here never passes the link, which counts the others.
        if plan
            .as_ref()
            .is_err_and(|it| it.reason == Reason::Forbidden.as_str())
        {
            self.io.node.users_mut().count_forbidden();
        }
        plan
    }

    fn plan_job(
        &mut self,
        now: Instant,
        app: &AppId,
        head: &Head,
        job: Signature,
    ) -> Result<Plan, Problem> {
        let follows = head.accepts_events && head.verb != Verb::Head;
        let errand = |action, argument| Errand {
            form: if follows {
                Form::Progress
            } else {
                Form::Document
            },
            wait: (head.wait)
                .or_else(|| head.is_async.then_some(Duration::ZERO))
                .filter(|_| !follows),
            ..errand(head, action, argument)
        };
        let errand = match head.verb {
            Verb::Post => {
                check_post(head)?;
                let Some(key) = head.key.clone() else {
                    let run = errand(Action::Run, Argument::Json(None));
                    return Ok(Plan::Send(Errand { wait: None, ..run }));
                };
                let key = self.key_of_visitor(app, &head.name, Some(key))?;
                // A repeat gets its outcome even if the handler has changed since.
                let check = (job.check).filter(|_| self.worker.would_start(&self.io, app, &key));
                errand(Action::Submit(key.key), Argument::Json(check))
            }
            Verb::Get | Verb::Head => {
                let key = self.key_of_visitor(app, &head.name, query::key(&head.query)?)?;
                let wait = (!follows).then(|| head.wait.unwrap_or_default());
                if !self.relays(&key) {
                    let shown = self.show_job(app, &key, false)?;
                    let is_unfinished = matches!(shown, Plan::Reply(Reply::Unfinished { .. }));
                    if wait.is_some_and(|wait| wait.is_zero() || !is_unfinished) {
                        return Ok(shown);
                    }
                }
                let join = errand(Action::Join(key.key), Argument::None);
                Errand { wait, ..join }
            }
            Verb::Delete => return self.abort_job(now, app, head),
            Verb::Other => return Err(wrong_method("GET, HEAD, POST, DELETE")),
        };
        Ok(Plan::Send(errand))
    }

    fn abort_job(&mut self, now: Instant, app: &AppId, head: &Head) -> Result<Plan, Problem> {
        let key = self.key_of_visitor(app, &head.name, query::key(&head.query)?)?;
        if self.relays(&key) {
            let action = Action::Abort(key.key);
            return Ok(Plan::Send(errand(head, action, Argument::None)));
        }
        self.touch(now);
        let aborted = self.worker.abort_by_key(&mut self.io, app, &key);
        match aborted.transpose().map_err(refusal)? {
            Some(true) => {
                let action = Action::AwaitAbort(key.key);
                Ok(Plan::Send(errand(head, action, Argument::None)))
            }
            Some(false) => Ok(Plan::Reply(Reply::Accepted)),
            None => self.show_job(app, &key, true),
        }
    }

    /// `is_abort`: the request is a DELETE that has found nothing to abort.
    fn show_job(&self, app: &AppId, key: &JobKey, is_abort: bool) -> Result<Plan, Problem> {
        match self.worker.look_up(&self.io, app, key).map_err(refusal)? {
            Ok(_) if is_abort => Err(Problem::finished()),
            Ok(reply) => Ok(Plan::Reply(reply)),
            Err(answer) => Ok(Plan::Failure(StoredFailure { answer, is_abort })),
        }
    }

    fn list_jobs(&self, app: &AppId, head: &Head) -> Result<Plan, Problem> {
        if !matches!(head.verb, Verb::Get | Verb::Head) {
            return Err(wrong_method("GET, HEAD"));
        }
        // The strangers of one source share a link, and only their keys keep them apart.
        let users = self.io.node.users();
        let is_stranger = (users.user_of(app)).is_none_or(|user| user.role() == Role::Stranger);
        if is_stranger || users.is_transient_owner(app) {
            return Err(needs_principal("a list"));
        }
        Ok(Plan::Send(errand(head, Action::List, Argument::None)))
    }

    fn key_of_visitor(
        &self,
        app: &AppId,
        name: &Text,
        key: Option<Text>,
    ) -> Result<JobKey, Problem> {
        let key = key.ok_or_else(|| Problem::malformed("name the job with `?key=`"))?;
        check_key(&key)?;
        // Each such request has a new id, so nobody could find the job again.
        if self.io.node.users().is_transient_owner(app) {
            return Err(needs_principal("a key"));
        }
        Ok(self.worker.resolve(&self.io, app, name.clone(), key))
    }
}

fn plan_call(head: &Head, call: Signature) -> Result<Plan, Problem> {
    if head.verb != Verb::Post {
        return Err(wrong_method("POST"));
    }
    check_post(head)?;
    head.key.as_deref().map_or(Ok(()), check_key)?;
    if head.key.is_some() && !call.is_idempotent {
        return Err(unsupported(format!(
            "`{}` is a call, which would run again at each repeat: remove the `Idempotency-Key`",
            head.name
        )));
    }
    let action = Action::Call(call.is_idempotent);
    Ok(Plan::Send(errand(head, action, Argument::Json(None))))
}

fn plan_stream(head: &Head, streaming: Streaming, job: Signature) -> Result<Plan, Problem> {
    let name = &head.name;
    let in_query = Argument::Query(job.is_text.unwrap_or(|_| true));
    let (action, argument) = match (streaming == Streaming::Input, head.verb) {
        (true, _) if !job.has_raw_stream => {
            return Err(unsupported(format!(
                "`{name}` has two streams, or an input of other items than bytes: connect to the WebSocket route instead"
            )));
        }
        (true, Verb::Post) if head.content != Content::Bytes => {
            let detail = "an upload needs `Content-Type: application/octet-stream`";
            return Err(Problem::new(415, Failure::UNSUPPORTED, detail));
        }
        (true, Verb::Post) => (Action::Upload, in_query),
        (true, _) => return Err(wrong_method("POST")),
        (false, Verb::Get) => (Action::Run, in_query),
        (false, Verb::Post) => check_json(head).map(|()| (Action::Run, Argument::Json(None)))?,
        (false, _) => return Err(wrong_method("GET, POST")),
    };
    if head.verb == Verb::Post && (head.key.is_some() || head.is_async) {
        return Err(unsupported(format!(
            "`{name}` has a stream, which ends with its request: remove `Idempotency-Key` and `Prefer`"
        )));
    }
    let form = match streaming {
        Streaming::Input => Form::Document,
        Streaming::Watch => Form::Values,
        Streaming::Output | Streaming::Resumable if job.has_raw_stream => Form::Raw,
        Streaming::Output | Streaming::Resumable => Form::Items,
    };
    if form == Form::Raw && head.lacks_chunks {
        let detail = "a download needs HTTP/1.1, where its client sees if it is cut off: in nginx, set `proxy_http_version 1.1`";
        return Err(Problem::new(505, Failure::UNSUPPORTED, detail));
    }
    if form == Form::Items && head.is_reconnect {
        let detail = "the download was cut off, and would start again from its first item";
        return Err(Problem::new(409, "interrupted", detail));
    }
    let errand = errand(head, action, argument);
    Ok(Plan::Send(Errand { form, ..errand }))
}

fn errand(head: &Head, action: Action, argument: Argument) -> Errand {
    Errand {
        name: head.name.clone(),
        action,
        argument,
        form: Form::Document,
        wait: None,
    }
}

/// Checks the POST of a call or a job.
fn check_post(head: &Head) -> Result<(), Problem> {
    check_json(head)?;
    let mistake = if query::key(&head.query)?.is_some() {
        "a POST takes its key as the header `Idempotency-Key`"
    } else if head.is_async && head.key.is_none() {
        "`Prefer: respond-async` needs an `Idempotency-Key`, by which the job is found again"
    } else {
        return Ok(());
    };
    Err(Problem::malformed(mistake))
}

fn check_json(head: &Head) -> Result<(), Problem> {
    let detail = "a POST needs `Content-Type: application/json`, even without a body";
    match head.content {
        Content::Json => Ok(()),
        Content::Bytes | Content::Other => Err(Problem::new(415, Failure::UNSUPPORTED, detail)),
    }
}

fn check_key(key: &str) -> Result<(), Problem> {
    match is_key(key) {
        true => Ok(()),
        false => Err(Problem::malformed("a key has 1 to 256 bytes")),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn refusal(answer: Answer) -> Problem {
    Problem::of(&answer, true)
}

fn not_found(name: &str) -> Problem {
    let detail = format!("there is no call or job named `{name}`");
    Problem::new(404, Failure::NOT_FOUND, detail)
}

fn needs_principal(what: &str) -> Problem {
    let detail = format!("{what} needs a user who can return: the server must name a principal");
    Problem::new(403, "forbidden", detail)
}

fn unsupported(detail: String) -> Problem {
    Problem::new(400, Failure::UNSUPPORTED, detail)
}

fn wrong_method(allow: &'static str) -> Problem {
    let detail = format!("the method must be one of {allow}");
    Problem {
        accepted: Some(allow),
        ..Problem::new(405, Failure::UNSUPPORTED, detail)
    }
}
