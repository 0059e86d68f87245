use super::{Known, Met};

/// Of this program.
pub(super) const HERE: &[Known] = &[
    Known {
        word: "unresolvable",
        met: Met::Here,
        meaning: "The host name has no address, or the resolver did not answer.",
        heals: "When DNS or the network recovers, if the name is correct.",
        advice: "check the spelling, /etc/hosts and the DNS server, or use an IP address",
    },
    Known {
        word: "connection-refused",
        met: Met::Here,
        meaning: "Nothing is listening on this port.",
        heals: "When the app is started.",
        advice: "check that the app is running on this port; `nacp-cli serve` starts a test server",
    },
    Known {
        word: "connect-timeout",
        met: Met::Here,
        meaning: "The connection attempt timed out without a response.",
        heals: "When the host or the network recovers.",
        advice: "check the address, that the host is up, and any firewall; or increase \
         --connect-timeout",
    },
    Known {
        word: "unreachable",
        met: Met::Here,
        meaning: "The operating system has no route to the address.",
        heals: "When the network is back.",
        advice: "check the address and this machine's network",
    },
    Known {
        word: "not-nacp",
        met: Met::Here,
        meaning: "A different protocol is served on this port; its first bytes identify it.",
        heals: "Not by itself.",
        advice: "this port belongs to another program; check the port number",
    },
    Known {
        word: "local",
        met: Met::Here,
        meaning: "A local error, such as a port in use, a full disk or an unreadable file.",
        heals: "Depends on the problem.",
        advice: "see the message",
    },
    Known {
        word: "interrupted",
        met: Met::Here,
        meaning: "The program received Ctrl-C or a termination signal.",
        heals: "No recovery is needed.",
        advice: "run it again",
    },
    Known {
        word: "usage",
        met: Met::Here,
        meaning: "The command line is invalid; no connection was attempted.",
        heals: "Not by itself.",
        advice: "nacp-cli COMMAND --help",
    },
    Known {
        word: "not-subscribed",
        met: Met::Here,
        meaning: "No app subscribed to the event before the timeout.",
        heals: "When an app subscribes.",
        advice: "the receiver must subscribe to the app id given by --as; increase --timeout to wait \
         longer",
    },
    Known {
        word: "too-slow",
        met: Met::Here,
        meaning: "A heartbeat took longer than --critical allows.",
        heals: "When the latency of the app or the network drops.",
        advice: "`nacp-cli probe` shows which stage is slow",
    },
    Known {
        word: "no-such-ability",
        met: Met::Here,
        meaning: "The app does not declare the requested ability.",
        heals: "Not by itself.",
        advice: "`nacp-cli ls` lists what the app offers",
    },
    Known {
        word: "no-such-job",
        met: Met::Here,
        meaning: "The app does not declare the job that this measurement needs.",
        heals: "Not by itself.",
        advice: "measure an app that `nacp-cli serve` runs",
    },
    Known {
        word: "ambiguous",
        met: Met::Here,
        meaning: "Several jobs match the given name.",
        heals: "When all of them but one have ended.",
        advice: "select the job by its key or id, which `nacp-cli jobs` lists",
    },
    Known {
        word: "regressed",
        met: Met::Here,
        meaning: "The measured figures are worse than the saved ones by more than --max-regress.",
        heals: "Not by itself.",
        advice: "repeat the benchmark on an idle machine to confirm the regression",
    },
    Known {
        word: "demo-failed",
        met: Met::Here,
        meaning: "The demo observed a wrong result, or its worker exited unexpectedly.",
        heals: "Only if another program stopped or killed one of its processes.",
        advice: "run `nacp-cli demo --json -v` and attach its output to a bug report",
    },
    Known {
        word: "unhealthy",
        met: Met::Here,
        meaning: "The app cannot write its job store, and refuses new keyed jobs.",
        heals: "With the next successful write; the app keeps retrying.",
        advice: "check the free space and the permissions of the store",
    },
];
