//! Decides how much one POST carries (specification, 14.1.6 and 14.1.7).

use std::time::Duration;

use nacp_proto::FrameHeader;
use tokio::time::Instant;

const FIRST_BYTES: usize = 16 << 10;
const MIN_BYTES: usize = 2 << 10;
/// The most that nginx accepts by default.
const MAX_BYTES: usize = 1 << 20;

/// A POST grows while it takes at most this much longer than the fastest, and shrinks if it takes four times as much.
const DELAY: Duration = Duration::from_millis(500);

/// The bytes that one POST should cause a server without backpressure to send. NASDK's ends the session at four times as many.
const MAX_CAUSED: u64 = 1 << 20;

/// The frames that must have passed for each further frame in a POST. An overflow costs minutes, and the first frames of a burst
/// may be ACKs or have late responses, so the growth is slow.
const EVIDENCE: u64 = 16;

/// After this long without a POST, the last responses say nothing of the next.
const PAUSE: Duration = Duration::from_millis(100);

/// Keeps a POST short in time, because a proxy may pass on nothing until it has the whole body.
#[derive(Debug)]
pub(super) struct Pace {
    max_bytes: usize,
    ceiling: usize,
    fastest: Duration,
    posted_at: Option<Instant>,
    window: Option<Window>,
}

/// Limits the frames of a POST, whose responses must all fit in the server's buffer.
#[derive(Debug, Default)]
struct Window {
    /// The recent frames that have caused little.
    passed: u64,
    /// The frames that began in the last POST.
    frames: u64,
    /// The total that had been received when it began.
    received: u64,
    /// The bytes of its last frame that were not in it.
    rest: usize,
}

impl Pace {
    /// Takes the size in bytes that a POST must not exceed, if one is known.
    pub(super) fn new(ceiling: Option<usize>) -> Self {
        let ceiling = ceiling.unwrap_or(MAX_BYTES).max(MIN_BYTES);
        Self {
            max_bytes: FIRST_BYTES.min(ceiling),
            ceiling,
            fastest: Duration::MAX,
            posted_at: None,
            window: None,
        }
    }

    /// Takes care of a server that has no backpressure.
    pub(super) fn protect_server(&mut self) {
        self.window = Some(Window::default());
    }

    /// Returns how many bytes may wait for the next POST.
    pub(super) const fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// Returns how many of the `unsent` bytes, at least one, go into the next POST. `received` is the session's total.
    pub(super) fn cut(&mut self, now: Instant, received: u64, unsent: &[u8]) -> usize {
        let unsent = &unsent[..unsent.len().min(self.max_bytes)];
        let has_paused = self.posted_at.is_none_or(|at| now >= at + PAUSE);
        match &mut self.window {
            Some(window) => window.cut(has_paused, received, unsent),
            None => unsent.len(),
        }
    }

    pub(super) fn handle_posted(&mut self, now: Instant, size: usize, took: Duration) {
        (self.posted_at, self.fastest) = (Some(now), self.fastest.min(took));
        let delay = took.saturating_sub(self.fastest);
        if delay > 4 * DELAY {
            self.max_bytes = (self.max_bytes / 2).max(MIN_BYTES);
        } else if delay <= DELAY && size > self.max_bytes / 2 {
            self.max_bytes = (self.max_bytes * 2).min(self.ceiling);
        }
    }
}

impl Window {
    fn cut(&mut self, has_paused: bool, received: u64, unsent: &[u8]) -> usize {
        let caused = received.saturating_sub(self.received).max(1);
        let fitting = self.frames.saturating_mul(MAX_CAUSED) / caused;
        let passed = match has_paused {
            true => 0,
            false => (self.passed).min(fitting.saturating_sub(1).saturating_mul(EVIDENCE)),
        };
        let allowed = 1 + passed / EVIDENCE;
        let (mut end, mut frames) = (self.rest, 0);
        while frames < allowed && end < unsent.len() {
            let header = unsent[end..].first_chunk().map(FrameHeader::parse);
            let size = match header {
                Some(Ok(header)) => FrameHeader::LEN + header.body_len() as usize,
                // The rest of this header follows before the next POST.
                None if end > 0 => break,
                // These bytes are no frames, so any cut will do.
                Some(Err(_)) | None => unsent.len() - end,
            };
            (end, frames) = (end.saturating_add(size), frames + 1);
        }
        // A limit that is not reached shrinks to what is used.
        let unused = if end < unsent.len() { 0 } else { allowed - 1 };
        *self = Self {
            passed: passed + frames - unused,
            frames,
            received,
            rest: end.saturating_sub(unsent.len()),
        };
        end.min(unsent.len())
    }
}

