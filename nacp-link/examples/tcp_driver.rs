//! A complete driver that runs a [`Node`] over TCP, with timers, flow control and reconnects.
//!
//! Run it with `cargo run -p nacp-link --example tcp_driver`. A client calls a server on loopback, loses its
//! connection, and calls again. The node queues the second call and sends it after the reconnect.

use std::collections::HashMap;
use std::io::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use nacp_link::{
    Answer, Config, DialId, Event, LinkState, Node, Origin, PeerId, Request, Requested, Settlement,
    Source, Token, Transmit,
};
use nacp_proto::{Accepted, AppId, Close, Headers, Inbound, Payload, RequestKind};
use nacp_transport_tcp::{
    Address, Connection, Fault, Listener, Options, Receiver, Sender, connect,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

type Error = Box<dyn std::error::Error>;

/// A production driver would use exponential backoff with jitter.
const REDIAL_DELAY: Duration = Duration::from_millis(100);
const DIAL: Token = Token(0);
const CALL: Token = Token(1);

/// What the I/O tasks report to the task that owns the node.
enum Input {
    Connected(Box<Connection>, Origin),
    DialFailed(DialId),
    Redial,
    /// Bytes arrived, which completed these messages (possibly none).
    Read(PeerId, Vec<Inbound>),
    Written(PeerId, Accepted),
    Closed(PeerId, Option<Fault>),
}

/// What the node asks of a connection's reader.
#[derive(Clone, Copy, Default)]
struct ReadMode {
    is_registered: bool,
    is_paused: bool,
}

struct Driver {
    node: Node,
    peers: HashMap<PeerId, (Sender, watch::Sender<ReadMode>)>,
    /// The app to stay connected to.
    upstream: Option<(AppId, Address)>,
    input: mpsc::Sender<Input>,
    inputs: mpsc::Receiver<Input>,
    tasks: JoinSet<()>,
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}

impl Driver {
    fn new(app: &str) -> Result<Self, Error> {
        // Peers recognize a restart by the instance id, which is derived from the seed.
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)?;
        let unix_ms = UNIX_EPOCH.elapsed()?.as_secs_f64() * 1000.0;
        let (input, inputs) = mpsc::channel(16);
        Ok(Self {
            node: Node::new(Config::new(AppId::new(app)?), now(), unix_ms, seed)?,
            peers: HashMap::new(),
            upstream: None,
            input,
            inputs,
            tasks: JoinSet::new(),
        })
    }

    fn listen(&mut self, listener: Listener) {
        let input = self.input.clone();
        self.tasks.spawn(async move {
            loop {
                let connection = Box::new(listener.accept().await);
                let source = connection
                    .peer_addr()
                    .map(|addr| Source::address(addr.ip()));
                let origin = Origin::Accepted(source.unwrap_or_default());
                let _ = input.send(Input::Connected(connection, origin)).await;
            }
        });
    }

    fn connect(&mut self, app: AppId, address: Address) {
        self.upstream = Some((app, address));
        self.feed(Input::Redial);
    }

    /// Runs the node until it has an event for the application.
    async fn next_event(&mut self) -> Event {
        loop {
            while let Some(transmit) = self.node.poll_transmit() {
                self.transmit(transmit);
            }
            if let Some(event) = self.node.poll_event() {
                self.keep_connected(&event);
                return event;
            }
            let deadline = self.node.poll_timeout();
            let timer = sleep_until(deadline.unwrap_or_else(now).into());
            tokio::select! {
                Some(input) = self.inputs.recv() => self.feed(input),
                () = timer, if deadline.is_some() => self.node.handle_timeout(now()),
                Some(_) = self.tasks.join_next() => {}
            }
        }
    }

    fn feed(&mut self, input: Input) {
        match input {
            Input::Connected(connection, origin) => self.attach(*connection, origin),
            Input::DialFailed(dial) => self.node.handle_dial_failed(now(), dial),
            Input::Redial => {
                let app = self.upstream.as_ref().map(|(app, _)| app.clone());
                self.node.connect(now(), app, None, Some(DIAL));
            }
            Input::Read(peer, messages) => {
                self.node.handle_progress(now(), peer);
                for message in messages {
                    self.node.handle_message(now(), peer, message);
                }
            }
            Input::Written(peer, accepted) => self.node.handle_accepted(now(), peer, accepted),
            Input::Closed(peer, fault) => {
                if let Some((sender, _)) = self.peers.remove(&peer) {
                    sender.close(if fault.is_some() {
                        Close::Abort
                    } else {
                        Close::Flush
                    });
                    self.node
                        .handle_disconnected(now(), peer, fault.as_ref().map(Fault::reason));
                }
            }
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only gateways with a fabric need the rest"
    )]
    fn transmit(&mut self, transmit: Transmit) {
        match transmit {
            Transmit::Send {
                peer,
                lane,
                encoded,
            } => {
                let Some((sender, _)) = self.peers.get(&peer) else {
                    return;
                };
                match sender.queue(lane, encoded) {
                    Ok(()) => self.node.handle_accepted(now(), peer, sender.flush()),
                    Err(_) => self.close(peer, Close::Abort),
                }
            }
            Transmit::Registered { peer, .. } => {
                self.set_mode(peer, |mode| mode.is_registered = true)
            }
            Transmit::Pause { peer } => self.set_mode(peer, |mode| mode.is_paused = true),
            Transmit::Resume { peer } => self.set_mode(peer, |mode| mode.is_paused = false),
            Transmit::Close { peer, how } => self.close(peer, how),
            _ => {}
        }
    }

    fn set_mode(&self, peer: PeerId, change: impl FnOnce(&mut ReadMode)) {
        if let Some((_, mode)) = self.peers.get(&peer) {
            mode.send_modify(change);
        }
    }

    fn close(&mut self, peer: PeerId, how: Close) {
        if let Some((sender, _)) = self.peers.remove(&peer) {
            sender.close(how);
            self.node.handle_disconnected(now(), peer, None);
        }
    }

    /// Dials when the node asks for it, and starts a new attempt after a failure or a disconnect.
    fn keep_connected(&mut self, event: &Event) {
        let Some((app, address)) = &self.upstream else {
            return;
        };
        let input = self.input.clone();
        let is_lost = matches!(event, Event::Link(link) if link.app == *app && link.state != LinkState::Online);
        let has_failed = matches!(
            event,
            Event::Settled {
                settlement: Settlement::DialFailed(_),
                ..
            }
        );
        if let Event::Dial(dial) = *event {
            let address = address.clone();
            self.tasks.spawn(async move {
                let result = match connect(&address, &Options::default()).await {
                    Ok(connection) => Input::Connected(Box::new(connection), Origin::Dialled(dial)),
                    Err(_) => Input::DialFailed(dial),
                };
                let _ = input.send(result).await;
            });
        } else if is_lost || has_failed {
            self.tasks.spawn(async move {
                sleep(REDIAL_DELAY).await;
                let _ = input.send(Input::Redial).await;
            });
        }
    }

    fn attach(&mut self, connection: Connection, origin: Origin) {
        let peer = self.node.handle_connected(now(), origin);
        let (sender, receiver, writer) = connection.split();
        let (mode, modes) = watch::channel(ReadMode::default());
        self.peers.insert(peer, (sender, mode));
        // Totals only grow, so the latest one is all that the node needs.
        let (written, totals) = watch::channel(Accepted::default());
        let input = self.input.clone();
        self.tasks.spawn(async move {
            if let Err(fault) = writer.run(|total| _ = written.send(total)).await {
                let _ = input.send(Input::Closed(peer, Some(fault))).await;
            }
        });
        self.tasks.spawn(watch_peer(
            peer,
            receiver,
            modes,
            totals,
            self.input.clone(),
        ));
    }

    /// Runs the node until the operation with this token completes.
    async fn settled(&mut self, wanted: Token) -> Settlement {
        loop {
            if let Event::Settled { token, settlement } = self.next_event().await
                && token == wanted
            {
                return settlement;
            }
        }
    }
}

