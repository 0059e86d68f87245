//! How a receiver sizes and renews its window (specification, 17.3.2).

use nacp_test_support::stream_peer::{BLOCKED, Segment, StreamPeer};

use super::hand::Job;

const KIB: u64 = 1 << 10;

/// The input of a job, whose items each take 1 KiB of the stream.
struct Upload {
    job: Job,
    sent: u64,
}

fn connect() -> StreamPeer {
    StreamPeer::with_limits(8 << 20, 1 << 30, |_, _| {})
}

impl Upload {
    fn open(peer: &mut StreamPeer) -> Self {
        Self {
            job: Job::served(peer),
            sent: 0,
        }
    }

    /// Sends so many items. The last segment has these flags.
    fn send(&mut self, peer: &mut StreamPeer, items: u64, flags: u8) {
        let item = [&[0, 0, 3, 252, 0x59, 3, 249][..], &[0; 1017]].concat();
        let end = self.sent + items;
        while self.sent < end {
            let count = (end - self.sent).min(32);
            let flags = if self.sent + count == end { flags } else { 0 };
            self.job
                .send(peer, flags, self.sent * KIB, &item.repeat(count as usize));
            self.sent += count;
        }
    }

    /// Reads until the reader has to wait.
    fn read(&self, peer: &mut StreamPeer) {
        while peer
            .endpoint
            .poll_items(peer.now, self.job.owner())
            .is_ready()
        {}
        peer.exchange();
    }

    /// Returns the credit beyond what has been sent, in KiB.
    fn ahead(&self, peer: &StreamPeer) -> u64 {
        let mut segments = peer.events.iter().rev().filter_map(Segment::of);
        segments.find(|it| it.id == self.job.id).unwrap().credit / KIB - self.sent
    }

    /// Uses up the credit, and returns what the reader then grants.
    fn exhaust(&mut self, peer: &mut StreamPeer, flags: u8) -> u64 {
        self.send(peer, self.ahead(peer), flags);
        self.read(peer);
        self.ahead(peer)
    }
}

#[test]
fn a_window_that_holds_up_both_ends_is_widened_sixteenfold() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    assert_eq!(upload.ahead(peer), 64);
    assert_eq!(
        [(); 2].map(|()| upload.exhaust(peer, BLOCKED)),
        [1024, 8192]
    );
}

#[test]
fn the_window_of_a_sender_without_the_flag_doubles() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    upload.read(peer);
    assert_eq!([(); 3].map(|()| upload.exhaust(peer, 0)), [128, 256, 512]);
}

#[test]
fn a_reader_that_is_behind_gets_no_wider_window() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    upload.send(peer, 64, BLOCKED);
    assert_eq!(upload.ahead(peer), 0);
    assert!(
        peer.endpoint
            .poll_items(peer.now, upload.job.owner())
            .is_ready()
    );
    peer.exchange();
    assert!(upload.ahead(peer) <= 64, "{}", upload.ahead(peer));
}

#[test]
fn the_flag_earns_no_more_than_sixteen_times_the_bytes_sent() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    let ahead = [(); 6].map(|()| {
        upload.send(peer, 1, BLOCKED);
        upload.read(peer);
        upload.ahead(peer)
    });
    assert_eq!(ahead, [63, 62, 61, 60, 80, 96]);
}

#[test]
fn a_large_window_is_renewed_when_a_thirty_second_is_free() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    upload.exhaust(peer, BLOCKED);
    upload.exhaust(peer, BLOCKED);
    let ahead = [255, 1].map(|items| {
        upload.send(peer, items, 0);
        upload.read(peer);
        upload.ahead(peer)
    });
    assert_eq!(ahead, [8192 - 255, 8192]);
}

#[test]
fn later_streams_start_with_the_widest_window_while_credit_is_spare() {
    let peer = &mut connect();
    let mut first = Upload::open(peer);
    first.exhaust(peer, BLOCKED);
    first.job.succeed(peer);
    let windows = Vec::from_iter((0..20).map(|_| Upload::open(peer).ahead(peer)));
    assert_eq!(windows[..6], [1024, 1024, 1024, 513, 257, 129]);
    assert_eq!(windows[10..], [64; 10]);
    let mut last = Upload::open(peer);
    assert_eq!(last.exhaust(peer, BLOCKED), 1024);
}

#[test]
fn widened_streams_that_fall_quiet_leave_a_full_window_for_another() {
    let peer = &mut connect();
    for _ in 0..40 {
        let mut quiet = Upload::open(peer);
        quiet.send(peer, 64, BLOCKED);
        quiet.read(peer);
    }
    let mut upload = Upload::open(peer);
    upload.read(peer);
    let windows = [(); 8].map(|()| upload.exhaust(peer, BLOCKED));
    // It only doubles, since they hold the spare credit.
    assert_eq!(windows[7], 8192);
}

#[test]
fn a_widened_window_covers_a_large_item_and_what_follows() {
    let peer = &mut connect();
    let mut upload = Upload::open(peer);
    upload.send(peer, 32, 0);
    let head = [0, 0, 0xff, 0xfc, 0x59, 0xff, 0xf9];
    upload.job.send(peer, 0, 32 * KIB, &head);
    upload.read(peer);
    upload
        .job
        .send(peer, BLOCKED, 32 * KIB + 7, &[0; (32 << 10) - 7]);
    upload.read(peer);
    assert_eq!(upload.ahead(peer), 1024);
}
