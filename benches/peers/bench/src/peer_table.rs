//! Maps the id of a peer to the type that implements it.

/// Runs `$body` with the type that implements the peer as `$P`.
macro_rules! for_peer {
    ($id:expr, $P:ident => $body:expr) => {{
        use $crate::{cells::PeerId::*, peers::*};
        macro_rules! with {
            ($t:ty) => {{
                type $P = $t;
                $body
            }};
        }
        match $id {
            Raw => with!(framed::Framed),
            RawBatched => with!(batched::Batched),
            RawInline => with!(inline::Inline),
            RawCalls => with!(calls::Calls),
            #[cfg(feature = "full")]
            Tarpc => with!(tarpc::Tarpc<true>),
            #[cfg(feature = "full")]
            TarpcReady => with!(tarpc::Tarpc<false>),
            #[cfg(feature = "full")]
            TarpcCopy => with!(tarpc::Tarpc<true, true>),
            #[cfg(feature = "full")]
            GrpcUnary => with!(grpc::Unary),
            #[cfg(feature = "full")]
            GrpcStream => with!(grpc::Duplex),
            #[cfg(feature = "full")]
            Nats => with!(nats::Core),
            #[cfg(feature = "full")]
            NatsJetstream => with!(nats::JetStream),
            #[cfg(feature = "fastest")]
            Volo => with!(volo::Volo<false>),
            #[cfg(feature = "fastest")]
            VoloMultiplex => with!(volo::Volo<true>),
            #[cfg(feature = "fastest")]
            Zenoh => with!(zenoh::Zenoh),
            Mqtt | MqttNarrow => with!(mqtt::Publisher),
            MqttRpc => with!(mqtt::Requester),
            Nacp | NacpRelay => with!(nacp::Calls<true>),
            NacpStream => with!(nacp_stream::Duplex),
            NacpRaw => with!(nacp::Calls<false>),
            NacpSignal => with!(nacp::Signals<false>),
            NacpSignalAll => with!(nacp::Signals<true>),
            NacpDeflate => anyhow::bail!("{} only runs as a device", $id.name()),
            RawStream => anyhow::bail!("{} only carries bytes", $id.name()),
            NacpSpool | Sqlite | Append => anyhow::bail!("{} only stores records", $id.name()),
            Bullmq | BullmqPostgres | NacpJobs | NacpHub | NacpHubPostgres | NacpHubSecured => anyhow::bail!("{} only runs jobs", $id.name()),
            #[cfg(not(feature = "fastest"))]
            _ => anyhow::bail!("{} is not in this build", $id.name()),
        }
    }};
}
pub(crate) use for_peer;
