//! The stages up to registration, as the library reports them.

use std::io;
use std::net::SocketAddr;

use super::stage::{Stage, Stages};
use crate::client::dial::{Seen, Session};
use crate::ui::output::Output;

/// Shows what there is of `resolve`, `proxy` and `connect`, once.
pub(super) fn show(session: &Session, stages: &mut Stages, output: &mut Output) -> io::Result<()> {
    // Whoever writes must not hold up the node, which tells more meanwhile.
    let passed = {
        let seen = session.seen();
        [resolve(&seen), proxy(&seen), connect(&seen)]
    };
    for stage in passed.into_iter().flatten() {
        if !stages.has(stage.name) {
            stages.push(stage, output)?;
        }
    }
    Ok(())
}

fn resolve(seen: &Seen) -> Option<Stage> {
    let resolved = seen.resolved.as_ref()?;
    let took = resolved.at.checked_duration_since(seen.began?);
    let addrs: Vec<_> = resolved.addrs.iter().map(SocketAddr::to_string).collect();
    Some(Stage::ok("resolve", took, addrs.join(", ")))
}

fn proxy(seen: &Seen) -> Option<Stage> {
    let took = seen
        .tunnelled?
        .checked_duration_since(seen.resolved.as_ref()?.at);
    Some(Stage::ok("proxy", took, seen.proxy.as_ref()?.to_string()))
}

fn connect(seen: &Seen) -> Option<Stage> {
    let (resolved, connected) = (seen.resolved.as_ref()?, seen.connected.as_ref()?);
    if let Some(tunnelled) = seen.tunnelled {
        let took = connected.at.checked_duration_since(tunnelled);
        return Some(Stage::ok("connect", took, "through the proxy"));
    }
    let took = connected.at.checked_duration_since(resolved.at);
    let remote = connected.remote?;
    let from = connected.local;
    let from = from.map_or_default(|local| format!(" from {local}"));
    let stage = Stage::ok("connect", took, format!("{remote}{from}"));
    // They are tried in their order.
    let failed = resolved.addrs.iter().position(|addr| *addr == remote);
    Some(match failed.unwrap_or(0) {
        0 => stage,
        failed => stage.advise(format!(
            "{failed} other address(es) of this host failed, which slows down every connection"
        )),
    })
}

/// Of a link that stands.
pub(super) fn register(seen: &Seen) -> Option<Stage> {
    let answer = seen.answer.as_ref()?;
    let info = answer.outcome.as_ref().ok()?;
    let took = answer
        .at
        .checked_duration_since(seen.connected.as_ref()?.at);
    let kind = match info.native {
        Some(_) => "",
        None => " of another implementation,",
    };
    let gateway = match info.is_gateway {
        true => "a gateway",
        false => "no gateway",
    };
    let compression = match seen.offers_compression {
        true => ", offers compression",
        false => "",
    };
    let detail = format!("{},{kind} {gateway}{compression}", answer.app);
    let stage = Stage::ok("register", took, detail);
    Some(match seen.is_acknowledged {
        true => stage,
        false => {
            stage.warn("the app did not acknowledge the register, which the protocol requires")
        }
    })
}
