use std::cell::Cell;
use std::time::Instant;

use nacp::monitor::{Decl, LinkInfo};
use nacp::proto::AppId;

use super::stage::{Context, Stage, Stages};
use super::{Mode, Scope, connection, health, link, resume};
use crate::client::dial::Session;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::latency::Summary;
use crate::ui::output::Output;

/// What a probe has found so far.
#[derive(Debug)]
pub(super) struct Probe<'a> {
    scope: &'a Scope,
    pub(super) session: Session,
    pub(super) stages: Stages,
    pub(super) began: Instant,
    pub(super) deadline: tokio::time::Instant,
    /// The stage under way and when it began, once there is a link.
    current: Option<(&'static str, tokio::time::Instant)>,
    /// When that stage, or its latest heartbeat, began.
    step_began: Cell<tokio::time::Instant>,
    pub(super) peer: Option<AppId>,
    /// The link as it was right after connecting.
    pub(super) link: Option<LinkInfo>,
    pub(super) decl: Option<Decl>,
    pub(super) heartbeat: Option<Summary>,
    pub(super) resumed: Option<resume::Resumed>,
}

impl<'a> Probe<'a> {
    pub(super) async fn start(scope: &'a Scope) -> Result<Self, Failure> {
        // Heartbeats of the node itself would mix with those that are measured.
        let session = Session::start(&scope.plan, |b| b.heartbeat_interval(None));
        Ok(Self {
            scope,
            session: session.await?,
            stages: Stages::new(plan(scope), scope.mode == Mode::Shown),
            began: Instant::now(),
            deadline: scope.plan.deadline(),
            current: None,
            step_began: Cell::new(tokio::time::Instant::now()),
            peer: None,
            link: None,
            decl: None,
            heartbeat: None,
            resumed: None,
        })
    }

    /// Goes through all stages, up to the first that fails; the others show as skipped.
    pub(super) async fn go(&mut self, output: &mut Output) -> Result<(), Stop> {
        let mut ended = self.all(output).await;
        if let Err(Stop::Failed(failure)) = &mut ended {
            self.advise(failure);
        }
        if let Err(Stop::Failed(failure)) = &ended {
            self.failed(failure, output)?;
        }
        ended
    }

    /// The user has seen enough.
    pub(super) fn interrupted(&mut self, output: &mut Output) -> Result<(), Stop> {
        let failure = Failure::interrupted(self.current().0);
        self.failed(&failure, output)?;
        Err(failure.into())
    }

    pub(super) async fn close(self, interrupt: &Interrupt) {
        self.session.close(interrupt).await;
    }

    async fn all(&mut self, output: &mut Output) -> Result<(), Stop> {
        let peer = self.connect(output).await?;
        self.peer = Some(peer.clone());
        self.link = self.session.node.link(&peer);
        let required = &self.scope.checks.abilities;
        if self.scope.mode == Mode::Brief {
            self.heartbeats_and_health(&peer, output).await?;
            let decl = self.link.as_ref().map(|link| link.decl.clone());
            return Ok(link::has_abilities(
                &peer,
                &decl.unwrap_or_default(),
                required,
            )?);
        }
        self.enter("introduce");
        let (stage, decl) = link::introduce(self.context(), &peer, required).await?;
        self.decl = decl;
        self.stages.push(stage, output)?;
        self.heartbeats_and_health(&peer, output).await?;
        self.enter("subscribe");
        let stage = link::subscribe(self.context(), &peer).await?;
        self.stages.push(stage, output)?;
        if let Some(argument) = &self.scope.argument {
            self.enter("call");
            let stage = link::call(self.context(), &peer, required, argument).await?;
            self.stages.push(stage, output)?;
        }
        if self.scope.checks.resume {
            self.enter("resume");
            let (stage, resumed) = resume::resume(self.context(), &peer).await?;
            self.resumed = Some(resumed);
            self.stages.push(stage, output)?;
        }
        self.enter("unregister");
        let stage = link::unregister(self.context(), &peer).await?;
        Ok(self.stages.push(stage, output)?)
    }

    async fn heartbeats_and_health(
        &mut self,
        peer: &AppId,
        output: &mut Output,
    ) -> Result<(), Stop> {
        self.enter("heartbeat");
        let mut summary = None;
        let stage = link::heartbeat(self.context(), peer, &self.scope.checks, &mut summary).await;
        self.heartbeat = summary;
        self.stages.push(stage?, output)?;
        self.enter("health");
        Ok(health::check(self.context(), peer).await?)
    }

    /// Rewords a timeout: the usual advice is to run a probe, and the earlier steps may have used up the time.
    fn advise(&self, failure: &mut Failure) {
        if self.current.is_none() || failure.reason != "timeout" {
            return;
        }
        let limit = self.scope.plan.timeout;
        let left = self
            .deadline
            .saturating_duration_since(self.step_began.get());
        if left < limit / 2 {
            failure.message = format!(
                "the probe used up its {limit:?}: the app answered every earlier step, which left {} ms for this one",
                left.as_millis()
            );
            let advice =
                "--timeout covers the whole probe: increase it, or send fewer heartbeats with -n";
            failure.hint = Some(advice.to_owned());
        } else {
            let advice = "the link is online but this stage is slow: increase --timeout, and check the \
             app's log";
            failure.hint = Some(advice.to_owned());
        }
    }

    const fn context(&self) -> Context<'_> {
        Context {
            session: &self.session,
            peer: self.peer.as_ref(),
            link: self.link.as_ref(),
            deadline: self.deadline,
            step_began: &self.step_began,
        }
    }

    fn enter(&mut self, stage: &'static str) {
        self.step_began.set(tokio::time::Instant::now());
        self.current = Some((stage, self.step_began.get()));
    }

    /// The stage under way, and since when.
    fn current(&self) -> (&'static str, Option<tokio::time::Instant>) {
        match self.current {
            Some((stage, began)) => (stage, Some(began)),
            None => {
                let (stage, began) = self.session.seen().stage();
                (stage, began.map(Into::into))
            }
        }
    }

    fn failed(&mut self, failure: &Failure, output: &mut Output) -> Result<(), Stop> {
        connection::show(&self.session, &mut self.stages, output)?;
        let took = self.current().1.map(|began| began.elapsed());
        self.stages.push(Stage::failed(failure, took), output)?;
        Ok(self.stages.skip_rest(output)?)
    }

    async fn connect(&mut self, output: &mut Output) -> Result<AppId, Stop> {
        let Self {
            session, stages, ..
        } = self;
        let mut news = session.news();
        let mut connecting = std::pin::pin!(session.connect(self.deadline));
        let peer = loop {
            tokio::select! {
                biased;
                connected = &mut connecting => break connected?,
                Ok(()) = news.changed() => connection::show(session, stages, output)?,
            }
        };
        connection::show(session, stages, output)?;
        let registered = connection::register(&session.seen());
        if let Some(stage) = registered {
            stages.push(stage, output)?;
        }
        Ok(peer)
    }
}

/// What there is to go through.
fn plan(scope: &Scope) -> Vec<&'static str> {
    let mut stages = vec!["resolve", "connect", "register"];
    stages.extend(["introduce", "heartbeat", "subscribe"]);
    stages.extend(scope.argument.is_some().then_some("call"));
    stages.extend(scope.checks.resume.then_some("resume"));
    stages.push("unregister");
    stages
}
