//! The peers and the workloads, and which combinations of them exist.

use std::{sync::LazyLock, time::Duration};

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Workload {
    /// Sequential request and response, 64 B.
    W1,
    /// The same with 64 in flight; its CPU time is W6.
    W2,
    /// One-way messages of 64 B, counted at the receiver.
    W3,
    /// Messages of 64 MiB, each acknowledged.
    W4,
    /// Memory of the serving side with 2,000 idle clients.
    W5,
    /// CPU time of W2's requests beside 10,000 idle clients.
    W7,
    /// CPU time of events to 10 subscribers, and to 1,000.
    W8,
    /// Requests from 1,000 connections, one in flight on each.
    W9,
    /// Writes per request at 100 requests a second.
    W10,
    /// W2 with a handler that computes for 1 ms.
    W11,
    /// An upload in chunks of 256 KiB.
    S1,
    /// 200 rows, and an upload, at a round trip of 20 ms.
    S2,
    /// Peak memory during an upload of 10 GiB to a slower reader.
    S3,
    /// Memory of 10,000 idle streams on one connection.
    S4,
    /// Sequential calls beside an upload on their connection.
    S5,
    /// S2 at a round trip of 100 ms.
    S6,
    /// A download of 1 MiB at 100 ms, after one of 16 MiB.
    S7,
    /// Calls beside a download at 10 Mbit/s and 100 ms, with a buffer of 1 s. Needs root.
    N1,
    /// A download in the 2 s after a reconnect at 100 Mbit/s and 100 ms. Needs root.
    N2,
    /// N1 with BBR instead of CUBIC. Needs root.
    N3,
    /// Changes of a value with 10,000 watchers on their own connections.
    V1,
    /// The same with all watchers on one connection.
    V2,
    /// 10,000 clients reconnect over TLS to a server that was killed and restarted.
    F1,
    /// Bytes and packets of a small call over TLS.
    F2,
    /// Bytes and packets of an idle hour over TLS.
    F3,
    /// F3 with a heartbeat every 10 minutes.
    F4,
    /// Calls that return 1, 50 and 2,000 structs, and a stream of them, in the deployed setup.
    R1,
    /// Bytes of a device's records, calls and notifies in the deployed setup.
    C1,
    /// That device's backlog at 16 kB/s and 600 ms, and calls beside it. Needs root.
    C2,
    /// Memory of that server with 2,000 idle devices.
    C3,
    /// A download of random chunks at 100 Mbit/s and 100 ms. Needs root.
    C4,
    /// Calls and that download on loopback.
    C5,
    /// Durable records from one sender, with a sync for each.
    D1,
    /// Durable records from 64 senders.
    D2,
    /// Draining 1,000,000 records on loopback.
    D3,
    /// Draining at a round trip of 100 ms.
    D4,
    /// Bytes written to the device for each record that is sent and removed.
    D5,
    /// A spool with 10,000,000 records waiting, and one with 1,000.
    D6,
    /// Calls beside a backlog that drains at 16 kB/s and 600 ms. Needs root.
    D7,
    /// D7 at 1 Mbit/s and 100 ms. Needs root.
    D8,
    /// Durable jobs, one at a time.
    J1,
    /// Durable jobs from 64 concurrent callers.
    J2,
    /// J2 with random keys.
    J3,
    /// J2 with a worker that runs one job at a time.
    J4,
    /// A hub with 1,000,000 jobs queued, and one with 1,000.
    J5,
    /// A hub that retains 1,000,000 finished jobs.
    J6,
    /// J3 from 20 users, through an HTTP server.
    J7,
}

impl Workload {
    pub fn needs_streams(self) -> bool {
        (Workload::S1..=Workload::N3).contains(&self)
    }

    pub fn needs_path(self) -> bool {
        (Workload::N1..=Workload::N3).contains(&self) || self.drains_slowly()
    }

    pub fn drains_slowly(self) -> bool {
        matches!(self, Workload::D7 | Workload::D8)
    }

    pub fn needs_watches(self) -> bool {
        matches!(self, Workload::V1 | Workload::V2)
    }

    pub fn needs_fleet(self) -> bool {
        (Workload::F1..=Workload::F4).contains(&self)
    }

    pub fn is_deployed(self) -> bool {
        (Workload::R1..=Workload::C5).contains(&self)
    }

