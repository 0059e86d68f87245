//! Queries over recorded events and traffic. Times are in milliseconds.

use std::time::Duration;

use nacp_link::{LinkState, MessageReport, Report, Token};
use nacp_proto::{Close, Message};

use super::{Crossing, World, app, text};

impl World {
    /// How a send or call ended, in a few words; `pending` if it did not.
    pub fn outcome(&self, site: usize, token: Token) -> String {
        match self.sites[site].settled.get(&token) {
            Some((_, settlement)) => text::settlement(settlement),
            None => "pending".to_owned(),
        }
    }

    pub fn outcomes(&self, site: usize, tokens: &[Token]) -> Vec<String> {
        tokens
            .iter()
            .map(|token| self.outcome(site, *token))
            .collect()
    }

    /// When a send or call ended.
    pub fn settled_at(&self, site: usize, token: Token) -> Option<Duration> {
        self.sites[site].settled.get(&token).map(|(at, _)| *at)
    }

    /// The labels of what the user of a node was given, in order.
    pub fn handled(&self, site: usize) -> Vec<&str> {
        self.sites[site]
            .handled
            .iter()
            .map(String::as_str)
            .collect()
    }

    /// The state of a link; `None` if there is no record of the app.
    pub fn state(&self, site: usize, to: &str) -> Option<LinkState> {
        self.sites[site].node.link(&app(to)).map(|link| link.state)
    }

    /// The changes of a link, in the specification's words.
    pub fn changes(&self, site: usize, of: &str) -> Vec<(u128, &'static str)> {
        self.sites[site]
            .links
            .iter()
            .filter(|(_, change)| change.app.as_str() == of)
            .map(|(at, change)| (at.as_millis(), word(change.state)))
            .collect()
    }

    /// What is found in the reports of a node, in order.
    fn reports<'a, T>(
        &'a self,
        site: usize,
        find: impl Fn(&'a Report) -> Option<T>,
    ) -> Vec<(u128, T)> {
        let reports = self.sites[site].reports.iter();
        reports
            .filter_map(|(at, report)| Some((at.as_millis(), find(report)?)))
            .collect()
    }

    /// The reasons of the reports about messages.
    pub fn reported(&self, site: usize, kind: MessageReport) -> Vec<(u128, &'static str)> {
        self.reports(site, |report| match report {
            Report::Message {
                kind: found,
                reason,
                ..
            } if *found == kind => Some(reason.as_str()),
            _ => None,
        })
    }

    /// The reasons of the reports about messages, each with the label or type of the message.
    pub fn reported_of(&self, site: usize, kind: MessageReport) -> Vec<String> {
        let reports = self.reports(site, |report| match report {
            Report::Message {
                kind: found,
                reason,
                subject,
                ..
            } if *found == kind => {
                let label = self.labels.get(&subject.envelope.id);
                let label = label.map_or(subject.type_name.as_str(), String::as_str);
                Some(format!("{reason} {label}"))
            }
            _ => None,
        });
        reports.into_iter().map(|(_, line)| line).collect()
    }

    /// Why peers were closed for a fault.
    pub fn peer_errors(&self, site: usize) -> Vec<(u128, &'static str)> {
        self.reports(site, |report| match report {
            Report::PeerError { reason, .. } => Some(*reason),
            _ => None,
        })
    }

    /// Reasons of `nacp:internal:register:error`.
    pub fn register_errors(&self, site: usize) -> Vec<(u128, String)> {
        self.reports(site, |report| match report {
            Report::RegisterError { reason, .. } => Some(reason.as_str().to_owned()),
            _ => None,
        })
    }

    /// Reasons of `nacp:internal:register:warning`.
    pub fn register_warnings(&self, site: usize) -> Vec<(u128, &'static str)> {
        self.reports(site, |report| match report {
            Report::RegisterWarning { reason, .. } => Some(reason.as_str()),
            _ => None,
        })
    }

    /// `nacp:internal:napp:success` of an app: its reason, and whether the link was resumed.
    pub fn app_reports(&self, site: usize, of: &str) -> Vec<(u128, &'static str, Option<bool>)> {
        let reports = self.reports(site, |report| match report {
            Report::App {
                app,
                reason,
                resumed,
                ..
            } if app.as_str() == of => Some((reason.as_str(), *resumed)),
            _ => None,
        });
        let flat = reports.into_iter();
        flat.map(|(at, (reason, resumed))| (at, reason, resumed))
            .collect()
    }

    /// How a node closed a wire.
    pub fn closed(&self, site: usize, wire: usize) -> Vec<(u128, Close)> {
        self.sites[site]
            .closes
            .iter()
            .filter(|(_, closed, _)| *closed == wire)
            .map(|(at, _, how)| (at.as_millis(), *how))
            .collect()
    }

    /// Nothing waits anywhere in a node.
    pub fn assert_at_rest(&self, site: usize) {
        let info = self.sites[site].node.info();
        let outbox = [info.backlog, info.in_flight, info.ack_pending];
        let held = outbox.map(|part| (part.count, part.bytes));
        assert_eq!(held, [(0, 0); 3], "records are left in node {site}");
        let waiting = (self.callers(site), info.calls, info.running);
        assert_eq!(waiting, (0, 0, 0), "waiters are left in node {site}");
    }

    /// What left an end of a wire, in order.
    pub fn said(&self, wire: usize, from: usize) -> Vec<&str> {
        self.said_since(0, wire, from)
    }

    /// Where the log ends now, for the `_since` methods.
    pub fn mark(&self) -> usize {
        self.log.len()
    }

    pub fn said_since(&self, mark: usize, wire: usize, from: usize) -> Vec<&str> {
        self.crossings_since(mark, wire, from)
            .map(|crossing| crossing.line.as_str())
            .collect()
    }

    pub fn crossings_since(
        &self,
        mark: usize,
        wire: usize,
        from: usize,
    ) -> impl Iterator<Item = &Crossing> {
        self.log[mark..]
            .iter()
            .filter(move |crossing| crossing.wire == wire && crossing.from == from)
    }

    /// When each message left an end of a wire, with its line.
    pub fn timed(&self, wire: usize, from: usize) -> Vec<(u128, &str)> {
        self.crossings_since(0, wire, from)
            .map(|crossing| (crossing.at.as_millis(), crossing.line.as_str()))
            .collect()
    }

    /// What an end has submitted and its transport not yet taken, control first.
    pub fn waiting(&mut self, wire: usize, from: usize) -> Vec<String> {
        let outbox = self.wires[wire].ways[from].outbox.clone();
        outbox
            .iter()
            .flatten()
            .map(|bytes| text::describe(&mut self.labels, &Message::decode(bytes).unwrap()))
            .collect()
    }
}

const fn word(state: LinkState) -> &'static str {
    match state {
        LinkState::Online => "online",
        LinkState::Offline => "offline",
        LinkState::Dropped => "dropped",
    }
}
