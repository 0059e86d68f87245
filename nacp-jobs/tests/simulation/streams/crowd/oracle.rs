//! What a peer may cost the server and the other peers. The text before a colon names the rule.

use std::iter::repeat_n;
use std::time::{Duration, Instant};

use super::peer::{BATCH, Peer};
use super::plan::Conduct;
use super::server::Server;

/// The bytes that a link and an open stream may cost, whatever they have carried.
const PER_LINK: u64 = 16 << 10;
const PER_STREAM: u64 = 4 << 10;
/// The id of a segment is remembered, and its response waits for an ACK.
const PER_SEGMENT: u64 = 512;
/// The node's queues of events and transmits, which all peers share, grow to hold one batch.
const QUEUES: u64 = BATCH as u64 * 1024;
/// A request, its first grant and one poll for memory.
const PROMPT: u32 = 3;

#[derive(Default)]
pub(super) struct Oracle {
    /// For each peer, the rounds that it has been blocked, and the last of those in which memory was ample.
    waits: Vec<(u32, u32)>,
    pub(super) longest_wait: u32,
}

impl Oracle {
    pub(super) fn check_round(&mut self, server: &Server, peers: &[Peer], round: u64) {
        check_memory(server, peers, round);
        let causes = peers
            .iter()
            .map(|it| it.segments_sent + it.plan.streams as u64);
        assert!(
            server.reader_wakeups <= causes.sum(),
            "17.7 a reader is woken without news: round {round}"
        );

        // The heap decides, since a wrong charge must be no excuse. The allowance covers the charges that are estimates.
        let streams: u64 = peers.iter().map(|it| it.plan.streams as u64).sum();
        let node = server.endpoint.node();
        let used = node
            .memory()
            .used()
            .min(server.heap as u64 + PER_STREAM * streams + PER_LINK * peers.len() as u64);
        self.waits.resize(peers.len(), (0, 0));
        for (peer, (all, needless)) in peers.iter().zip(&mut self.waits) {
            let is_ample = peer
                .plan
                .items
                .iter()
                .all(|size| used + size + 4 <= node.memory().max() / 4);
            *all = if peer.is_blocked { *all + 1 } else { 0 };
            *needless = if peer.is_blocked && is_ample {
                *needless + 1
            } else {
                0
            };
            assert!(
                *needless <= PROMPT,
                "17.7 a bystander waits while memory is ample: round {round}, {:?}",
                peer.plan
            );
            self.longest_wait = self.longest_wait.max(*all);
        }
    }
}

fn check_memory(server: &Server, peers: &[Peer], round: u64) {
    let (node, heap, peak) = (
        server.endpoint.node(),
        server.heap as u64,
        server.peak_charge,
    );
    assert!(
        peak < node.memory().max() / 2,
        "17.7 memory reaches the mark for eviction: round {round}"
    );
    // Tables grow by doubling, and keep their size.
    let fixed = QUEUES + PER_LINK * peers.len() as u64;
    assert!(
        heap <= peak + peak / 4 + fixed,
        "17.7 memory is not charged: round {round}, {heap} bytes for {peak}"
    );
    for peer in peers.iter().filter(|it| it.plan.conduct != Conduct::Deaf) {
        let charged = node
            .memory()
            .account_of(peer.node.app_id())
            .map_or(0, |it| it.used());
        let earned = PER_LINK
            + PER_STREAM * peer.plan.streams as u64
            + PER_SEGMENT * peer.segments_sent
            + 2 * peer.bytes_sent;
        assert!(
            charged <= earned,
            "17.7 memory exceeds what was received: round {round}, {charged} bytes for {}, {:?}",
            peer.bytes_sent,
            peer.plan
        );
    }
}

pub(super) fn check_items(server: &Server, peers: &[Peer]) {
    let honest = peers.iter().filter(|it| it.is_honest());
    let mut sent = Vec::from_iter(honest.flat_map(|it| repeat_n(&it.plan.items, it.plan.streams)));
    let mut read = Vec::from_iter(&server.complete);
    sent.sort();
    read.sort();
    assert!(sent == read, "17 an item is lost: {sent:?} became {read:?}");
}

/// Checks a second in which all peers are silent. Only a shortage of memory is polled, once for all streams.
pub(super) fn check_idle(server: &mut Server, peers: &[Peer], now: Instant) {
    let node = server.endpoint.node();
    let polls = if node.memory().used() + 4 > node.memory().max() / 8 {
        50
    } else {
        0
    };
    (server.reader_wakeups, server.timer_wakeups) = (0, 0);
    server.advance(now + Duration::from_secs(1));
    let (readers, timers) = (server.reader_wakeups, server.timer_wakeups);
    assert!(
        readers == 0 && timers <= polls + peers.len() as u64,
        "17.7 silent peers keep the server awake: {readers} readers and {timers} timers"
    );
}

pub(super) fn check_leaks(server: &mut Server) {
    server.feed(|it| it.endpoint.node_mut().terminate_now(it.now));
    // The derived `Debug` output covers the accounts of credit and reservations too.
    let state = format!("{:?}", server.endpoint);
    let mut sums = state.split("Books { used: ").skip(1).peekable();
    assert!(
        sums.peek().is_some() && sums.all(|it| it.starts_with("0,")),
        "a charge is leaked"
    );
}