    pub fn needs_spool(self) -> bool {
        (Workload::D1..=Workload::D8).contains(&self)
    }

    pub fn runs_jobs(self) -> bool {
        self >= Workload::J1
    }

    /// The longest that one cell may run.
    pub fn limit(self) -> Duration {
        let is_long =
            self.needs_spool() || self.needs_fleet() || self.is_deployed() || self >= Workload::J5;
        Duration::from_secs(if is_long { 1800 } else { 120 })
    }

    pub fn name(self) -> &'static str {
        match self {
            Workload::W1 => "w1",
            Workload::W2 => "w2",
            Workload::W3 => "w3",
            Workload::W4 => "w4",
            Workload::W5 => "w5",
            Workload::W7 => "w7",
            Workload::W8 => "w8",
            Workload::W9 => "w9",
            Workload::W10 => "w10",
            Workload::W11 => "w11",
            Workload::S1 => "s1",
            Workload::S2 => "s2",
            Workload::S3 => "s3",
            Workload::S4 => "s4",
            Workload::S5 => "s5",
            Workload::S6 => "s6",
            Workload::S7 => "s7",
            Workload::N1 => "n1",
            Workload::N2 => "n2",
            Workload::N3 => "n3",
            Workload::V1 => "v1",
            Workload::V2 => "v2",
            Workload::F1 => "f1",
            Workload::F2 => "f2",
            Workload::F3 => "f3",
            Workload::F4 => "f4",
            Workload::R1 => "r1",
            Workload::C1 => "c1",
            Workload::C2 => "c2",
            Workload::C3 => "c3",
            Workload::C4 => "c4",
            Workload::C5 => "c5",
            Workload::D1 => "d1",
            Workload::D2 => "d2",
            Workload::D3 => "d3",
            Workload::D4 => "d4",
            Workload::D5 => "d5",
            Workload::D6 => "d6",
            Workload::D7 => "d7",
            Workload::D8 => "d8",
            Workload::J1 => "j1",
            Workload::J2 => "j2",
            Workload::J3 => "j3",
            Workload::J4 => "j4",
            Workload::J5 => "j5",
            Workload::J6 => "j6",
            Workload::J7 => "j7",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerKind {
    Nats,
    Mosquitto,
    Redis,
    Postgres,
    /// A nacp gateway.
    Gateway,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum PeerId {
    /// Length-delimited frames, one write each: the practical floor
    Raw,
    /// A writer task that joins what is queued, a reader that parses all it read
    RawBatched,
    /// Reads, answers all and writes in one task: the ceiling of pipelining
    RawInline,
    /// raw-batched under an API of one future for each call
    RawCalls,
    /// Unframed bytes with the window of the streams: the ceiling of an upload at a distance
    RawStream,
    /// tarpc over TCP with its bincode transport, and a handler that awaits
    Tarpc,
    /// The same with a handler that returns at once
    TarpcReady,
    /// tarpc with a payload that the caller must copy, because it only borrows it
    TarpcCopy,
    /// tonic, unary calls
    GrpcUnary,
    /// tonic, one bidirectional stream
    GrpcStream,
    /// NATS request and reply, publish and subscribe
    Nats,
    /// NATS JetStream in memory, acknowledged publishing
    NatsJetstream,
    /// volo-thrift with a connection for each call in flight
    Volo,
    /// volo-thrift with all calls on one connection
    VoloMultiplex,
    /// zenoh's puts to a subscriber
    Zenoh,
    /// MQTT QoS 1 publishing, acknowledged by mosquitto
    Mqtt,
    /// The same with a window of 20 instead of 100
    MqttNarrow,
    /// MQTT QoS 1 request and response over two topics
    MqttRpc,
    /// Typed nacp requests with a timeout and a handler that awaits; events to a subscriber
    Nacp,
    /// nacp with `compress` on both sides
    NacpDeflate,
    /// Untyped nacp requests with a handler that returns at once
    NacpRaw,
    /// Typed nacp requests through a gateway
    NacpRelay,
    /// nacp signals to a job, acknowledged, with a future each
    NacpSignal,
    /// The same through `Job::signal_all`
    NacpSignalAll,
    /// nacp's typed streams
    NacpStream,
    /// nacp-spool
    NacpSpool,
    /// A table in SQLite, with WAL and `synchronous=FULL`
    Sqlite,
    /// Appends with `fdatasync`: the floor of a spool
    Append,
    /// BullMQ on Redis with `appendfsync always`
    Bullmq,
    /// BullMQ on PostgreSQL
    BullmqPostgres,
    /// nacp jobs in the worker's own store
    NacpJobs,
    /// nacp jobs through a hub with a file
    NacpHub,
    /// The same on PostgreSQL
    NacpHubPostgres,
    /// nacp-hub with TLS, a policy, rights and a header
    NacpHubSecured,
}

impl PeerId {
    pub fn runs_jobs(self) -> bool {
        self >= PeerId::Bullmq
    }

    /// Whether it belongs among the peers of this kind of workload: messages, spools or jobs.
    pub fn suits(self, workload: Workload) -> bool {
        let spools = (PeerId::NacpSpool..=PeerId::Append).contains(&self);
        self.runs_jobs() == workload.runs_jobs()
            && (spools == workload.needs_spool()
                || matches!(self, PeerId::Mqtt | PeerId::MqttNarrow))
    }

    /// Whether it is built only with the feature `full`.
    fn needs_full_build(self) -> bool {
        (PeerId::Tarpc..=PeerId::NatsJetstream).contains(&self) || self.runs_jobs()
    }

    /// The other system that does the most similar work, for one of nacp's.
    pub fn counterpart(self, workload: Workload) -> Option<PeerId> {
        match self {
            PeerId::Nacp if workload.needs_watches() => Some(PeerId::Mqtt),
            PeerId::Nacp if workload.needs_fleet() => Some(PeerId::MqttRpc),
            PeerId::Nacp | PeerId::NacpDeflate
                if matches!(workload, Workload::C1 | Workload::C2) =>
            {
                Some(PeerId::Mqtt)
            }
            PeerId::NacpDeflate => Some(PeerId::Nacp),
            PeerId::Nacp => Some(PeerId::Tarpc),
            PeerId::NacpSpool if matches!(workload, Workload::D3 | Workload::D4) => {
                Some(PeerId::Mqtt)
            }
            PeerId::NacpSpool if workload.drains_slowly() => Some(PeerId::Mqtt),
            PeerId::NacpSpool => Some(PeerId::Sqlite),
            PeerId::NacpStream => Some(PeerId::GrpcStream),
            PeerId::NacpRaw => Some(PeerId::TarpcReady),
            PeerId::NacpRelay => Some(PeerId::Nats),
            PeerId::NacpSignal | PeerId::NacpSignalAll => Some(PeerId::NatsJetstream),
            PeerId::NacpJobs
            | PeerId::NacpHub
            | PeerId::NacpHubPostgres
            | PeerId::NacpHubSecured => Some(PeerId::Bullmq),
            _ => None,
        }
    }

    pub fn name(self) -> &'static str {
        static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
            let value = |id: &PeerId| id.to_possible_value().expect("no peer is hidden");
            PeerId::value_variants()
                .iter()
                .map(|id| value(id).get_name().to_owned())
                .collect()
        });
        &NAMES[self as usize]
    }

