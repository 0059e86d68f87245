//! One connection: its registration state, lanes and acceptance counters.

mod acks;
mod buffers;
mod notices;
mod transfers;
mod turns;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};
use nacp_proto::{
    Accepted, Account, AppId, Body, Close, Compact, Encoded, Lane, Message, MessageId, Register,
};
use nacp_queue::Place;

use crate::ids::{DialId, LinkKey, PeerId};
use crate::out::{self, Out};
use crate::relay_window::RelayWindow;
use crate::timers::{Alarm, Timer};
use crate::user::Notice;
use crate::{AuthorizeId, Source, Terms, Transmit};
use acks::Acks;
pub(crate) use acks::{Ack, MAX_JOINED_ACKS, MAX_OVERTAKEN};
use buffers::Buffers;
pub(crate) use buffers::QUEUE_PROBE;
pub(crate) use notices::{Naming, SENDER};
pub use transfers::TRANSFER_PAUSE;
use transfers::Transfers;
pub(crate) use transfers::{RECEIPT, is_within, receipt_validity};
use turns::{Bulk, Turns};

/// Bytes that a peer may have submitted and unaccepted, or one larger message alone.
const WINDOW: u64 = 4 << 20;

/// Unaccepted messages of the control lane before the peer is read no more: it asks and does not listen.
const MAX_CONTROL: u64 = 4096;

/// Bytes of messages of the control lane that one app may have waiting at another's peer, who pays for them.
const MAX_RELAYED_CONTROL: u64 = 1 << 20;

/// Bytes kept beside a register that waits for its answer.
const MAX_KEPT: u64 = 1 << 20;

/// A connection that accepts no relayed message for this long counts as stalled when memory is short.
const STALLED: Duration = Duration::from_secs(1);

/// The parent id of the ACK that announces the close of an expired connection. An app that does not know it ignores it.
pub(crate) const EXPIRY: MessageId = MessageId::sequenced(out::NO_PLACE, 2);

/// How far a peer has come.
#[derive(Debug)]
pub(crate) enum Stage {
    /// Accepted; nothing has come yet that counts.
    New,
    /// Dialled; our register is unanswered.
    Dialled { dial: DialId, register: MessageId },
    /// Its register awaits the policy, or the probe of the app's existing connection.
    Applying(Box<Applicant>),
    /// It belongs to the app of a link.
    Bound(LinkKey),
    /// Its app has unregistered; it is closed when so much of the control lane is accepted.
    Unregistered { link: LinkKey, control: u64 },
}

/// An app whose register waits.
#[derive(Debug, Clone)]
pub(crate) struct Applicant {
    pub(crate) app: AppId,
    /// The register's message id.
    pub(crate) id: MessageId,
    pub(crate) register: Register,
    pub(crate) is_acked: bool,
    /// What the policy is asked about it, until it has answered.
    pub(crate) asked: Option<AuthorizeId>,
    /// Whether the policy has admitted it as a gateway of ours.
    pub(crate) is_our_gateway: bool,
    /// Whether its terms are newer than the decision that is pending.
    pub(crate) is_revised: bool,
    pub(crate) terms: Terms,
}

impl Applicant {
    pub(crate) fn new(app: AppId, id: MessageId, register: Register, terms: Terms) -> Self {
        Self {
            app,
            id,
            register,
            is_acked: false,
            asked: None,
            is_our_gateway: false,
            is_revised: false,
            terms,
        }
    }
}

/// What a transport was given in the bulk lane and has not accepted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Submitted {
    pub(crate) bytes: u64,
    pub(crate) of: Submitter,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Submitter {
    /// A record of a link's outbox, handed over on one of its connections.
    Record {
        link: LinkKey,
        place: Place,
        connection: u32,
    },
    /// A message that the app of this link has sent to another app.
    Relayed(LinkKey),
    /// A message that no outbox holds.
    Node,
}

/// What was sent in the control lane.
#[derive(Debug, Clone, Copy)]
enum Control {
    /// A heartbeat of this link: its acceptance starts the ACK limit.
    Heartbeat(LinkKey),
    /// A message of so many bytes that the app of this link has sent to another app.
    Relayed(LinkKey, u64),
}

