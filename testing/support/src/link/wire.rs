//! Connections, and how they break.

use std::collections::VecDeque;
use std::time::Duration;

use nacp_link::{DialId, Origin, PeerId, Source, Token};
use nacp_proto::Close;

use super::way::{Intake, Parcel, Way};
use super::{ACCEPTOR, DIALLER, Dice, World};

/// One connection: two ends, and a way from each to the other.
#[derive(Debug)]
pub struct Wire {
    /// The dialling end and the accepting one.
    pub ends: [End; 2],
    /// From each end to the other.
    pub ways: [Way; 2],
    /// Which end has heard that the wire is no more.
    pub gone: [bool; 2],
    /// Which end does not read at present.
    pub paused: [bool; 2],
    /// Which end accepts compressed bytes.
    pub inflates: [bool; 2],
    /// Which end sends them.
    pub deflates: [bool; 2],
    /// Whether a hand on it ACKs what it hears.
    pub acks: bool,
}

/// Who sits at an end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// A node.
    Site { site: usize, peer: PeerId },
    /// The test itself.
    Hand,
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// Its operating system closes what it had open, in order.
    Fin,
    /// Its operating system resets what it had open.
    Reset,
    /// Nobody is told before it is back.
    PowerLoss,
}

impl Wire {
    pub fn is_site(&self, end: usize, wanted: usize) -> bool {
        matches!(self.ends[end], End::Site { site, .. } if site == wanted)
    }

    /// The peer at an end where a node sits.
    pub fn peer(&self, end: usize) -> PeerId {
        match self.ends[end] {
            End::Site { peer, .. } => peer,
            End::Hand => panic!("no node sits at end {end}"),
        }
    }
}

/// Laying wires, and breaking them.
impl World {
    /// Lays a wire between two nodes for an attempt of the first; nothing runs yet.
    pub fn lay(&mut self, from: usize, dial: DialId, to: usize) -> usize {
        let wire = self.new_wire();
        self.join(wire, DIALLER, from, Origin::Dialled(dial));
        self.join(wire, ACCEPTOR, to, Origin::Accepted(Source::Unknown));
        wire
    }

    pub(super) fn new_wire(&mut self) -> usize {
        let wire = self.wires.len();
        self.open.push(wire);
        self.wires.push(Wire {
            ends: [End::Hand; 2],
            ways: [Way::new(), Way::new()],
            gone: [false; 2],
            paused: [false; 2],
            inflates: [false; 2],
            deflates: [false; 2],
            acks: false,
        });
        wire
    }

    pub(super) fn join(&mut self, wire: usize, end: usize, site: usize, origin: Origin) {
        let now = self.now;
        let peer = self.node(site).handle_connected(now, origin);
        self.sites[site].peers.insert(peer, (wire, end));
        self.wires[wire].ends[end] = End::Site { site, peer };
    }

    /// The first node wants the second online: the wire and the token of the attempt. Nothing
    /// arrives yet.
    pub fn dial(&mut self, from: usize, to: usize) -> (usize, Token) {
        let (dial, token) = self.connect(from, Some(self.app_of(to)));
        (self.lay(from, dial, to), token)
    }

    /// Dials and runs; the attempt must end well at once.
    pub fn link(&mut self, from: usize, to: usize) -> usize {
        let (wire, token) = self.dial(from, to);
        self.run();
        let expected = format!("connected {}", self.app_of(to));
        assert_eq!(self.outcome(from, token), expected);
        wire
    }

    /// Both ends notice the end of a wire; what was under way is lost.
    pub fn cut(&mut self, wire: usize) {
        self.notice(wire, DIALLER, None);
        self.notice(wire, ACCEPTOR, None);
    }

    /// One end is told that its wire has ended; what was under way is lost.
    pub fn notice(&mut self, wire: usize, end: usize, fault: Option<&'static str>) {
        for way in &mut self.wires[wire].ways {
            way.line.clear();
            way.outbox = [const { VecDeque::new() }; 2];
        }
        self.disconnect_end(wire, end, fault);
    }

    /// The wire breaks. Each end notices after what still reaches it, and sends into the void until
    /// then.
    pub fn sever(&mut self, wire: usize) {
        for from in [DIALLER, ACCEPTOR] {
            self.lose_some(wire, from);
            let way = &mut self.wires[wire].ways[from];
            (way.passes, way.swallows) = (usize::MAX, false);
            self.launch(wire, from, Parcel::End);
            self.wires[wire].ways[from].swallows = true;
        }
    }

