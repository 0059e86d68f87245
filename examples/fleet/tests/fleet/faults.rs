//! Each fault lasts until it has had its effect, and then for a given duration.

use std::fmt::Debug;
use std::time::Duration;

use nacp_test_support::faults::Flow;
use tokio::time::sleep;

use crate::fleet::{Fleet, has_short_tokens, name};

/// The readings that an agent is busy with when it is killed.
const BURST: usize = 30;
/// The bytes per second of a slow link. A tenth of that is less than an agent's readings need.
const SLOW: u64 = 30_000;

#[derive(Debug, Clone, Copy)]
pub enum AgentFault {
    /// Its token is not renewed, until the server has refused it.
    ExpiredToken,
    /// SIGKILL, while it sends.
    Kill,
    /// The same without a network, so that its successor finds records.
    KillOffline,
    /// Its connections are closed, until both sides have dropped the link.
    Outage,
    /// The server stores a reading, but the link is dropped before the response arrives.
    LostResponse,
    /// Its packets vanish, until it has noticed that and dropped the link.
    Silence,
    /// It drains a backlog over a slow link, whose rate then falls tenfold.
    Slow,
}

impl AgentFault {
    /// Noticing a silence takes over 10 s. The first fault needs an agent with short tokens.
    pub const QUICK: [Self; 6] = [
        Self::ExpiredToken,
        Self::Kill,
        Self::KillOffline,
        Self::Outage,
        Self::LostResponse,
        Self::Slow,
    ];

    pub async fn inject(self, fleet: &Fleet, agent: usize, duration: Duration) {
        if matches!(self, Self::ExpiredToken) && !has_short_tokens(agent) {
            return;
        }
        fleet.wait_delivery(agent).await;
        record(fleet, &name(agent), self);
        let device = &fleet.devices[agent];
        let drops = fleet.read(agent, |it| it.dropped_links);
        match self {
            Self::ExpiredToken => expire_token(fleet, agent).await,
            Self::Kill => kill_while_sending(fleet, agent).await,
            Self::KillOffline => {
                disconnect(fleet, agent);
                kill_while_sending(fleet, agent).await;
            }
            Self::Outage => drop_link(fleet, agent, drops).await,
            Self::LostResponse => {
                let drops = lose_response(fleet, agent).await;
                drop_link(fleet, agent, drops).await;
            }
            Self::Silence => {
                device.network.both(Flow::Swallow);
                fleet
                    .wait(agent, "notice a silence", |it| it.dropped_links > drops)
                    .await;
                // A connection that has lost bytes must not continue.
                disconnect(fleet, agent);
            }
            Self::Slow => drain_slowly(fleet, agent).await,
        }
        sleep(duration).await;
        device.network.full_speed();
        device.gets_tokens.set(true);
        device.network.both(Flow::Pass);
        device.network.refuse(false);
    }
}

async fn expire_token(fleet: &Fleet, agent: usize) {
    let refusals = fleet.read(agent, |it| it.refusals);
    fleet.devices[agent].gets_tokens.set(false);
    fleet
        .wait(agent, "be refused", |it| it.refusals > refusals)
        .await;
}

async fn kill_while_sending(fleet: &Fleet, agent: usize) {
    let first = fleet.read(agent, |it| it.offered) + 1;
    (0..BURST).for_each(|_| fleet.offer(agent));
    fleet
        .wait(agent, "confirm", |it| it.confirmed.contains_key(&first))
        .await;
    fleet.kill_agent(agent).await;
    fleet.start_agent(agent);
}

async fn drain_slowly(fleet: &Fleet, agent: usize) {
    let (first, timeouts) = fleet.read(agent, |it| (it.offered, it.timeouts));
    fleet.devices[agent].network.slow(SLOW);
    (0..200).for_each(|_| fleet.offer(agent));
    for (speed, readings) in [(SLOW, 100), (SLOW / 10, 150)] {
        fleet.devices[agent].network.slow(speed);
        fleet
            .wait(agent, "drain slowly", |it| it.stored >= first + readings)
            .await;
    }
    let added = fleet.read(agent, |it| it.timeouts) - timeouts;
    assert_eq!(added, 0, "the slow link of {} timed out", name(agent));
}

fn disconnect(fleet: &Fleet, agent: usize) {
    let network = &fleet.devices[agent].network;
    network.refuse(true);
    network.reset();
}

async fn drop_link(fleet: &Fleet, agent: usize, drops: u64) {
    disconnect(fleet, agent);
    fleet
        .wait(agent, "lose its link", |it| {
            it.dropped_links > drops && it.at_server.is_none()
        })
        .await;
}

/// Returns how many links the agent had dropped before. It tries again if the connection ends first.
async fn lose_response(fleet: &Fleet, agent: usize) -> u64 {
    let network = &fleet.devices[agent].network;
    loop {
        let (offered, drops) = fleet.read(agent, |it| (it.offered, it.dropped_links));
        network.down(Flow::Swallow);
        fleet
            .wait(agent, "send a reading", |it| {
                it.stored > offered || !it.is_online_at_server()
            })
            .await;
        let stored = fleet.read(agent, |it| it.stored);
        if stored > offered {
            fleet.edit(|history| _ = history.agents[agent].unanswered.insert(stored));
            return drops;
        }
        network.cut();
        network.both(Flow::Pass);
        fleet.wait_delivery(agent).await;
    }
}

/// Each also changes the configuration.
#[derive(Debug, Clone, Copy)]
pub enum ServerFault {
    Configure,
    Kill,
    Deploy,
}

impl ServerFault {
    pub const ALL: [Self; 3] = [Self::Configure, Self::Kill, Self::Deploy];

    pub async fn inject(self, fleet: &Fleet, duration: Duration) {
        record(fleet, "server", self);
        match self {
            Self::Configure => return fleet.configure(),
            Self::Kill => fleet.kill_server().await,
            Self::Deploy => fleet.drain_server().await,
        }
        fleet.configure();
        sleep(duration).await;
        fleet.start_server().await;
    }
}

fn record(fleet: &Fleet, victim: &str, fault: impl Debug) {
    let role = if victim == "server" { victim } else { "agent" };
    fleet.edit(|history| {
        history.log("test", &format!("{fault:?} at {victim}"));
        history.count(format!("faults: {role} {fault:?}"), 1);
    });
}