/// What one app has waiting at another's peer.
#[derive(Debug, Clone, Copy, Default)]
struct Relayed {
    bytes: u64,
    /// Messages of the control lane, and their bytes.
    control: u64,
    control_bytes: u64,
    /// The count of accepted bulk messages, and when a relay first saw that count.
    progress: Option<(u64, Instant)>,
}

/// The messages that arrived beside a register. They stay undecoded, so that an unauthenticated peer cannot amplify its memory use.
#[derive(Debug, Default)]
struct Kept {
    messages: VecDeque<Bytes>,
    bytes: u64,
}

#[derive(Debug)]
pub(crate) struct Peer {
    id: PeerId,
    source: Source,
    is_dialled: bool,
    /// Whether its other end is on this machine.
    is_local: bool,
    /// Whether a web page or an HTTP client has opened it.
    is_web: bool,
    /// The last sender notices that a gateway has sent on it, which both ends remember alike (specification, 20.4.3).
    notices: VecDeque<Notice>,
    /// Whether it carries HTTP requests.
    is_visitor: bool,
    /// What it makes us keep.
    account: Account,
    stage: Stage,
    sent: Accepted,
    accepted: Accepted,
    bulk: VecDeque<Submitted>,
    /// The bytes of those messages.
    unaccepted_bytes: u64,
    /// Whether either end is a gateway, so that it carries the messages of several apps.
    is_shared: bool,
    /// The messages of the bulk lane that wait for their turn, if any.
    turns: Option<Box<Turns>>,
    buffers: Buffers,
    /// Bytes of the bulk lane that are unaccepted and no relayed ones.
    own_bytes: u64,
    /// What is to be known when the control lane is accepted so far.
    control: VecDeque<(u64, Control)>,
    /// What the apps of other links have sent here and is not accepted.
    relayed: HashMap<LinkKey, Relayed>,
    relayed_control: u64,
    /// What its app has announced, if that is a gateway.
    relay_window: RelayWindow,
    /// What compression has saved, which the transport counts. Set once the peer may compress.
    saved: Option<Arc<AtomicI64>>,
    is_compressed: bool,
    /// Links with something to send, in turn, each once.
    line: VecDeque<LinkKey>,
    /// The links in `line`. One that has been alone there is left out, so a direct connection never hashes.
    in_line: HashSet<LinkKey>,
    acks: Option<Acks>,
    awaits_ack_timer: bool,
    has_compact_acks: bool,
    kept: Option<Box<Kept>>,
    is_paused: bool,
    /// Whether a gateway does not read it, because the destination of its messages is behind.
    is_held: bool,
    /// Whether its link is offline until something arrives on it.
    is_silent: bool,
    transfers: Option<Box<Transfers>>,
    /// When a peer that is not bound is given up, or the admission of a bound one expires.
    limit: Option<Instant>,
    alarm: Alarm,
}

impl Peer {
    pub(crate) fn new(id: PeerId, source: Source, account: Account) -> Self {
        Self {
            id,
            source,
            is_dialled: false,
            is_local: !source.is_elsewhere(),
            is_web: false,
            notices: VecDeque::new(),
            is_visitor: false,
            account,
            stage: Stage::New,
            sent: Accepted::default(),
            accepted: Accepted::default(),
            bulk: VecDeque::new(),
            unaccepted_bytes: 0,
            is_shared: false,
            turns: None,
            buffers: Buffers::default(),
            own_bytes: 0,
            control: VecDeque::new(),
            relayed: HashMap::new(),
            relayed_control: 0,
            relay_window: RelayWindow::DEFAULT,
            saved: None,
            is_compressed: false,
            line: VecDeque::new(),
            in_line: HashSet::new(),
            acks: None,
            awaits_ack_timer: false,
            has_compact_acks: false,
            kept: None,
            is_paused: false,
            is_held: false,
            is_silent: false,
            transfers: None,
            limit: None,
            alarm: Alarm::of(Timer::Peer(id)),
        }
    }

    pub(crate) const fn set_visitor(&mut self) {
        self.is_visitor = true;
    }

    pub(crate) const fn is_visitor(&self) -> bool {
        self.is_visitor
    }