/// Reports what a connection reads and writes, until it ends or the driver forgets it.
async fn watch_peer(
    peer: PeerId,
    mut receiver: Receiver,
    mut modes: watch::Receiver<ReadMode>,
    mut totals: watch::Receiver<Accepted>,
    input: mpsc::Sender<Input>,
) {
    let fault = loop {
        let mode = *modes.borrow_and_update();
        if mode.is_registered {
            receiver.registered();
        }
        let next = tokio::select! {
            biased;
            changed = modes.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            Ok(()) = totals.changed() => Input::Written(peer, *totals.borrow()),
            read = receiver.recv(), if !mode.is_paused => match read {
                Ok(Some(batch)) => Input::Read(peer, std::mem::take(&mut batch.messages)),
                ended => break ended.err(),
            },
        };
        let _ = input.send(next).await;
    };
    let _ = input.send(Input::Closed(peer, fault)).await;
}

fn handle(request: &Requested) -> Result<Payload, Error> {
    if request.target.as_deref() != Some("uppercase") {
        return Err("unknown ability".into());
    }
    Ok(Payload::new(
        &request.payload.decode::<String>()?.to_uppercase(),
    )?)
}

async fn start_server() -> Result<Address, Error> {
    let listener =
        Listener::bind(&Address::to_listen_on("127.0.0.1:0")?, Options::default()).await?;
    let address = listener.local_addr().to_string().parse()?;
    let mut server = Driver::new("server")?;
    server.listen(listener);
    tokio::spawn(async move {
        loop {
            if let Event::Request(request) = server.next_event().await {
                let answer = handle(&request)
                    .map_or_else(|error| Answer::failed(&error.to_string()), Answer::ok);
                server.node.respond(now(), &request.running, answer, None);
            }
        }
    });
    Ok(address)
}

