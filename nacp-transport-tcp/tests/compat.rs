//! The deprecated API of 0.1.
#![expect(deprecated, reason = "the subject of these tests")]

use nacp_proto::{AppId, Body, FrameHeader, Message, MessageId, MsgId};
use nacp_transport_tcp::{Close, Connection, Fault, MemoryBudget, Options};
use tokio::io::AsyncWriteExt as _;

#[tokio::test]
async fn a_memory_budget_is_shared_by_connections_and_released() {
    let budget = MemoryBudget::new(45_000);
    let options = Options::default().memory(budget.clone());
    let half_a_message = async || {
        let (mut near, far) = tokio::io::duplex(1 << 20);
        let header = FrameHeader::new(MsgId([1; 16]), 0, 60_000, 30_000).unwrap();
        near.write_all(&header.to_bytes()).await.unwrap();
        near.write_all(&[0; 30_000]).await.unwrap();
        let (sender, receiver, writer) = Connection::from_io(far, &options).split();
        (receiver, (near, sender, writer))
    };
    let (mut first, _open) = half_a_message().await;
    assert_eq!(first.recv().await.unwrap().unwrap().progress, 30_000);
    assert_eq!((first.held_bytes(), budget.used()), (30_000, 30_000));

    let (mut second, _open) = half_a_message().await;
    let fault = second.recv().await.unwrap_err();
    assert!(matches!(fault, Fault::MemoryExhausted { limit: 45_000 }));
    assert_eq!((fault.reason(), budget.used()), ("limit-reached", 30_000));
    drop(first);
    assert_eq!(budget.used(), 0);
}

#[tokio::test]
async fn queue_control_sends_in_the_control_lane_until_the_connection_closes() {
    let (near, far) = tokio::io::duplex(4096);
    let (sender, _receiver, writer) = Connection::from_io(near, &Options::default()).split();
    let (_sender, mut receiver, _writer) = Connection::from_io(far, &Options::default()).split();
    tokio::spawn(writer.run(|_| {}));
    let [from, to] = ["a", "b"].map(|name| AppId::new(name).unwrap());
    let message = Message::new(MessageId::new("1").unwrap(), from, to, Body::Unregister);
    sender.queue_control(&message).unwrap();
    sender.flush();
    let batch = receiver.recv().await.unwrap().unwrap();
    assert_eq!(batch.messages[0].bytes, message.encode().to_bytes());
    assert_eq!((sender.accepted().control, sender.accepted().bulk), (1, 0));
    sender.close(Close::Abort);
    assert!(sender.queue_control(&message).is_err());
}