    pub(crate) const fn id(&self) -> PeerId {
        self.id
    }

    pub(crate) const fn source(&self) -> Source {
        self.source
    }

    pub(crate) const fn is_dialled(&self) -> bool {
        self.is_dialled
    }

    pub(crate) const fn is_local(&self) -> bool {
        self.is_local
    }

    pub(crate) const fn set_remote(&mut self) {
        self.is_local = false;
    }

    pub(crate) const fn is_web(&self) -> bool {
        self.is_web || self.is_visitor
    }

    pub(crate) const fn set_web(&mut self) {
        self.is_web = true;
    }

    pub(crate) const fn is_silent(&self) -> bool {
        self.is_silent
    }

    pub(crate) const fn set_silent(&mut self, is_silent: bool) {
        self.is_silent = is_silent;
    }

    pub(crate) const fn set_shared(&mut self) {
        self.is_shared = true;
    }

    pub(crate) const fn relay_window(&self) -> RelayWindow {
        self.relay_window
    }

    pub(crate) const fn set_relay_window(&mut self, window: RelayWindow) {
        self.relay_window = window;
    }

    pub(crate) fn accept_compression(&mut self, out: &mut Out) {
        self.saved = Some(Arc::default());
        out.transmit(Transmit::AcceptCompression { peer: self.id });
    }

    pub(crate) fn compress(&mut self, out: &mut Out) {
        self.is_compressed = true;
        out.transmit(Transmit::Compress { peer: self.id });
    }

    pub(crate) const fn is_compressed(&self) -> bool {
        self.is_compressed
    }

    pub(crate) const fn savings_counter(&self) -> Option<&Arc<AtomicI64>> {
        self.saved.as_ref()
    }

    pub(crate) fn bytes_saved(&self) -> Option<i64> {
        let saved = self.saved.as_ref().filter(|_| self.is_compressed)?;
        Some(saved.load(Ordering::Relaxed))
    }

    pub(crate) const fn account(&self) -> &Account {
        &self.account
    }

    /// From now on its app pays for it.
    pub(crate) fn belongs_to(&mut self, account: &Account) {
        self.account = account.clone();
    }

    pub(crate) const fn use_compact_acks(&mut self) {
        self.has_compact_acks = true;
    }

    pub(crate) const fn stage(&self) -> &Stage {
        &self.stage
    }

    /// Returns the link whose app it belongs to.
    #[inline]
    pub(crate) const fn bound(&self) -> Option<LinkKey> {
        match self.stage {
            Stage::Bound(link) => Some(link),
            Stage::New
            | Stage::Dialled { .. }
            | Stage::Applying(_)
            | Stage::Unregistered { .. } => None,
        }
    }

    /// The peer moves on. What has a limit in its new stage is given one; any other has none.
    pub(crate) fn enter(&mut self, stage: Stage, limit: Option<Instant>, out: &mut Out) -> Stage {
        self.is_dialled |= matches!(stage, Stage::Dialled { .. });
        self.limit = limit;
        out.timers.clear(&mut self.alarm);
        out.timers.set(&mut self.alarm, limit);
        std::mem::replace(&mut self.stage, stage)
    }

    pub(crate) fn set_limit(&mut self, limit: Option<Instant>, out: &mut Out) {
        self.limit = limit;
        out.timers.set(&mut self.alarm, limit);
    }

    pub(crate) fn applicant(&self) -> Option<&Applicant> {
        match &self.stage {
            Stage::Applying(applicant) => Some(applicant),
            Stage::New | Stage::Dialled { .. } | Stage::Bound(_) | Stage::Unregistered { .. } => {
                None
            }
        }
    }

    pub(crate) fn applicant_mut(&mut self) -> Option<&mut Applicant> {
        match &mut self.stage {
            Stage::Applying(applicant) => Some(applicant),
            Stage::New | Stage::Dialled { .. } | Stage::Bound(_) | Stage::Unregistered { .. } => {
                None
            }
        }
    }

    /// A register that has to wait is acknowledged at once.
    pub(crate) fn acknowledge_applicant(&mut self, out: &mut Out) {
        let waiting = self.applicant_mut().filter(|applicant| !applicant.is_acked);
        let Some(applicant) = waiting else { return };
        applicant.is_acked = true;
        let (app, id) = (applicant.app.clone(), applicant.id.clone());
        self.acknowledge(&app, id, Ack::AtOnce, out);
    }

