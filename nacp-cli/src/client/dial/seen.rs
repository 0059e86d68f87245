use std::net::SocketAddr;
use std::time::Instant;

use nacp::ConnectError;
use nacp::connection::ConnectStage;
use nacp::monitor::{PeerInfo, Report};
use nacp::proto::{AppId, Inbound};
use nacp::transport::{Address, Close, Sender};
use serde::Deserialize;

/// Close reasons that indicate a network problem rather than a protocol violation.
const OF_THE_LINE: [&str; 3] = ["transport-error", "write-stalled", "reassembly-timeout"];

/// What the library has reported about the latest connection.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) began: Option<Instant>,
    pub(crate) proxy: Option<Address>,
    pub(crate) tunnelled: Option<Instant>,
    pub(crate) resolved: Option<Resolved>,
    pub(crate) connected: Option<Connected>,
    /// Whether the other side has acknowledged the register.
    pub(crate) is_acknowledged: bool,
    pub(crate) answer: Option<Answer>,
    /// The protocol version in that answer, as `MAJOR.MINOR`.
    pub(crate) version: Option<String>,
    pub(crate) offers_compression: bool,
    /// The fault of the other side for which a connection was closed.
    pub(crate) fault: Option<&'static str>,
    /// The app or gateway that has admitted us, and that the library redials.
    pub(super) admitted_by: Option<AppId>,
    /// Why it has refused a redial, if only other settings can help.
    pub(super) refusal: Option<String>,
    /// How many connections were dialled, and how many have ended.
    dialled: u32,
    ended: u32,
}

#[derive(Debug)]
pub(crate) struct Resolved {
    pub(crate) at: Instant,
    pub(crate) addrs: Vec<SocketAddr>,
}

#[derive(Debug)]
pub(crate) struct Connected {
    pub(crate) at: Instant,
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) local: Option<SocketAddr>,
    sender: Sender,
}

/// The answer to the register.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) at: Instant,
    pub(crate) app: AppId,
    /// The app's register information, or its reason for refusing.
    pub(crate) outcome: Result<PeerInfo, String>,
}

impl Seen {
    pub(super) fn reached(&mut self, stage: ConnectStage) {
        let at = Instant::now();
        match stage {
            ConnectStage::Dialling => {
                *self = Self {
                    began: Some(at),
                    dialled: self.dialled,
                    ended: self.ended,
                    admitted_by: self.admitted_by.take(),
                    ..Self::default()
                }
            }
            ConnectStage::Proxied { proxy } => self.proxy = Some(proxy),
            ConnectStage::Tunnelled => self.tunnelled = Some(at),
            ConnectStage::Resolved { addrs } => self.resolved = Some(Resolved { at, addrs }),
            ConnectStage::Connected {
                remote,
                local,
                sender,
            } => {
                self.dialled += 1;
                self.connected = Some(Connected {
                    at,
                    remote: remote.and_then(|remote| remote.parse().ok()),
                    local,
                    sender,
                });
            }
            ConnectStage::Acknowledged => self.is_acknowledged = true,
            ConnectStage::Answered { app, answer } => {
                let outcome = answer.map_err(String::from);
                self.answer = Some(Answer { at, app, outcome });
            }
            ConnectStage::Registering | _ => {}
        }
    }

    /// Reads the protocol version and the offer of compression, which the decoded form of a response omits.
    pub(super) fn responded(&mut self, response: &Inbound) {
        #[derive(Deserialize)]
        struct Envelope {
            v: Version,
        }
        #[derive(Deserialize)]
        struct Version {
            major: u64,
            minor: u64,
        }
        let envelope = ciborium::from_reader(&response.bytes[..]).ok();
        self.version = envelope.map(|Envelope { v }| format!("{}.{}", v.major, v.minor));

        #[derive(Deserialize)]
        struct Offer {
            deflate: bool,
        }
        let payload = response.decoded.body().and_then(|body| body.payload());
        self.offers_compression =
            payload.is_some_and(|it| it.decode().is_ok_and(|it: Offer| it.deflate));
    }

    /// Records how connections end. A fault is reported before the disconnect.
    pub(super) fn reported(&mut self, report: &Report) {
        if let Report::PeerDisconnect { .. } = report {
            self.ended += 1;
        } else if let Report::PeerError { reason, .. } = report
            && !OF_THE_LINE.contains(reason)
        {
            self.fault = Some(reason);
        } else if let Report::RegisterError { from, reason, .. } = report
            && let Some(app) = &self.admitted_by
            && from.as_ref().is_none_or(|from| from == app)
            && ConnectError::Register(reason.clone()).is_refusal()
        {
            self.refusal = Some(reason.as_str().to_owned());
        }
    }

    /// Whether every connection that was dialled has ended.
    pub(super) const fn is_lost(&self) -> bool {
        self.ended >= self.dialled
    }

    /// Whether the other side refuses because it has an app of this name online.
    pub(super) fn is_in_use(&self) -> bool {
        let answer = self.answer.as_ref();
        answer.is_some_and(|answer| matches!(&answer.outcome, Err(why) if why == "appId-in-use"))
    }

    /// The other end, if it has said nothing that the protocol knows.
    pub(super) fn silent_remote(&self) -> Option<SocketAddr> {
        self.connected.as_ref()?.remote.filter(|_| self.is_silent())
    }

    /// Whether the register is neither acknowledged nor answered.
    pub(super) const fn is_silent(&self) -> bool {
        !self.is_acknowledged && self.answer.is_none()
    }

    /// Includes the connections of a parallel attempt in [`is_lost`](Self::is_lost).
    pub(super) const fn count_connections_of(&mut self, other: &Self) {
        self.dialled += other.dialled;
        self.ended += other.ended;
    }

    /// The stage under way, and since when.
    pub(crate) fn stage(&self) -> (&'static str, Option<Instant>) {
        match (&self.resolved, &self.connected) {
            (_, Some(connected)) => ("register", Some(connected.at)),
            (resolved, None) if self.proxy.is_some() && self.tunnelled.is_none() => {
                ("proxy", resolved.as_ref().map(|it| it.at).or(self.began))
            }
            (Some(resolved), None) => ("connect", self.tunnelled.or(Some(resolved.at))),
            (None, None) => ("resolve", self.began),
        }
    }

    /// Cuts the connection under the node, as a line that breaks.
    pub(crate) fn cut(&self) {
        if let Some(connected) = &self.connected {
            connected.sender.close(Close::Abort);
        }
    }
}