#[cfg(test)]
mod tests {
    use nacp_proto::MsgId;

    use super::*;

    /// Returns a frame of `size` bytes.
    fn frame(size: u32) -> Vec<u8> {
        let header = FrameHeader::new(MsgId([0; 16]), 0, size - 32, size - 32).unwrap();
        let mut frame = header.to_bytes().to_vec();
        frame.resize(size as usize, 0);
        frame
    }

    /// Returns the size of each POST to a server without backpressure that sends `response` bytes for each 100.
    fn posts(pace: &mut Pace, now: Instant, mut unsent: &[u8], response: u64) -> Vec<usize> {
        let (mut sizes, mut received) = (Vec::new(), 0);
        while !unsent.is_empty() {
            let size = pace.cut(now, received, unsent);
            pace.handle_posted(now, size, Duration::ZERO);
            (unsent, received) = (&unsent[size..], received + size as u64 / 100 * response);
            sizes.push(size);
        }
        sizes
    }

    fn protecting() -> Pace {
        let mut pace = Pace::new(None);
        pace.protect_server();
        pace
    }

    #[test]
    fn a_post_takes_at_most_seconds_on_any_link() {
        for (bytes_per_second, round_trip, kib) in [
            (100_000_000, 50, 1024),
            (100_000_000, 3000, 1024),
            (50_000, 100, 32),
            (1000, 100, 2),
        ] {
            let (mut pace, now) = (Pace::new(None), Instant::now());
            // The register comes first.
            let mut size = 200;
            for _ in 0..10 {
                let millis = round_trip + size as u64 * 1000 / bytes_per_second;
                pace.handle_posted(now, size, Duration::from_millis(millis));
                size = pace.max_bytes();
            }
            assert_eq!(size >> 10, kib, "{bytes_per_second} B/s");
        }
    }

    #[test]
    fn a_burst_begins_frame_by_frame_and_causes_at_most_a_mib_for_each_post() {
        let (burst, now) = (frame(100).repeat(200), Instant::now());
        let sizes = |response| posts(&mut protecting(), now, &burst, response);
        assert_eq!(sizes(100)[..24], [&[100; 16][..], &[200; 8]].concat());
        assert_eq!(sizes(100).iter().max(), Some(&1200));
        assert_eq!(sizes(256 << 10).iter().max(), Some(&400));
        assert_eq!(sizes(1 << 20), [100; 200]);
        assert_eq!(
            posts(&mut Pace::new(None), now, &burst, 1 << 20),
            [16_384, 3616]
        );
    }

    #[test]
    fn the_limit_on_frames_shrinks_with_little_use_and_after_a_pause() {
        let (mut pace, burst, now) = (protecting(), frame(100).repeat(200), Instant::now());
        posts(&mut pace, now, &burst, 0);
        for _ in 0..100 {
            posts(&mut pace, now, &frame(100), 0);
        }
        assert_eq!(pace.cut(now, 0, &burst), 200);
        assert_eq!(pace.cut(now + PAUSE, 0, &burst), 100);
    }

    #[test]
    fn frames_are_followed_across_posts() {
        let unsent = [frame(16_380), frame(40_000), frame(100), frame(100)].concat();
        let sizes = posts(&mut protecting(), Instant::now(), &unsent, 0);
        assert_eq!(sizes, [16_380, 32_768, 7332, 100]);
    }
}