    pub(crate) const fn is_unregistered(&self) -> bool {
        !matches!(self.stage, Stage::Bound(_) | Stage::Unregistered { .. })
    }

    /// Handles its alarm, which may have been early. Returns whether its limit has passed.
    pub(crate) fn is_due(&mut self, out: &mut Out) -> bool {
        out.timers.clear(&mut self.alarm);
        out.timers.set(&mut self.alarm, self.limit);
        self.flush_due_acks(out);
        self.limit.is_some_and(|limit| limit <= out.now())
    }

    /// Closes the connection behind what was said.
    pub(crate) fn close(&mut self, how: Close, out: &mut Out) {
        if how != Close::Abort {
            self.end_turns(out);
        }
        self.flush_acks(out);
        out.transmit(Transmit::Close { peer: self.id, how });
    }

    // ---- the way out

    #[inline]
    fn transmit(&mut self, lane: Lane, encoded: Encoded, out: &mut Out) {
        self.acknowledge_before(&encoded, out);
        self.sent.count(lane);
        out.transmit(Transmit::Send {
            peer: self.id,
            lane,
            encoded,
        });
        if lane == Lane::Control {
            self.turn_reading(out);
        }
    }

    /// Sends a message in the control lane; its id.
    pub(crate) fn send_control(&mut self, to: &AppId, body: Body, out: &mut Out) -> MessageId {
        let id = out.id();
        let message = out.message(id.clone(), to, body);
        self.send_control_message(&message, out);
        id
    }

    pub(crate) fn send_control_message(&mut self, message: &Message, out: &mut Out) {
        out.outbound(Some(self.id), message);
        out.totals.sent(Some(message.message_type()));
        let is_compact = matches!(message.body, Body::Ack { .. }) && self.has_compact_acks;
        let encoded = match is_compact.then(|| Compact::new(message)).flatten() {
            Some(compact) => out.encode_compact(&compact),
            None => out.encode(message),
        };
        self.transmit(Lane::Control, encoded, out);
    }

    /// Sends a message in the bulk lane, where it overtakes none to the same app.
    pub(crate) fn send_bulk(&mut self, to: &AppId, body: Body, out: &mut Out) -> MessageId {
        let id = out.id();
        self.send_bulk_message(&out.message(id.clone(), to, body), out);
        id
    }

    pub(crate) fn send_bulk_message(&mut self, message: &Message, out: &mut Out) {
        self.send_after(&message.to, message, out);
    }

    /// Sends a message in the bulk lane, after the earlier ones from or to `app`.
    pub(crate) fn send_after(&mut self, app: &AppId, message: &Message, out: &mut Out) {
        out.outbound(Some(self.id), message);
        out.totals.sent(Some(message.message_type()));
        let encoded = out.encode(message);
        self.submit(app, encoded, Submitter::Node, out);
    }

    /// Sends an encoded message in the bulk lane.
    pub(crate) fn send_encoded(&mut self, to: &AppId, encoded: Encoded, out: &mut Out) {
        out.outbound_encoded(self.id, &encoded);
        self.submit(to, encoded, Submitter::Node, out);
    }

    /// Sends a link's heartbeat. [`accept_control`](Self::accept_control) reports its acceptance.
    pub(crate) fn beat(
        &mut self,
        link: LinkKey,
        to: &AppId,
        body: Body,
        out: &mut Out,
    ) -> MessageId {
        let id = self.send_control(to, body, out);
        let sent = (self.sent.control, Control::Heartbeat(link));
        self.control.push_back(sent);
        id
    }

    /// Sends one of the node's own messages in the bulk lane, after the earlier ones from or to `app`.
    #[inline]
    pub(crate) fn submit(&mut self, app: &AppId, encoded: Encoded, of: Submitter, out: &mut Out) {
        let naming = None;
        self.queue_bulk(
            app,
            Bulk {
                encoded,
                of,
                naming,
            },
            out,
        );
    }

