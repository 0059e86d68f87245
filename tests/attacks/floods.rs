//! A peer that floods or does not read harms only itself.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use nacp::monitor::RequestKind;
use nacp::proto::{
    Body, ChunkSize, Chunker, Decl, Entry, FrameHeader, Message, MessageId, MsgId, Payload,
    PeerInfo, Register, Version,
};
use nacp_test_support::hand::{fresh_id, request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use crate::support::{IS_MEASURING, app};
use crate::victim::{Door, Note, Victim, secret};

const MIB: usize = 1 << 20;

/// Halves an attack that is more than twice as large as the limit that it tests.
const fn scaled(count: usize) -> usize {
    if IS_MEASURING { count } else { count / 2 }
}

/// An app that is let in, and then cares for nothing. It notices by itself when it is sent away.
struct Flood {
    name: String,
    stream: TcpStream,
    sent: u64,
}

fn framed(message: &Message) -> Vec<u8> {
    let chunker = Chunker::new(message.encode(), next_msg_id()).unwrap();
    let mut bytes = Vec::new();
    for frame in chunker.frames(ChunkSize::NATIVE) {
        bytes.extend_from_slice(&frame.header.to_bytes());
        let pieces = frame.body.pieces().iter();
        pieces.for_each(|piece| bytes.extend_from_slice(piece));
    }
    bytes
}

/// A number for a message that no other has.
fn next_msg_id() -> MsgId {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    MsgId(u128::from(NEXT.fetch_add(1, Ordering::Relaxed)).to_be_bytes())
}

/// Connects from an address of the attacker's own.
async fn connect(victim: &str) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from(([127, 6, 6, 6], 0)))?;
    socket.connect(victim.parse().unwrap()).await
}

