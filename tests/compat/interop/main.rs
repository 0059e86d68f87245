//! The last release exchanges calls, jobs, events and streams with the current code. Run with `.ci/release interop`.
#![cfg(test)]

#[cfg(unix)]
mod background;
#[cfg(unix)]
mod commands;
#[cfg(target_os = "linux")]
mod deploys;
mod hub;
mod process;
mod proxy;
mod services;
mod spools;
#[cfg(unix)]
mod upgrade;
mod web;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::time::timeout;

use process::Version::{Current, Released};
use process::{Peer, Version};
use proxy::{Direction, Proxy};

/// Just under the ACK timeout, after which a resend would hide that a message was dropped.
const BEFORE_RETRANSMISSION: Duration = Duration::from_secs(9);

/// Two apps that each act as caller and as worker.
struct Pair {
    apps: [Peer; 2],
    /// How many numbers each has sent: 0, 1, 2 and so on.
    sent: u32,
}

impl Pair {
    async fn start(a: Version, b: Version) -> Result<Self> {
        let apps = [
            Peer::start(a, "a", "b").await?,
            Peer::start(b, "b", "a").await?,
        ];
        Ok(Self { apps, sent: 0 })
    }

    async fn both(&mut self, command: &str, expected: &str) -> Result<()> {
        let [a, b] = &mut self.apps;
        tokio::try_join!(a.check(command, expected), b.check(command, expected))?;
        Ok(())
    }

    /// Sends the next number both ways, as a signal and as a call.
    async fn send(&mut self) -> Result<u32> {
        let number = self.sent;
        self.sent += 1;
        self.both(&format!("send {number}"), &(2 * number).to_string())
            .await?;
        Ok(number)
    }

    /// Progress updates and events are not acknowledged, so they are checked only between faults.
    async fn check_streams(&mut self) -> Result<()> {
        let number = self.send().await?;
        self.both(&format!("await-progress {number}"), "ok").await?;
        self.both(&format!("emit {number}"), "1").await?;
        self.both("event", &format!("tick:next {number}")).await
    }

    /// Loses data on each connection in each direction, while jobs and subscriptions are open.
    async fn disconnect(&mut self, proxies: &[Proxy]) -> Result<()> {
        self.check_streams().await?;
        for (nth, proxy) in proxies.iter().enumerate() {
            for direction in [Direction::ToListener, Direction::ToDialer] {
                let fault = || format!("connection {nth} lost data {direction:?}");
                proxy.lose_after(0, direction);
                self.send().await.with_context(fault)?;
                ensure!(!proxy.is_fault_pending(), "the traffic bypassed the proxy");
                self.check_streams().await.with_context(fault)?;
            }
        }
        Ok(())
    }

    /// Ends both jobs, which must have received every number from `first`, once and in order. Returns their result.
    async fn finish(&mut self, first: u32) -> Result<String> {
        for signal in ["pause", "resume", "finish"] {
            self.both(signal, "ok").await?;
        }
        let numbers: Vec<_> = (first..self.sent).map(|n| n.to_string()).collect();
        let result = format!("{} pause resume", numbers.join(" "));
        self.both("result", &result).await?;
        Ok(result)
    }

    async fn exchange(&mut self, proxies: &[Proxy]) -> Result<()> {
        // One app at a time, so that a job is the first thing that `b` receives from `a`.
        for app in &mut self.apps {
            app.check("start", "ok").await?;
            let first = timeout(BEFORE_RETRANSMISSION, app.check("send 0", "0")).await;
            first.context("the first messages were dropped")??;
        }
        self.sent = 1;
        self.both("subscribe", "ok").await?;
        self.disconnect(proxies).await?;
        self.finish(0).await?;

        self.both("start", "ok").await?;
        self.check_streams().await?;
        self.both("abort", "ok").await?;
        self.both("result", "processor-failed").await?;

        self.exchange_keyed(proxies).await?;
        let each_once = format!("{:?}", Vec::from_iter(0..self.sent));
        self.both("handled", &each_once).await
    }

    async fn exchange_keyed(&mut self, proxies: &[Proxy]) -> Result<()> {
        let first = self.sent;
        self.both("start-keyed film", "ok").await?;
        self.disconnect(proxies).await?;
        self.both("jobs", "film").await?;
        let result = self.finish(first).await?;
        self.both("start-keyed film", "ok").await?;
        self.both("result", &result).await?;

        self.both("parts", "[1, 2, 3]").await?;
        self.both("join", "counted to 3").await
    }
}

async fn connect(dialer: &mut Peer, listener: &Peer) -> Result<Proxy> {
    let proxy = Proxy::to(listener.address.clone()).await?;
    let command = format!("connect {}@{}", listener.name, proxy.address);
    dialer.check(&command, "ok").await?;
    Ok(proxy)
}

async fn direct(dialer: Version, listener: Version) -> Result<()> {
    let mut pair = Pair::start(dialer, listener).await?;
    let [a, b] = &mut pair.apps;
    let proxies = [connect(a, b).await?];
    pair.exchange(&proxies).await
}

async fn routed(a: Version, gateway: Version, b: Version) -> Result<()> {
    let gateway = Peer::start(gateway, "gateway", "-").await?;
    let mut pair = Pair::start(a, b).await?;
    let [a, b] = &mut pair.apps;
    let proxies = [connect(a, &gateway).await?, connect(b, &gateway).await?];
    pair.exchange(&proxies).await?;
    pair.both("run-any", "counted to 0").await
}

#[tokio::test]
async fn old_dials_current() -> Result<()> {
    direct(Released, Current).await
}

#[tokio::test]
async fn current_dials_old() -> Result<()> {
    direct(Current, Released).await
}

#[tokio::test]
async fn mixed_apps_at_a_current_gateway() -> Result<()> {
    routed(Released, Current, Current).await
}

#[tokio::test]
async fn mixed_apps_at_an_old_gateway() -> Result<()> {
    routed(Released, Released, Current).await
}

#[tokio::test]
async fn old_apps_at_a_current_gateway() -> Result<()> {
    routed(Released, Current, Released).await
}

#[tokio::test]
async fn current_apps_at_an_old_gateway() -> Result<()> {
    routed(Current, Released, Current).await
}