    /// Counts bytes of the bulk lane against their sender until they are accepted.
    #[inline]
    fn count_waiting(&mut self, of: Submitter, bytes: u64) {
        if let Submitter::Relayed(from) = of {
            self.relayed.entry(from).or_default().bytes += bytes;
        } else {
            self.own_bytes = self.own_bytes.saturating_add(bytes);
        }
    }

    /// Returns whether the app of a link has fewer than `share` bytes waiting here, and not too much in the control lane.
    pub(crate) fn may_relay(&self, lane: Lane, from: LinkKey, share: u64) -> bool {
        let waiting = self.relayed.get(&from).copied().unwrap_or_default();
        let is_much =
            waiting.control >= MAX_CONTROL || waiting.control_bytes >= MAX_RELAYED_CONTROL;
        waiting.bytes < share && !(lane == Lane::Control && is_much)
    }

    /// Passes on a message of `sender` in the bulk lane. It counts against the link `from`, which the senders of a fabric share.
    pub(crate) fn relay_bulk(
        &mut self,
        (sender, from): (&AppId, LinkKey),
        encoded: Encoded,
        naming: Option<Box<Naming>>,
        out: &mut Out,
    ) {
        let of = Submitter::Relayed(from);
        self.queue_bulk(
            sender,
            Bulk {
                encoded,
                of,
                naming,
            },
            out,
        );
        self.note_relay_progress(from, out.now());
    }

    /// Passes on a message of a link's app in the control lane.
    pub(crate) fn relay_control(&mut self, from: LinkKey, encoded: Encoded, out: &mut Out) {
        let bytes = encoded.len() as u64;
        let relayed = self.relayed.entry(from).or_default();
        relayed.bytes += bytes;
        relayed.control += 1;
        relayed.control_bytes += bytes;
        self.relayed_control += 1;
        self.transmit(Lane::Control, encoded, out);
        let sent = (self.sent.control, Control::Relayed(from, bytes));
        self.control.push_back(sent);
    }

    /// Starts or restarts the stall clock for one sender. Returns how many of its bytes are waiting here.
    pub(crate) fn note_relay_progress(&mut self, from: LinkKey, now: Instant) -> u64 {
        let Some(relayed) = self.relayed.get_mut(&from) else {
            return 0;
        };
        if relayed
            .progress
            .is_none_or(|(count, _)| count != self.accepted.bulk)
        {
            relayed.progress = Some((self.accepted.bulk, now));
        }
        relayed.bytes
    }

    /// Returns the relayed bytes that are waiting because the app has stopped reading.
    pub(crate) fn stalled_bytes(&self, ack_timeout: Duration, now: Instant) -> u64 {
        if self.has_moved(receipt_validity(ack_timeout), now) {
            return 0;
        }
        let is_stalled = |(count, since)| {
            count == self.accepted.bulk && now.saturating_duration_since(since) >= STALLED
        };
        let stalled = self
            .relayed
            .values()
            .filter(|relayed| relayed.progress.is_some_and(is_stalled));
        stalled.map(|relayed| relayed.bytes).sum()
    }

    /// A relayed message is accepted: `control` if it is one of that lane.
    fn relayed_accepted(&mut self, from: LinkKey, bytes: u64, control: u64) {
        self.relayed_control -= control;
        if let Some(relayed) = self.relayed.get_mut(&from) {
            relayed.bytes = relayed.bytes.saturating_sub(bytes);
            relayed.control -= control;
            relayed.control_bytes -= control * bytes;
            if relayed.bytes == 0 {
                self.relayed.remove(&from);
            }
        }
    }

    // ---- links take turns

    /// A link has something to send; `false` if it stands in line already.
    pub(crate) fn line_up(&mut self, link: LinkKey) -> bool {
        let is_new = self.line.front().is_none_or(|first| {
            *first != link && {
                self.in_line.insert(*first);
                self.in_line.insert(link)
            }
        });
        if is_new {
            self.line.push_back(link);
        }
        is_new
    }

    pub(crate) fn first_in_line(&self) -> Option<LinkKey> {
        self.line.front().copied()
    }

    /// Returns whether several links wait for their turn.
    pub(crate) fn is_contended(&self) -> bool {
        self.line.len() > 1
    }

