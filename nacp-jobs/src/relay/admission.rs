//! Applies a replica's rights and limits to a request, before the hub sees it (specification, 16.9.3).

use std::time::Duration;

use nacp_link::{Answer, JobAction, Request, Requested};
use nacp_proto::{AppId, Payload, RequestKind};

use super::Relay;
use crate::calling::submission::Submission;
use crate::io::Io;
use crate::owner::access::Subject;
use crate::owner::keyed::Keyed;
use crate::owner::{access, admission, argument, scope};
use crate::wire::relay::{Origin, Permits, Relayed};
use crate::wire::{self, detached, may_pin_buffer};
use crate::{failure, service};

/// How long an HTTP client waits for an unreachable hub. That outlasts a failover, and is less than the timeouts of proxies.
pub(super) const MAX_OUTAGE: Duration = Duration::from_secs(15);

impl Relay {
    pub(super) fn admit(
        &self,
        io: &mut Io,
        request: &Requested,
        keyed: &Keyed,
    ) -> Result<Submission, Answer> {
        let relayed = self.describe(io, request, keyed);
        if !relayed.may_start && !relayed.own.watch {
            return Err(failure::forbidden());
        }
        if !relayed.is_join {
            access::check_returns(io, &request.from)?;
            // The hub would close the link of all users over it.
            argument::check_depth(&keyed.argument)
                .map_err(|error| failure::bad_argument(&error))?;
        }
        let payer = access::payer(keyed.key.scope.as_ref(), &request.from);
        let of_user = self.by_user.of(&payer);
        let limits = [
            ("max_jobs_per_caller", of_user, self.max_jobs_per_caller),
            ("max_jobs", self.entries.len(), self.max_jobs),
        ];
        // Twice the jobs, so that a user at its limit can still follow and abort them.
        admission::check_limits(
            "too many requests wait for jobs: twice the server's",
            limits.map(|(option, count, limit)| (option, count as u64 / 2 + 1, limit as u64)),
        )?;
        if let Some(refusal) = io.node.jobs().memory_refusal(request) {
            return Err(refusal);
        }
        let (target, payload) = match &keyed.argument {
            _ if relayed.is_join => (wire::JOIN.into(), Payload::null()),
            small if may_pin_buffer(small) => (relayed.name.clone(), detached(small)),
            large => (relayed.name.clone(), large.clone()),
        };
        let mut submission = Submission::new(Request {
            to: self.hub.clone(),
            kind: RequestKind::Event,
            target,
            payload,
            limit: None,
            key: Some(keyed.key.key.clone()),
            headers: (request.options.as_ref()).map_or_default(|it| it.headers.clone()),
        });
        // Any other client has a timeout of its own.
        submission.max_away = (!relayed.may_return).then_some(MAX_OUTAGE);
        submission.relayed = Some(Box::new(relayed));
        Ok(submission)
    }

    /// Only the hub knows whether the job exists and who has started it, so this decides the rights for each case.
    fn describe(&self, io: &Io, request: &Requested, keyed: &Keyed) -> Relayed {
        let (from, key) = (&request.from, &keyed.key);
        let user = io.node.users().user_of(from).and_then(nacp_link::User::id);
        let permits = |starter: &AppId| Permits {
            watch: access::allows_by_key(io, from, JobAction::Watch, key, Some(starter)),
            control: access::allows(
                io,
                from,
                JobAction::Control,
                Subject::of(key, starter),
                true,
            ),
        };
        Relayed {
            name: service::qualify(&self.prefix, &key.name),
            scope: scope::of(io, from),
            origin: Origin {
                from: from.clone(),
                user: user.map(|user| user.as_app_id().clone()),
            },
            id: keyed.submission.0.clone(),
            retry: keyed.submission.1,
            mode: keyed.mode,
            age_ms: keyed.age.map(|age| age.as_millis() as u64),
            is_join: keyed.is_join,
            may_return: !io.node.apps().is_visit(from),
            may_start: access::allows_by_key(io, from, JobAction::Start, key, None),
            own: permits(from),
            others: permits(&AppId::any()),
            max_jobs: self.max_jobs_per_caller as u64,
        }
    }
}