    pub fn broker(self) -> Option<BrokerKind> {
        match self {
            PeerId::Nats | PeerId::NatsJetstream => Some(BrokerKind::Nats),
            PeerId::Mqtt | PeerId::MqttNarrow | PeerId::MqttRpc => Some(BrokerKind::Mosquitto),
            PeerId::NacpRelay => Some(BrokerKind::Gateway),
            _ => None,
        }
    }

    /// How many requests W2 makes.
    pub fn pipelined_calls(self) -> u64 {
        if self == PeerId::GrpcUnary || self.broker().is_some() {
            50_000
        } else {
            200_000
        }
    }

    /// How many messages W3 sends.
    pub fn one_way_messages(self) -> u64 {
        match self {
            PeerId::NatsJetstream | PeerId::Mqtt => 100_000,
            _ => 500_000,
        }
    }

    /// Why the peer has no such cell.
    pub fn skip(self, workload: Workload) -> Option<&'static str> {
        use PeerId::*;
        match (self, workload) {
            _ if (self.needs_full_build() || workload.needs_fleet() || workload.is_deployed())
                && !cfg!(feature = "full") =>
            {
                Some("it is not in a minimal build")
            }
            (Volo | VoloMultiplex | Zenoh, _) if !cfg!(feature = "fastest") => {
                Some("it is built only with --fastest")
            }
            (Volo | VoloMultiplex, Workload::W1 | Workload::W2 | Workload::W9) => None,
            (Volo | VoloMultiplex, _) => Some("it is set up only for small calls"),
            (Zenoh, Workload::W3) => None,
            (Zenoh, _) => Some("it is set up only for one-way messages"),
            _ if !self.suits(workload) => {
                Some("message, spool and job workloads have separate peers")
            }
            (Nacp | NacpDeflate, _) if workload.is_deployed() => None,
            (Mqtt, Workload::C1 | Workload::C2) | (Tarpc | GrpcUnary, Workload::R1) => None,
            _ if workload.is_deployed() => Some("it has no deployed setup for this"),
            (NacpDeflate, _) => Some("only the deployed setup compresses"),
            (NacpSpool | Mqtt | MqttNarrow, _) if workload.drains_slowly() => None,
            (MqttNarrow, _) => Some("it only shows what the window changes on a slow link"),
            (Nats, Workload::F4) => Some("only nacp and mqtt-rpc are set up for a metered link"),
            (Nacp | MqttRpc | Nats, _) if workload.needs_fleet() => None,
            _ if workload.needs_fleet() => Some("only nacp, mqtt-rpc and nats are set up with TLS"),
            (RawStream, Workload::S2 | Workload::S6) => None,
            (RawStream, _) => Some("it only shows what the proxy allows an upload"),
            (NacpSpool, _) | (Mqtt, Workload::D3 | Workload::D4) => None,
            (_, Workload::D6) => Some("it compares the spool with itself"),
            (Sqlite | Append, Workload::D3 | Workload::D4 | Workload::D7 | Workload::D8) => {
                Some("it delivers nothing")
            }
            (Mqtt, _) if workload.needs_spool() => Some("its client stores nothing on disk"),
            (Bullmq | BullmqPostgres | NacpJobs, Workload::J5 | Workload::J6) => {
                Some("it measures the hub")
            }
            (NacpJobs, Workload::J7) => Some("it measures a service whose jobs are at a hub"),
            (NacpHubSecured, Workload::J5 | Workload::J6) => Some("its store is nacp-hub's"),
            (GrpcStream, Workload::N2) => Some("its streams end with their connection"),
            (NacpStream | GrpcStream, _) if workload.needs_streams() => None,
            _ if workload.needs_streams() => Some("it has no streams"),
            (Nacp, Workload::V1 | Workload::V2) | (Mqtt, Workload::V1) => None,
            (Mqtt, Workload::V2) => Some("a connection subscribes to a topic only once"),
            _ if workload.needs_watches() => Some("only nacp and mqtt watch a value"),
            (Tarpc | TarpcReady | TarpcCopy, Workload::W3) => {
                Some("every tarpc call has a response, so this is W2")
            }
            (GrpcUnary, Workload::W3) => {
                Some("every unary call has a response; grpc-stream streams one way")
            }
            (Nacp | NacpRelay | Tarpc | TarpcCopy | GrpcUnary | Nats, Workload::W11) => None,
            (_, Workload::W11) => Some("its requests share one task"),
            (MqttRpc, Workload::W3) => Some("the one-way path is mqtt's"),
            (Nacp | NacpRelay | Nats, Workload::W8) => None,
            (NacpRaw | NacpStream | NacpSignal | NacpSignalAll, Workload::W8) => {
                Some("events are nacp's")
            }
            (NatsJetstream | Mqtt | MqttRpc, Workload::W8) => {
                Some("nats shows what events through a broker take")
            }
            (_, Workload::W8) => Some("it has no subscriptions"),
            (GrpcStream, Workload::W5 | Workload::W7) => {
                Some("the same idle HTTP/2 connection as grpc-unary")
            }
            (NatsJetstream, Workload::W5 | Workload::W7) => {
                Some("the same idle connection as nats")
            }
            (MqttRpc, Workload::W5 | Workload::W7) => Some("the same idle connection as mqtt"),
            (NacpRaw | NacpStream | NacpSignal | NacpSignalAll, Workload::W5 | Workload::W7) => {
                Some("the same idle connection as nacp")
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_peer_is_named_as_on_the_command_line() {
        for &peer in <PeerId as clap::ValueEnum>::value_variants() {
            let parsed = <PeerId as clap::ValueEnum>::from_str(peer.name(), false);
            assert_eq!(parsed, Ok(peer));
        }
    }
}