impl Flood {
    async fn begin(victim: &str, name: String, decl: Decl) -> io::Result<Self> {
        let stream = connect(victim).await?;
        let mut flood = Self {
            name,
            stream,
            sent: 0,
        };
        let register = Register {
            version: Version::CURRENT,
            info: PeerInfo::new(false, decl, None),
            auth: Payload::new(&secret(&flood.name)).ok(),
        };
        flood.say(Body::Register(Box::new(register))).await?;
        let mut heard = Vec::new();
        while !heard.windows(4).any(|part| part == b"isOk") {
            if flood.stream.read_buf(&mut heard).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(flood)
    }

    async fn say_as(&mut self, id: MessageId, body: Body) -> io::Result<()> {
        let message = Message::new(id, app(&self.name), app("victim"), body);
        self.write(&framed(&message)).await
    }

    async fn say(&mut self, body: Body) -> io::Result<()> {
        self.say_as(fresh_id(), body).await
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.sent += bytes.len() as u64;
        Ok(())
    }
}

/// So many apps come one after another, each does the same until it is sent away, and all stay. Returns what they sent.
async fn flood(
    victim: String,
    apps: usize,
    decl: Decl,
    attack: impl AsyncFn(&mut Flood) -> io::Result<()>,
) -> u64 {
    let (mut all, mut sent) = (Vec::new(), 0);
    for number in 0..apps {
        let begun = Flood::begin(&victim, format!("mallory-{number}"), decl.clone()).await;
        if let Ok(mut flood) = begun {
            // It ends when the victim has had enough.
            let _ = attack(&mut flood).await;
            sent += flood.sent;
            all.push(flood);
        }
    }
    sent
}

fn call(method: &str, argument: Payload) -> Body {
    request(RequestKind::Ability, method, argument)
}

/// Makes so many apps each send so many arguments of 1 MiB to a handler that keeps them.
async fn send_notes(victim: String, apps: usize, count: usize) -> u64 {
    let argument = BTreeMap::from([("note", Note::of_length(MIB))]);
    let argument = Payload::new(&argument).unwrap();
    let attack = async |flood: &mut Flood| {
        for _ in 0..count {
            flood.say(call("Notes.keep", argument.clone())).await?;
        }
        Ok(())
    };
    flood(victim, apps, Decl::default(), attack).await
}

#[tokio::test]
async fn unfinished_messages() {
    let victim = Victim::start(Door::Open);
    let attack = |victim| {
        flood(victim, scaled(20), Decl::default(), async |flood| {
            for number in 0..64 {
                let header = FrameHeader::new(MsgId([number; 16]), 0, 1 << 30, MIB as u32).unwrap();
                flood.write(&header.to_bytes()).await?;
                flood.write(&vec![0; MIB]).await?;
            }
            Ok(())
        })
    };
    victim.withstands(attack).await;
}

#[tokio::test]
async fn arguments_that_handlers_keep() {
    let victim = Victim::start(Door::Open);
    victim.withstands(|victim| send_notes(victim, 4, 256)).await;
}

#[tokio::test]
async fn arguments_from_many_tabs_of_one_user() {
    let victim = Victim::start(Door::Users);
    let attack = |victim| send_notes(victim, scaled(128), 8);
    victim.withstands(attack).await;
}

#[tokio::test]
async fn answers_that_nobody_reads() {
    let victim = Victim::start(Door::Open);
    let attack = |victim| {
        flood(victim, scaled(20), Decl::default(), async |flood| {
            for _ in 0..2000 {
                flood.say(call("Notes.much", Payload::empty())).await?;
            }
            Ok(())
        })
    };
    victim.withstands(attack).await;
}

#[tokio::test]
async fn declarations() {
    let victim = Victim::start(Door::Open);
    let entry = |number: u32| Entry {
        name: format!("n{number}").into(),
        ..Entry::default()
    };
    let decl = Decl {
        events: (0..2500).map(entry).collect(),
        ..Decl::default()
    };
    victim
        .withstands(|victim| flood(victim, 700, decl, async |_| Ok(())))
        .await;
}

#[tokio::test]
async fn subscriptions_and_long_ids() {
    let victim = Victim::start(Door::Open);
    let attack = |victim| {
        flood(victim, 60, Decl::default(), async |flood| {
            let (id, name) = ("0".repeat(246), "0".repeat(996));
            for number in 0..4096 {
                let id = MessageId::new(&format!("{id}{number:04}")).unwrap();
                let target_sub_name = format!("{name}{number:04}").into();
                flood
                    .say_as(id, Body::Subscribe { target_sub_name })
                    .await?;
            }
            Ok(())
        })
    };
    victim.withstands(attack).await;
}

/// Each segment of a pattern with a wildcard takes a node in a tree.
#[tokio::test]
async fn subscriptions_with_many_segments() {
    let victim = Victim::start(Door::Open);
    let attack = |victim| {
        flood(victim, 2, Decl::default(), async |flood| {
            let segments = ":".repeat(1000);
            for number in 0..4096 {
                let id = MessageId::new(&format!("{number}")).unwrap();
                let target_sub_name = format!("{number}{segments}*").into();
                flood
                    .say_as(id, Body::Subscribe { target_sub_name })
                    .await?;
            }
            Ok(())
        })
    };
    victim.withstands_long_turns(attack).await;
}

/// Strangers who say one byte after another of a register, and never come to its end.
#[tokio::test]
async fn strangers_who_take_their_time() {
    let victim = Victim::start(Door::Open);
    let attack = |victim: String| async move {
        let register = Register {
            version: Version::CURRENT,
            info: PeerInfo::default(),
            auth: None,
        };
        let body = Body::Register(Box::new(register));
        let message = Message::new(fresh_id(), app("mallory"), app("victim"), body);
        let (mut strangers, mut sent) = (VecDeque::new(), 0);
        for byte in framed(&message).iter().take(scaled(100)) {
            for _ in 0..50 {
                strangers.push_back(connect(&victim).await.unwrap());
            }
            while strangers.len() > 1000 {
                strangers.pop_front();
            }
            for stranger in &mut strangers {
                // Most are sent away before long.
                sent += u64::from(stranger.write_all(&[*byte]).await.is_ok());
            }
        }
        sent
    };
    victim.withstands(attack).await;
}

/// Apps that begin a message each, and leave it at that.
#[tokio::test]
async fn apps_that_take_their_time() {
    let victim = Victim::start(Door::Open);
    let attack = |victim| {
        flood(victim, 1000, Decl::default(), async |flood| {
            let header = FrameHeader::new(MsgId([1; 16]), 0, 1 << 30, 1 << 20).unwrap();
            flood.write(&header.to_bytes()).await?;
            flood.write(b"x").await
        })
    };
    victim.withstands(attack).await;
}