    /// The process of a node ends.
    pub fn stop(&mut self, site: usize, how: Stop) {
        for wire in self.open.clone() {
            for end in [DIALLER, ACCEPTOR] {
                if self.wires[wire].is_site(end, site) && !self.wires[wire].gone[end] {
                    match how {
                        Stop::Fin => self.launch(wire, end, Parcel::End),
                        Stop::Reset => self.reset(wire, end),
                        Stop::PowerLoss => self.wires[wire].ways[end].line.clear(),
                    }
                    self.leave(wire, end);
                }
            }
        }
        (self.sites[site].is_running, self.sites[site].is_dead) = (false, true);
    }

    /// The wires between two nodes.
    pub fn between(&self, a: usize, b: usize) -> Vec<usize> {
        let joins = |wire: &usize, from, to| {
            let wire = &self.wires[*wire];
            wire.is_site(DIALLER, from) && wire.is_site(ACCEPTOR, to)
        };
        let open = self.open.iter().copied();
        open.filter(|wire| joins(wire, a, b) || joins(wire, b, a))
            .collect()
    }

    /// What leaves an end is held back from now on.
    pub fn hold(&mut self, wire: usize, from: usize) {
        self.wires[wire].ways[from].passes = 0;
    }

    /// Passes on what was held, and everything after it.
    pub fn release(&mut self, wire: usize, from: usize) {
        self.wires[wire].ways[from].passes = usize::MAX;
    }

    /// Passes on so many of what was held, and holds on.
    pub fn release_some(&mut self, wire: usize, from: usize, count: usize) {
        self.wires[wire].ways[from].passes += count;
    }

    /// Neither end's messages arrive any more, and nobody is told.
    pub fn swallow(&mut self, wire: usize) {
        for way in &mut self.wires[wire].ways {
            way.swallows = true;
        }
    }

    pub fn set_intake(&mut self, wire: usize, from: usize, intake: Intake) {
        self.wires[wire].ways[from].intake = intake;
        self.wake(wire, from);
    }

    pub fn set_delay(&mut self, wire: usize, delay: Duration) {
        for way in &mut self.wires[wire].ways {
            way.delay = delay;
        }
    }

    /// The transport of a stalled end takes so many more messages, control first.
    pub fn accept(&mut self, wire: usize, from: usize, count: usize) {
        for _ in 0..count {
            if !self.take_one(wire, from) {
                break;
            }
        }
        self.report_accepted(wire, from);
    }

    /// Tells a node what its transport has accepted so far.
    pub fn report_accepted(&mut self, wire: usize, from: usize) {
        let (accepted, now) = (self.wires[wire].ways[from].accepted, self.now);
        if let End::Site { site, peer } = self.wires[wire].ends[from]
            && !self.wires[wire].gone[from]
        {
            self.node(site).handle_accepted(now, peer, accepted);
        }
    }

    pub(super) fn disconnect_end(&mut self, wire: usize, end: usize, fault: Option<&'static str>) {
        if self.wires[wire].gone[end] {
            return;
        }
        self.report_accepted(wire, end);
        self.leave(wire, end);
        let now = self.now;
        if let End::Site { site, peer } = self.wires[wire].ends[end] {
            self.node(site).handle_disconnected(now, peer, fault);
        }
    }

    /// Nobody holds this end any more.
    pub(super) fn leave(&mut self, wire: usize, end: usize) {
        let broken = &mut self.wires[wire];
        broken.gone[end] = true;
        broken.ways[end].outbox = [const { VecDeque::new() }; 2];
        if broken.gone == [true; 2] {
            self.open.retain(|open| *open != wire);
        }
    }

    /// A reset is sent once. It overtakes some of what is under way.
    pub(super) fn reset(&mut self, wire: usize, from: usize) {
        self.lose_some(wire, from);
        if self.wires[wire].ways[from].is_open() {
            self.launch(wire, from, Parcel::End);
        }
    }

    fn lose_some(&mut self, wire: usize, from: usize) {
        let at = self.at();
        let way = &mut self.wires[wire].ways[from];
        let moment = u64::try_from(at.as_micros()).unwrap();
        let kept = match way.jitter {
            0 => 0,
            jitter => Dice::new(jitter ^ moment).roll(way.line.len() + 1),
        };
        way.line.truncate(if way.is_open() { kept } else { 0 });
    }

    /// The driver of a node closes a connection.
    pub(super) fn close(&mut self, wire: usize, end: usize, how: Close) {
        if self.wires[wire].gone[end] {
            return;
        }
        let before = self.wires[wire].ways[end].closing.replace(how);
        assert_eq!(before, None, "one peer is closed twice");
        if how == Close::Abort {
            self.reset(wire, end);
            self.disconnect_end(wire, end, None);
        }
    }
}
