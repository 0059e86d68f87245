use super::{Known, Met};

/// Reasons that this version does not produce, but that older apps and logs contain.
pub(super) const RETIRED: &[Known] = &[
    Known {
        word: "self-exciting",
        met: Met::Answer,
        meaning: "A 0.1 app refused a subscription that would match its own notifies.",
        heals: "Not by itself.",
        advice: "subscribe to the event instead of the notifies that carry it",
    },
    Known {
        word: "unroutable-relay",
        met: Met::Send,
        meaning: "A 0.1 app sent a message through a gateway three times without an ACK.",
        heals: "When the destination reconnects to the gateway.",
        advice: "check that both apps are connected to the same gateway",
    },
    Known {
        word: "relay-retry",
        met: Met::Report,
        meaning: "A 0.1 app retransmitted a message through a gateway.",
        heals: "With the ACK, or after the third attempt.",
        advice: "if it repeats, see unroutable-relay",
    },
    Known {
        word: "multi-gateway-downgraded",
        met: Met::Report,
        meaning: "A 0.1 app treats its second gateway as an ordinary app.",
        heals: "When the first gateway's link is dropped.",
        advice: "upgrade the app to use several gateways",
    },
    Known {
        word: "source-faults",
        met: Met::Transport,
        meaning: "A 0.1 app received 16 messages within 60 s from an unregistered or forged sender.",
        heals: "Not by itself.",
        advice: "register first, and send only under the registered AppId",
    },
    Known {
        word: "multi-gateway",
        met: Met::Register,
        meaning: "A 0.1 or NASDK app already has a gateway and refuses a second one.",
        heals: "When the first gateway's link is dropped.",
        advice: "disconnect the first gateway",
    },
    Known {
        word: "crossed",
        met: Met::Register,
        meaning: "Two 0.1 apps dialled each other at the same time; one connection is kept.",
        heals: "At once.",
        advice: "nothing to do",
    },
    Known {
        word: "incomplete-frame",
        met: Met::Here,
        meaning: "nacp-cli 0.1 received only part of a frame.",
        heals: "Not by itself.",
        advice: "check that the port belongs to a NACP app",
    },
    Known {
        word: "aborted",
        met: Met::Here,
        meaning: "Ctrl-C aborted a job of nacp-cli 0.1 that had already succeeded.",
        heals: "No recovery is needed.",
        advice: "nothing to do",
    },
    Known {
        word: "no-such-event",
        met: Met::Here,
        meaning: "The app does not declare the job that a benchmark of nacp-cli 0.1 needs.",
        heals: "Not by itself.",
        advice: "measure the app that `nacp-cli serve` runs",
    },
];
