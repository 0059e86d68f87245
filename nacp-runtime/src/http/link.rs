//! Opens the link of a party, and carries the messages between its visitor and the node (specification, 21.1.3).

use std::iter::from_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use nacp_jobs::http::{Problem, Step, Visitor};
use nacp_link::internal::Guest;
use nacp_link::{Node, Reason, Source, Terms};
use nacp_proto::{Accepted, Account, AppId, Charge, Encoded, Inbound, Lane, Message, MessageId};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::interval_at;
use tokio_util::sync::CancellationToken;

use super::seat::refusal;
use crate::driver::{Driver, State};
use crate::sync::mutex::Mutex;
use crate::visitors::{Client, Link, Party};

/// How often a link is checked, and closed if no request is open.
const IDLE: Duration = Duration::from_secs(10);

/// The default of `max_message_bytes`.
const MAX_RESULT: u64 = 1 << 30;

/// The messages that are handled at once.
const BATCH: usize = 64;

pub(super) fn id_of(number: u64) -> Result<AppId, Problem> {
    AppId::new(format!("http/{number:016x}")).map_err(|why| Problem::unavailable(why.to_string()))
}

/// Begins a visit on the party's link, which is opened if there is none.
pub(super) fn join(
    driver: &Arc<Driver>,
    party: Party,
    origin: (Source, bool),
    terms: Option<Terms>,
) -> Result<Arc<Link>, Problem> {
    let begin = |state: &mut State| {
        let link = state.visitors.links.get(&party).cloned()?;
        state.node().visits().begin(link.peer).then_some(link)
    };
    if let Some(link) = begin(&mut driver.lock()) {
        return Ok(link);
    }
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|why| Problem::unavailable(why.to_string()))?;
    driver.drive(|state, now| {
        // Another request may have opened it meanwhile.
        if let Some(link) = begin(state) {
            return Ok(link);
        }
        let app = match &party {
            Party::Request(app) => app.clone(),
            Party::Principal(..) | Party::Source(..) => id_of(state.visitors.number_of(&party))?,
        };
        let random = u128::from_ne_bytes(random);
        let opened = match open(state.node(), now, (app, random), origin, terms.clone()) {
            // An app that has learned the id can register under it while the party has no link.
            Err(Reason::AppIdInUse) => open(
                state.node(),
                now,
                (id_of(random as u64)?, random),
                origin,
                terms,
            ),
            opened => opened,
        };
        let link = Arc::new(opened.map_err(refusal)?);
        let (sender, messages) = unbounded_channel();
        state.connections.visits.insert(link.peer, sender);
        (state.visitors.links).insert(party.clone(), Arc::clone(&link));
        driver.spawn_tracked(serve(
            Arc::clone(driver),
            party.clone(),
            Arc::clone(&link),
            messages,
        ));
        Ok(link)
    })
}

fn open(
    node: &mut Node,
    now: Instant,
    (app, random): (AppId, u128),
    (source, is_local): (Source, bool),
    terms: Option<Terms>,
) -> Result<Link, Reason> {
    let max_message_bytes = node.max_message_bytes();
    // As for a page, a low limit on what the app receives does not limit what it sends.
    let max_result_bytes = (node.memory().max() / 8).min(MAX_RESULT);
    let visitor = Visitor::new(
        app.clone(),
        node.app_id().clone(),
        random,
        max_message_bytes,
    );
    let guest = Guest {
        app: app.clone(),
        register: visitor.register(max_result_bytes),
        source,
        is_local,
        terms,
    };
    let peer = node.visits().open(now, guest)?;
    node.visits().begin(peer);
    let wakers = hashbrown::HashMap::new();
    Ok(Link {
        peer,
        app,
        account: node.account(peer).cloned().unwrap_or_default(),
        max_message_bytes,
        max_result_bytes,
        client: Mutex::new(Client { visitor, wakers }),
        ended: CancellationToken::new(),
    })
}

pub(super) fn close(driver: &Arc<Driver>, link: &Link) {
    driver.drive(|state, now| disconnect(state, now, link));
}

fn disconnect(state: &mut State, now: Instant, link: &Link) {
    state.connections.visits.remove(link.peer);
    state.node().handle_disconnected(now, link.peer, None);
}

