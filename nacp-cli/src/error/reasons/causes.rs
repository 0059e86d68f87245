use super::{Known, Met};

/// Why a link changes its state. `no-route`, `limit-reached` and `terminated` mean what they mean as errors.
pub(super) const CAUSES: &[Known] = &[
    Known {
        word: "registered",
        met: Met::Link,
        meaning: "The link is online: a register, or an introduction through a gateway, succeeded.",
        heals: "No recovery is needed.",
        advice: "nothing to do",
    },
    Known {
        word: "disconnected",
        met: Met::Link,
        meaning: "The connection to the app, or to its gateway, ended.",
        heals: "When the app reconnects within the grace period.",
        advice: "check that the app is running, and the idle timeouts of any firewall or load balancer",
    },
    Known {
        word: "fault",
        met: Met::Link,
        meaning: "This side closed the connection because of a fault of the peer, such as an invalid message.",
        heals: "With the next connection, unless the fault repeats.",
        advice: "run with -v to log the fault's reason",
    },
    Known {
        word: "ack-timeout",
        met: Met::Link,
        meaning: "A message was not acknowledged in time, by default 10 s, so the link went offline.",
        heals: "When the app reconnects within the grace period.",
        advice: "check whether the app is hung or suspended, or its network is down",
    },
    Known {
        word: "heartbeat-timeout",
        met: Met::Link,
        meaning: "A heartbeat was not answered in time, so the link went offline.",
        heals: "When the app reconnects within the grace period.",
        advice: "check whether the app is hung or suspended, or its network is down",
    },
    Known {
        word: "beat-timeout",
        met: Met::Link,
        meaning: "How `watch` spells heartbeat-timeout: a heartbeat was not answered in time.",
        heals: "When the app reconnects within the grace period.",
        advice: "check whether the app is hung or suspended, or its network is down",
    },
    Known {
        word: "reintroduced",
        met: Met::Link,
        meaning: "An app behind a gateway may have lost its session, which an introduction is checking.",
        heals: "When the app answers the introduction.",
        advice: "wait; if it repeats, check the app's connection to its gateway",
    },
    Known {
        word: "grace-ended",
        met: Met::Link,
        meaning: "The link was offline for its whole grace period, by default 120 s, and was dropped with its queues.",
        heals: "The next connection starts a new session.",
        advice: "retry the failed calls if they are idempotent; a longer grace period outlasts longer outages",
    },
    Known {
        word: "unregistered",
        met: Met::Link,
        meaning: "The other side left in an orderly way, so the link was dropped.",
        heals: "The next connection starts a new session.",
        advice: "start the app again if it should be running",
    },
    Known {
        word: "disconnecting",
        met: Met::Link,
        meaning: "This side left in an orderly way, so the link was dropped.",
        heals: "No recovery is needed.",
        advice: "nothing to do",
    },
    Known {
        word: "expired",
        met: Met::Link,
        meaning: "The connection was closed because its admission had expired, as a token does.",
        heals: "When the app reconnects with a valid credential.",
        advice: "renew the app's credential",
    },
    Known {
        word: "principal-changed",
        met: Met::Link,
        meaning: "The app was admitted as another user. Its session was dropped, so that nothing queued for one user reaches or acts as the other.",
        heals: "A new session starts immediately.",
        advice: "repeat the calls that the new user wants; give each user an app id of their own",
    },
];
