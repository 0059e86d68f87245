use super::{Known, Met};

/// Of connections and registers.
pub(super) const LINK: &[Known] = &[
    Known {
        word: "version-mismatch",
        met: Met::Transport,
        meaning: "The protocol versions are incompatible. On a connection: the frames are not NACT \
         version 1, or the peer is not a NACP app. In a register response: the peer's major \
         version is not 2, or one side is a release of nacp that the other no longer supports.",
        heals: "Not by itself.",
        advice: "check that the port belongs to a NACP app and that both sides speak NACP 2.x; upgrade the older one",
    },
    Known {
        word: "inflate-failed",
        met: Met::Transport,
        meaning: "Data on a compressed connection is corrupt.",
        heals: "Yes: the next connection starts afresh, and unacknowledged messages are replayed.",
        advice: "if it recurs, look for a proxy or a device that alters the stream, or use TLS",
    },
    Known {
        word: "bad-magic",
        met: Met::Transport,
        meaning: "A frame lacks the magic byte 0xCF: the data is not NACT, or the stream is out of sync.",
        heals: "Not by itself.",
        advice: "check that the port belongs to a NACP app and that no TLS or HTTP proxy alters the \
         stream",
    },
    Known {
        word: "frame-too-small",
        met: Met::Transport,
        meaning: "A frame's declared size is smaller than its 32-byte header.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "frame-too-large",
        met: Met::Transport,
        meaning: "A frame's declared size exceeds 2^31 bytes.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "frame-size-mismatch",
        met: Met::Transport,
        meaning: "A frame's actual length differs from its declared size.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "non-binary-frame",
        met: Met::Transport,
        meaning: "A WebSocket text message arrived; frames must be binary messages.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "send binary messages: in JavaScript, an ArrayBuffer or a Uint8Array",
    },
    Known {
        word: "frame-out-of-bounds",
        met: Met::Transport,
        meaning: "A frame's body reaches past the end of its message.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "overlapping-frame",
        met: Met::Transport,
        meaning: "A frame overlaps bytes of its message that were already received.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "total-size-changed",
        met: Met::Transport,
        meaning: "Two frames of one message declare different total sizes.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "report it to the app's authors",
    },
    Known {
        word: "reassembly-timeout",
        met: Met::Transport,
        meaning: "A partial message received no data for 30 s.",
        heals: "After a reconnect, if the network was slow.",
        advice: "check for a stalled sender or packet loss; raise `ReassemblyLimits::timeout` on very \
         slow networks",
    },
    Known {
        word: "decode-failed",
        met: Met::Transport,
        meaning: "A message is not a CBOR map, or lacks a valid type, id, from or to.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "check that the port belongs to a NACP app",
    },
    Known {
        word: "transport-error",
        met: Met::Transport,
        meaning: "The connection was reset, lost its route, or closed in the middle of a frame.",
        heals: "When the network or the app recovers; native apps reconnect automatically.",
        advice: "check that the app is running, and the idle timeouts of any firewall, NAT or load \
         balancer",
    },
    Known {
        word: "message-too-large",
        met: Met::Transport,
        meaning: "A message exceeds the receiver's limit: by default 1 GiB, or 1 MiB before \
         registration.",
        heals: "Not by itself.",
        advice: "send smaller messages, or raise `max_message_bytes` at the receiver",
    },
    Known {
        word: "write-stalled",
        met: Met::Transport,
        meaning: "The peer accepted and acknowledged no data for 30 s while writes were pending.",
        heals: "With the next connection, once the app reads again.",
        advice: "check whether the app is hung or suspended, or its network is down",
    },
    Known {
        word: "handshake-timeout",
        met: Met::Transport,
        meaning: "An inbound connection did not register within 5 s.",
        heals: "No recovery is needed: port scanners and TCP health checks cause this.",
        advice: "use `nacp-cli probe -q` for health checks instead of a bare TCP connect",
    },
    Known {
        word: "handshake-failed",
        met: Met::Transport,
        meaning: "The TLS or WebSocket handshake failed: a certificate was rejected, or the peer used \
         another protocol.",
        heals: "Not by itself.",
        advice: "check the listening app's log, which has the client's address and the cause",
    },
    Known {
        word: "unknown-issuer",
        met: Met::Transport,
        meaning: "The peer's certificate was not issued by a trusted CA.",
        heals: "Not by itself.",
        advice: "trust its CA with --ca FILE, or with --keys FOLDER if `nacp-cli keys` created it",
    },
    Known {
        word: "other-name",
        met: Met::Transport,
        meaning: "The peer's certificate names a different app or host.",
        heals: "Not by itself.",
        advice: "use the app id in the certificate: APP@tls://HOST:PORT",
    },
    Known {
        word: "distrusted",
        met: Met::Transport,
        meaning: "The peer does not trust the CA that issued our certificate.",
        heals: "Not by itself.",
        advice: "present a certificate that it trusts: --keys FOLDER --as NAME, or --cert FILE --key \
         FILE",
    },
    Known {
        word: "limit-reached",
        met: Met::Transport,
        meaning: "The app has reached its limit on connections, links, subscriptions, jobs or memory. \
         When memory is short, the largest consumer is evicted.",
        heals: "When load drops, peers leave, or their grace period (120 s) expires.",
        advice: "retry later, or raise the limit in the app's configuration; `nacp-cli console` shows \
         current usage",
    },
    Known {
        word: "appId-in-use",
        met: Met::Register,
        meaning: "Another live connection is registered under this app id, or it is the peer's own id.",
        heals: "When the other connection closes; apps retry every second. A native peer detects a \
         dead connection within 2 s (`takeover_probe`); a NASDK peer only when its \
         heartbeat fails, after up to 60 s.",
        advice: "choose another app id with --as: a prefix such as 'admin/*', if the app admits it, gives each \
         process its own. Or stop the other instance; if it has just exited, retry shortly",
    },
    Known {
        word: "unauthorized",
        met: Met::Register,
        meaning: "Authentication failed: the app id is not allowed, or its credential is missing or \
         wrong.",
        heals: "Not by itself.",
        advice: "use an allowed app id (--as), with its certificate (--keys) or credential \
         (--auth-file, or --http-headers-file at a URL)",
    },
    Known {
        word: "multi-gateway",
        met: Met::Register,
        meaning: "A NASDK app already has a gateway and refuses a second one.",
        heals: "When the first gateway's link is dropped.",
        advice: "disconnect the first gateway",
    },
    Known {
        word: "dual-gateway",
        met: Met::Register,
        meaning: "Both sides are gateways; gateways do not link to each other.",
        heals: "Not by itself.",
        advice: "connect as an ordinary app, or to one",
    },
    Known {
        word: "malformed",
        met: Met::Register,
        meaning: "A message's meta or payload is invalid for its type.",
        heals: "Not by itself: the sender violates the protocol.",
        advice: "compare the message with section 3 of the specification",
    },
    Known {
        word: "response-timeout",
        met: Met::Register,
        meaning: "The connection was established, but registration timed out.",
        heals: "Not by itself, unless the app was only busy.",
        advice: "check the app id: a NASDK app responds only to its own, so use APP@ADDRESS",
    },
    Known {
        word: "expect-mismatch",
        met: Met::Register,
        meaning: "A different app responded than the one in the target.",
        heals: "Not by itself.",
        advice: "use the id of the app that responded, or omit APP@ to accept any app",
    },
    Known {
        word: "transport-closed",
        met: Met::Register,
        meaning: "The peer closed the connection during registration.",
        heals: "When the app accepts connections again.",
        advice: "check that the port belongs to a NACP app, and the app's log for why it closed",
    },
    Known {
        word: "takeover-probe",
        met: Met::Register,
        meaning: "A second connection registered under an app id that is online, so the first is being \
         probed.",
        heals: "Within 2 s: either the new one is refused, or the old one goes offline.",
        advice: "nothing to do; if it repeats, two instances share one AppId",
    },
    Known {
        word: "session-lost",
        met: Met::Register,
        meaning: "The peer lost the link's state: it restarted, reached its memory limit, or its grace \
         period ended. Requests that it had acknowledged get no response, and their streams fail.",
        heals: "A new session starts immediately; lost requests are not retransmitted.",
        advice: "retry the failed calls if they are idempotent",
    },
];