/// Gives the visitor an input, and carries out its steps.
pub(super) fn with_client<R>(
    driver: &Arc<Driver>,
    link: &Link,
    input: impl FnOnce(&mut Client) -> R,
) -> R {
    let (result, steps) = prepare(link, input);
    if !steps.is_empty() {
        driver.drive(|state, now| carry_out(state.node(), now, link, steps));
    }
    result
}

/// A [`Step`] whose message is encoded, which must not happen under a lock.
#[expect(clippy::large_enum_variant, reason = "nearly all are messages")]
enum Prepared {
    Send(Inbound),
    Withdraw(MessageId),
}

fn prepare<R>(link: &Link, input: impl FnOnce(&mut Client) -> R) -> (R, Vec<Prepared>) {
    let mut client = link.client.lock();
    let result = input(&mut client);
    let steps = Vec::from_iter(from_fn(|| client.visitor.poll_step()));
    drop(client);
    let steps = steps.into_iter().filter_map(|step| match step {
        Step::Send(message) => received(&message.encode(), &link.account).map(Prepared::Send),
        Step::Withdraw(id) => Some(Prepared::Withdraw(id)),
    });
    (result, steps.collect())
}

fn carry_out(node: &mut Node, now: Instant, link: &Link, steps: Vec<Prepared>) {
    for step in steps {
        match step {
            Prepared::Send(inbound) => node.handle_message(now, link.peer, inbound),
            Prepared::Withdraw(id) => node.visits().withdraw(now, link.peer, &id),
        }
    }
}

/// Returns a message as a transport would receive it, charged to the link for as long as any part of it is kept.
pub(super) fn received(encoded: &Encoded, account: &Account) -> Option<Inbound> {
    let bytes = charged(encoded.to_bytes(), account);
    let decoded = Message::decode(&bytes).ok()?;
    Some(Inbound { bytes, decoded })
}

pub(super) fn charged(bytes: Bytes, account: &Account) -> Bytes {
    struct Charged {
        bytes: Bytes,
        _charge: Charge,
    }
    impl AsRef<[u8]> for Charged {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let _charge = account.charge(bytes.len() as u64);
    Bytes::from_owner(Charged { bytes, _charge })
}

/// Passes the node's messages to the visitor, until the link ends.
async fn serve(
    driver: Arc<Driver>,
    party: Party,
    link: Arc<Link>,
    mut messages: UnboundedReceiver<(Lane, Encoded)>,
) {
    let _end = link.ended.drop_guard_ref();
    let mut checks = interval_at(tokio::time::Instant::now() + IDLE, IDLE);
    let (mut batch, mut accepted) = (Vec::new(), Accepted::default());
    loop {
        tokio::select! {
            biased;
            count = messages.recv_many(&mut batch, BATCH) => match count {
                0 => break,
                _ => deliver(&driver, &link, &mut batch, &mut accepted),
            },
            _ = checks.tick() => driver.drive(|state, now| {
                if !state.node().visits().is_visited(link.peer) {
                    disconnect(state, now, &link);
                }
            }),
        }
    }
    let mut state = driver.lock();
    let entry = state.visitors.links.entry(party);
    entry.and_replace_entry_with(|_, known| (!Arc::ptr_eq(&known, &link)).then_some(known));
}

fn deliver(
    driver: &Arc<Driver>,
    link: &Link,
    batch: &mut Vec<(Lane, Encoded)>,
    accepted: &mut Accepted,
) {
    let messages = Vec::from_iter(batch.drain(..).filter_map(|(lane, encoded)| {
        accepted.count(lane);
        received(&encoded, &link.account)?.decoded.into_message()
    }));
    let (wakers, steps) = prepare(link, |Client { visitor, wakers }| {
        let requests = messages.into_iter().filter_map(|it| visitor.handle(it));
        Vec::from_iter(requests.filter_map(|request| wakers.remove(&request)))
    });
    driver.drive(|state, now| {
        state.node().handle_accepted(now, link.peer, *accepted);
        carry_out(state.node(), now, link, steps);
    });
    wakers.into_iter().for_each(std::task::Waker::wake);
}
