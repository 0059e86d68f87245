//! The stages that use the link.

use std::time::{Duration, Instant};

use nacp::Payload;
use nacp::monitor::Decl;
use nacp::proto::AppId;
use nacp::transport::deadline::timeout_at;
use uuid::Uuid;

use super::Checks;
use super::stage::{Context, Stage};
use crate::client::dial::not_subscribed;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::latency::{Latency, Summary, millis};

/// On this machine, what TCP's delayed ACK costs a peer that writes header and body apart.
const DELAYED_ACK: Duration = Duration::from_millis(35);

/// Asks for what the app declares. A peer that keeps it to itself may be well in all else.
pub(super) async fn introduce(
    probe: Context<'_>,
    peer: &AppId,
    wanted: &[String],
) -> Result<(Stage, Option<Decl>), Failure> {
    let began = Instant::now();
    let call = probe.session.node.introduce(peer);
    let answer = probe.session.answer("introduce", probe.deadline, call);
    let answer = answer.await;
    let took = Some(began.elapsed());
    match answer {
        Ok(decl) => {
            has_abilities(peer, &decl, wanted)?;
            Ok((Stage::ok("introduce", took, declared(&decl)), Some(decl)))
        }
        Err(refusal) if refusal.exit == Exit::SaidNo && wanted.is_empty() => {
            let stage = refused("introduce", took, &refusal);
            let hint = "the app did not return its declarations, which the protocol requires";
            Ok((stage.warn(hint), None))
        }
        Err(failure) => Err(failure),
    }
}

pub(super) fn has_abilities(peer: &AppId, decl: &Decl, wanted: &[String]) -> Result<(), Failure> {
    let lacks = |name: &&String| {
        let mut known = decl.abilities.iter();
        known.all(|known| known.name != name.as_str())
    };
    let Some(name) = wanted.iter().find(lacks) else {
        return Ok(());
    };
    let message = format!("{peer} has no ability {}", escaped(name));
    let failure = Failure::new(Exit::SaidNo, "introduce", "no-such-ability", message);
    Err(failure.hint("`nacp-cli ls` lists what it offers"))
}

fn refused(stage: &'static str, took: Option<Duration>, refusal: &Failure) -> Stage {
    Stage::ok(stage, took, format!("refused: {}", refusal.message))
}

/// What an app declares, a line for each kind.
fn declared(decl: &Decl) -> String {
    let abilities = listed("ability", "abilities", &decl.abilities);
    let jobs = listed("job", "jobs", &decl.events);
    format!("{abilities}\n{jobs}")
}

fn listed(one: &str, many: &str, entries: &[nacp::monitor::Entry]) -> String {
    let names: Vec<_> = entries.iter().map(|entry| escaped(&entry.name)).collect();
    let names = names.join(", ");
    match entries.len() {
        0 => format!("no {many}"),
        1 => format!("1 {one}: {names}"),
        count => format!("{count} {many}: {names}"),
    }
}

/// Sends the heartbeats. Their times go to `measured`, also if they are too slow.
pub(super) async fn heartbeat(
    probe: Context<'_>,
    peer: &AppId,
    checks: &Checks,
    measured: &mut Option<Summary>,
) -> Result<Stage, Failure> {
    let began = Instant::now();
    let mut latency = Latency::new();
    for _ in 0..checks.count {
        probe.step_began.set(tokio::time::Instant::now());
        let call = probe.session.node.heartbeat(peer);
        latency.record(
            probe
                .session
                .answer("heartbeat", probe.deadline, call)
                .await?,
        );
    }
    let Some(summary) = latency.summary() else {
        return Ok(Stage::ok("heartbeat", None, "none requested"));
    };
    *measured = Some(summary);
    let is_over = |limit: &Duration| summary.max_ms > millis(*limit);
    let too_slow = |limit| {
        format!(
            "a heartbeat took {} ms, more than {limit:?}",
            summary.max_ms
        )
    };
    if let Some(limit) = checks.critical.filter(is_over) {
        return Err(Failure::new(
            Exit::SaidNo,
            "heartbeat",
            "too-slow",
            too_slow(limit),
        ));
    }
    let stage = Stage::ok("heartbeat", Some(began.elapsed()), summary.in_short());
    let is_delayed = is_local(probe) && summary.p50_ms >= millis(DELAYED_ACK);
    Ok(match checks.warn {
        Some(limit) if is_over(&limit) => stage.warn(too_slow(limit)),
        None if is_delayed => stage.advise(
            "this is slow for loopback: the app may write header and body separately without \
             TCP_NODELAY, as NASDK apps do",
        ),
        Some(_) | None => stage,
    })
}

fn is_local(probe: Context<'_>) -> bool {
    let seen = probe.session.seen();
    let remote = seen
        .connected
        .as_ref()
        .and_then(|connected| connected.remote);
    remote.is_some_and(|remote| remote.ip().to_canonical().is_loopback())
}

/// Subscribes to an unused name, then unsubscribes.
pub(super) async fn subscribe(probe: Context<'_>, peer: &AppId) -> Result<Stage, Failure> {
    let began = Instant::now();
    let name = format!("nacp-cli:probe:{}", Uuid::new_v4().simple());
    let there_and_back = async {
        let subscription = probe.session.node.subscribe(peer, &name).await?;
        subscription.unsubscribe().await
    };
    let ended = timeout_at(probe.deadline, there_and_back).await;
    let took = Some(began.elapsed());
    match ended {
        Ok(Ok(())) => Ok(Stage::ok("subscribe", took, "and unsubscribe")),
        Ok(Err(error)) => {
            let failure = not_subscribed("subscribe", &error);
            if failure.exit != Exit::SaidNo {
                return Err(failure);
            }
            let hint = "the probe's test subscription was refused; other patterns may be allowed";
            Ok(refused("subscribe", took, &failure).warn(hint))
        }
        Err(_) => Err(Failure::timed_out(
            "subscribe",
            "no response to the subscribe",
        )),
    }
}

/// Calls each ability with the same argument.
pub(super) async fn call(
    probe: Context<'_>,
    peer: &AppId,
    abilities: &[String],
    argument: &Payload,
) -> Result<Stage, Failure> {
    let began = Instant::now();
    let mut details = Vec::new();
    for name in abilities {
        let request = probe.session.node.request_raw(peer, name, argument.clone());
        let response = probe
            .session
            .answer("call", probe.deadline, request)
            .await?;
        details.push(format!(
            "{} answered {} bytes",
            escaped(name),
            response.len()
        ));
    }
    Ok(Stage::ok("call", Some(began.elapsed()), details.join("\n")))
}

pub(super) async fn unregister(probe: Context<'_>, peer: &AppId) -> Result<Stage, Failure> {
    let began = Instant::now();
    let parting = probe.session.node.disconnect(peer);
    match timeout_at(probe.deadline, parting).await {
        Ok(Ok(())) => Ok(Stage::ok("unregister", Some(began.elapsed()), "")),
        Ok(Err(_)) | Err(_) => Err(Failure::timed_out(
            "unregister",
            "no response to the unregister",
        )),
    }
}
