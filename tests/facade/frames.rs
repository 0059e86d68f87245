//! The size of the frames that an app sends (specification, section 2).

use std::future::IntoFuture as _;

use nacp::proto::{Body, ChunkSize, FrameHeader};
use nacp::websocket::WebSocket;
use nacp::{NApp, Payload};
use nacp_test_support::hand::Hand;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy, duplex, split,
};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::support::{Outcome, under_way, within};

const MESSAGE: usize = 300 << 10;

/// Returns a peer at the end of `stream`, and the size of the largest frame that it has received.
fn measured(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> (Hand, watch::Receiver<u32>) {
    let (near, far) = duplex(64 << 10);
    let ((mut from_app, mut to_app), (mut from_hand, mut to_hand)) = (split(stream), split(near));
    let (largest, seen) = watch::channel(0);
    tokio::spawn(async move { copy(&mut from_hand, &mut to_app).await });
    tokio::spawn(async move {
        let mut header = [0; FrameHeader::LEN];
        while from_app.read_exact(&mut header).await.is_ok() {
            let size = u32::from_be_bytes(header[24..28].try_into().unwrap());
            largest.send_modify(|largest| *largest = size.max(*largest));
            to_hand.write_all(&header).await?;
            let mut body = (&mut from_app).take(u64::from(size) - FrameHeader::LEN as u64);
            copy(&mut body, &mut to_hand).await?;
        }
        std::io::Result::Ok(())
    });
    (Hand::over("hand", "app", far), seen)
}

async fn largest_frame(scheme: &str, is_native: bool, size: Option<ChunkSize>) -> u32 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let app = NApp::builder("app").tcp(|options| match size {
        Some(size) => options.chunk_size(size),
        None => options,
    });
    let app = app.start().await.unwrap();
    let target = format!("hand@{scheme}://{}", listener.local_addr().unwrap());
    let connecting = under_way(app.connect(target).into_future());
    let (stream, _) = within("a dial", listener.accept()).await.unwrap();
    let (mut hand, largest) = match scheme {
        "ws" => measured(WebSocket::accept(stream, |_| Ok(())).await.unwrap()),
        _ => measured(stream),
    };
    hand.info.native = hand.info.native.take().filter(|_| is_native);
    hand.admit().await;
    connecting.await.unwrap().unwrap();
    let request = app.request_raw("hand", "large", Payload::byte_string(vec![7; MESSAGE]));
    let _request = under_way(request.into_future());
    hand.hear_that(|message| {
        let Body::Request { payload, .. } = &message.body else {
            return None;
        };
        (payload.as_byte_string()? == vec![7; MESSAGE]).then_some(())
    })
    .await;
    *largest.borrow()
}

#[tokio::test]
async fn a_configured_chunk_size_holds_towards_every_peer() -> Outcome {
    for scheme in ["tcp", "ws"] {
        for is_native in [false, true] {
            for size in [1000, 280 << 10] {
                let largest = largest_frame(scheme, is_native, Some(ChunkSize::new(size)?)).await;
                assert_eq!(largest, size, "{scheme}, native: {is_native}");
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn without_a_chunk_size_only_native_peers_get_small_frames() {
    assert_eq!(largest_frame("tcp", true, None).await, 256 << 10);
    assert!(largest_frame("tcp", false, None).await as usize > MESSAGE);
}