    /// The first has sent something, and goes to the end.
    pub(crate) fn pass_turn(&mut self) {
        if self.is_contended() {
            self.line.rotate_left(1);
        }
    }

    /// The first has nothing more to send.
    pub(crate) fn leave_line(&mut self) {
        if let Some(link) = self.line.pop_front()
            && !self.in_line.is_empty()
        {
            self.in_line.remove(&link);
        }
    }

    #[inline]
    pub(crate) const fn has_room_for(&self, bytes: u64) -> bool {
        self.own_bytes == 0 || self.own_bytes.saturating_add(bytes) <= WINDOW
    }

    // ---- what the transport has taken

    /// The next message of the bulk lane that acceptance up to `total` covers.
    #[inline]
    pub(crate) fn accept_bulk(&mut self, total: u64) -> Option<Submitter> {
        if self.accepted.bulk >= total {
            return None;
        }
        let Submitted { bytes, of } = self.bulk.pop_front()?;
        self.accepted.bulk += 1;
        self.unaccepted_bytes -= bytes;
        if let Submitter::Relayed(from) = of {
            self.relayed_accepted(from, bytes, 0);
        } else {
            self.own_bytes = self.own_bytes.saturating_sub(bytes);
        }
        Some(of)
    }

    /// The message of the bulk lane that so many were sent before, if it is not accepted.
    pub(crate) fn submitted(&self, index: u64) -> Option<Submitter> {
        let at = usize::try_from(index.checked_sub(self.accepted.bulk)?).ok()?;
        self.bulk.get(at).map(|submitted| submitted.of)
    }

    /// The next link with a heartbeat among what is accepted of the control lane up to `total`.
    #[inline]
    pub(crate) fn accept_control(&mut self, total: u64, out: &mut Out) -> Option<LinkKey> {
        self.accepted.control = self.accepted.control.max(total.min(self.sent.control));
        while let Some((sent, of)) = self.control.front().copied()
            && sent <= self.accepted.control
        {
            self.control.pop_front();
            match of {
                Control::Heartbeat(link) => return Some(link),
                Control::Relayed(from, bytes) => self.relayed_accepted(from, bytes, 1),
            }
        }
        self.turn_reading(out);
        None
    }

    /// The link whose app has unregistered, once the answer to that is in the operating system's hands.
    #[inline]
    pub(crate) fn farewell_accepted(&self) -> Option<LinkKey> {
        let Stage::Unregistered { link, control } = &self.stage else {
            return None;
        };
        (self.accepted.control >= *control).then_some(*link)
    }

    pub(crate) const fn control_sent(&self) -> u64 {
        self.sent.control
    }

    /// How much is said to the app here and not accepted; what others send it does not count.
    const fn unaccepted_control(&self) -> u64 {
        self.sent.control - self.accepted.control - self.relayed_control
    }

    pub(crate) const fn is_held(&self) -> bool {
        self.is_held
    }

    pub(crate) fn set_held(&mut self, is_held: bool, out: &mut Out) {
        self.is_held = is_held;
        self.turn_reading(out);
    }

    /// Pauses reading from a peer that is held, or does not read our control messages.
    #[inline]
    fn turn_reading(&mut self, out: &mut Out) {
        let unaccepted = self.unaccepted_control();
        let peer = self.id;
        if !self.is_paused && (self.is_held || unaccepted > MAX_CONTROL) {
            self.is_paused = true;
            out.transmit(Transmit::Pause { peer });
        } else if self.is_paused && !self.is_held && unaccepted <= MAX_CONTROL / 2 {
            self.is_paused = false;
            out.transmit(Transmit::Resume { peer });
        }
    }

    // ---- the way in

    /// Keeps a message until the register beside it is answered; `false` if it is too much.
    pub(crate) fn keep(&mut self, message: Bytes) -> bool {
        let kept = self.kept.get_or_insert_default();
        kept.bytes = kept.bytes.saturating_add(message.len() as u64);
        kept.messages.push_back(message);
        kept.bytes <= MAX_KEPT
    }

    pub(crate) fn take_kept(&mut self) -> VecDeque<Bytes> {
        self.kept
            .take()
            .map(|kept| kept.messages)
            .unwrap_or_default()
    }
}