async fn start_client(server: Address) -> Result<Driver, Error> {
    let mut client = Driver::new("client")?;
    client.connect(AppId::new("server")?, server);
    if let Settlement::DialFailed(error) = client.settled(DIAL).await {
        return Err(error.into());
    }
    Ok(client)
}

async fn uppercase(client: &mut Driver, text: &str) -> Result<String, Error> {
    let request = Request {
        to: AppId::new("server")?,
        kind: RequestKind::Ability,
        target: "uppercase".into(),
        payload: Payload::new(&text)?,
        limit: Some(Duration::from_secs(20)),
        key: None,
        headers: Headers::default(),
    };
    client.node.request(now(), &request, CALL)?;
    let settlement = client.settled(CALL).await;
    if let Settlement::Answered(answered) = &settlement
        && answered.response.outcome == nacp_proto::Outcome::Ok
    {
        return Ok(answered.response.payload.decode()?);
    }
    Err(format!("the call failed: {settlement:?}").into())
}

async fn call_across_a_disconnect() -> Result<[String; 2], Error> {
    let mut client = start_client(start_server().await?).await?;
    let before = uppercase(&mut client, "before").await?;
    let peer = *client.peers.keys().next().ok_or("not connected")?;
    client.close(peer, Close::Abort);
    let after = uppercase(&mut client, "after").await?;
    client.node.terminate(now(), None);
    while client.next_event().await != Event::Terminated {}
    Ok([before, after])
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let [before, after] = call_across_a_disconnect().await?;
    writeln!(std::io::stdout(), "{before}, reconnected, {after}")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_call_made_offline_completes_after_the_reconnect() -> Result<(), Error> {
        assert_eq!(call_across_a_disconnect().await?, ["BEFORE", "AFTER"]);
        Ok(())
    }

    #[tokio::test]
    async fn a_client_that_crashed_and_restarted_is_served() -> Result<(), Error> {
        let server = start_server().await?;
        for (text, expected) in [("first", "FIRST"), ("second", "SECOND")] {
            let mut client = start_client(server.clone()).await?;
            assert_eq!(uppercase(&mut client, text).await?, expected);
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_message_larger_than_the_socket_buffer_arrives() -> Result<(), Error> {
        let mut client = start_client(start_server().await?).await?;
        let response = uppercase(&mut client, &"a".repeat(8 << 20)).await?;
        assert!(response == "A".repeat(8 << 20));
        Ok(())
    }
}
