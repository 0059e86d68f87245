//! Carries IP packets between two devices. Each direction is a drop-tail buffer, a link with a fixed rate, and a delay.

use std::{
    sync::{Arc, Mutex, MutexGuard, mpsc},
    thread,
    time::{Duration, Instant},
};

use tun_rs::SyncDevice;

use crate::proxy::sleep_until;

#[derive(Clone, Copy)]
pub struct Shape {
    /// Counts whole IP packets.
    pub bits_per_second: f64,
    /// With empty buffers.
    pub round_trip: Duration,
    /// How long the link takes to send a full buffer.
    pub buffer: Duration,
}

/// What the relay has seen in both directions.
#[derive(Clone, Copy, Default)]
pub struct Seen {
    /// When the client was last handed a SYN-ACK.
    pub established: Option<Instant>,
    pub dropped: u64,
    /// The most that a packet was delivered after its time, because the machine was busy.
    pub late: Duration,
}

#[derive(Clone, Default)]
pub struct Relay(Arc<Mutex<Seen>>);

impl Relay {
    /// Starts threads that last until the process exits.
    pub fn start(client: SyncDevice, server: SyncDevice, shape: Shape) -> Self {
        let (relay, client, server) = (Relay::default(), Arc::new(client), Arc::new(server));
        relay.carry(client.clone(), server.clone(), shape);
        relay.carry(server, client, shape);
        relay
    }

    pub fn seen(&self) -> Seen {
        *self.lock()
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().expect("no holder panics")
    }

    fn carry(&self, from: Arc<SyncDevice>, to: Arc<SyncDevice>, shape: Shape) {
        let (queue, queued) = mpsc::channel();
        let relay = self.clone();
        thread::spawn(move || {
            let (mut link, mut packet) = (Link::new(shape, Instant::now()), [0; 2048]);
            loop {
                let len = from.recv(&mut packet).expect("the device stays up");
                match link.arrival(Instant::now(), len) {
                    Some(due) => queue
                        .send((due, packet[..len].to_vec()))
                        .expect("the writer never ends"),
                    None => relay.lock().dropped += 1,
                }
            }
        });
        let relay = self.clone();
        thread::spawn(move || {
            for (due, packet) in queued {
                sleep_until(due);
                let (now, mut seen) = (Instant::now(), relay.lock());
                seen.late = seen.late.max(now - due);
                if is_syn_ack(&packet) {
                    seen.established = Some(now);
                }
                drop(seen);
                to.send(&packet).expect("the device stays up");
            }
        });
    }
}

struct Link {
    shape: Shape,
    /// When all that is in the buffer will have been sent.
    free: Instant,
}

impl Link {
    fn new(shape: Shape, now: Instant) -> Self {
        Link { shape, free: now }
    }

    /// When a packet that enters now reaches the other end, or `None` if the buffer has no room for it.
    fn arrival(&mut self, now: Instant, len: usize) -> Option<Instant> {
        let sending = Duration::from_secs_f64(8.0 * len as f64 / self.shape.bits_per_second);
        let sent = self.free.max(now) + sending;
        (sent - now <= self.shape.buffer).then(|| {
            self.free = sent;
            sent + self.shape.round_trip / 2
        })
    }
}

fn is_syn_ack(packet: &[u8]) -> bool {
    const SYN_ACK: u8 = 0x12;
    let is_tcp = packet[0] >> 4 == 4 && i32::from(packet[9]) == libc::IPPROTO_TCP;
    let header = usize::from(packet[0] & 0xf) * 4;
    is_tcp && packet[header + 13] & SYN_ACK == SYN_ACK
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_queue_until_the_buffer_is_full() {
        let (start, s) = (Instant::now(), Duration::from_secs);
        let shape = Shape {
            bits_per_second: 8_000.0,
            round_trip: s(20),
            buffer: s(2),
        };
        let mut link = Link::new(shape, start);
        let mut arrival = |at| {
            link.arrival(start + s(at), 1_000)
                .map(|due| (due - start).as_secs())
        };
        assert_eq!(
            [0, 0, 0, 1, 1, 9].map(&mut arrival),
            [Some(11), Some(12), None, Some(13), None, Some(20)]
        );
    }
}
