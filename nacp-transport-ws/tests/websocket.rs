//! Interoperability with tungstenite (specification, section 14).
#![expect(
    clippy::unwrap_used,
    reason = "a test that fails in its set-up has failed"
)]

use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use nacp_proto::{FrameError, FrameHeader, Framing, MsgId};
use nacp_transport_ws::{HeaderError, RequestHeaders, UpgradeError, WebSocket, http::StatusCode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

type Theirs = WebSocketStream<DuplexStream>;

/// Ours as the server's end, and theirs as the client's.
async fn server() -> (WebSocket<DuplexStream>, Theirs) {
    let (ours, theirs) = duplex(1 << 20);
    let theirs = WebSocketStream::from_raw_socket(theirs, Role::Client, None).await;
    (WebSocket::server(ours), theirs)
}

/// Ours as the client's end, and theirs as the server's.
async fn client() -> (WebSocket<DuplexStream>, Theirs) {
    let (ours, theirs) = duplex(1 << 20);
    let theirs = WebSocketStream::from_raw_socket(theirs, Role::Server, None).await;
    (WebSocket::client(ours), theirs)
}

/// A frame whose body has so many bytes.
fn frame(body: usize) -> Vec<u8> {
    let len = u32::try_from(body).unwrap();
    let header = FrameHeader::new(MsgId([7; 16]), 0, len, len).unwrap();
    let mut frame = header.to_bytes().to_vec();
    frame.extend((0..=255).cycle().take(body));
    frame
}

async fn read(socket: &mut WebSocket<DuplexStream>, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    let reading = socket.read_exact(&mut bytes);
    timeout(Duration::from_secs(20), reading)
        .await
        .unwrap()
        .unwrap();
    bytes
}

/// The fault that a stream ends with, and how many bytes came before it.
async fn fault(mut socket: WebSocket<DuplexStream>) -> (usize, FrameError) {
    let mut bytes = Vec::new();
    let error = socket.read_to_end(&mut bytes).await.unwrap_err();
    (bytes.len(), error.downcast().unwrap())
}

#[tokio::test]
async fn one_message_is_one_frame_however_the_bytes_are_cut() {
    for (mut ours, mut theirs) in [server().await, client().await] {
        let frames = [frame(0), frame(5), frame(70_000), frame(300)];
        let bytes = frames.concat();
        for piece in [
            &bytes[..10],
            &bytes[10..33],
            &bytes[33..70_100],
            &bytes[70_100..],
        ] {
            ours.write_all(piece).await.unwrap();
        }
        ours.flush().await.unwrap();
        for frame in &frames {
            let message = theirs.next().await.unwrap().unwrap();
            assert_eq!(message, Message::Binary(Bytes::copy_from_slice(frame)));
        }
        for frame in &frames {
            theirs
                .send(Message::Binary(frame.clone().into()))
                .await
                .unwrap();
        }
        assert_eq!(read(&mut ours, bytes.len()).await, bytes);
    }
}

#[tokio::test]
async fn after_the_mark_one_message_is_one_unit() {
    let unit = |size: u16| [&size.to_be_bytes(), &vec![7; usize::from(size) - 2][..]].concat();
    for (mut ours, mut theirs) in [server().await, client().await] {
        let messages = [frame(5), Framing::MARK.to_vec(), unit(7), unit(17_000)];
        let bytes = messages.concat();
        for piece in bytes.chunks(5) {
            ours.write_all(piece).await.unwrap();
        }
        ours.flush().await.unwrap();
        for message in messages.map(Message::binary) {
            assert_eq!(theirs.next().await.unwrap().unwrap(), message);
            theirs.send(message).await.unwrap();
        }
        assert_eq!(read(&mut ours, bytes.len()).await, bytes);

        theirs
            .send(Message::binary(unit(7).repeat(2)))
            .await
            .unwrap();
        let (declared, actual) = (1, 8);
        assert_eq!(
            fault(ours).await,
            (0, FrameError::SizeMismatch { declared, actual })
        );
    }
}

#[tokio::test]
async fn a_message_may_come_in_pieces_with_pings_between() {
    let (mut ours, mut theirs) = server().await;
    let frame = frame(1000);
    let piece = |range: std::ops::Range<usize>, kind, is_last| {
        let body = Bytes::copy_from_slice(&frame[range]);
        Message::Frame(Frame::message(body, OpCode::Data(kind), is_last))
    };
    theirs
        .send(piece(0..20, Data::Binary, false))
        .await
        .unwrap();
    theirs
        .send(Message::Ping(Bytes::from_static(b"there?")))
        .await
        .unwrap();
    theirs
        .send(piece(20..20, Data::Continue, false))
        .await
        .unwrap();
    theirs
        .send(piece(20..1032, Data::Continue, true))
        .await
        .unwrap();
    assert_eq!(read(&mut ours, 1032).await, frame);
    let answer = theirs.next().await.unwrap().unwrap();
    assert_eq!(answer, Message::Pong(Bytes::from_static(b"there?")));
}

#[tokio::test]
async fn a_ping_is_answered_behind_the_frame_that_is_being_written() {
    let (mut ours, mut theirs) = server().await;
    let frame = frame(100);
    ours.write_all(&frame[..50]).await.unwrap();
    theirs.send(Message::Ping(Bytes::new())).await.unwrap();
    theirs
        .send(Message::Binary(frame.clone().into()))
        .await
        .unwrap();
    read(&mut ours, frame.len()).await;
    ours.write_all(&frame[50..]).await.unwrap();
    ours.flush().await.unwrap();
    assert_eq!(
        theirs.next().await.unwrap().unwrap(),
        Message::Binary(frame.into())
    );
    assert_eq!(
        theirs.next().await.unwrap().unwrap(),
        Message::Pong(Bytes::new())
    );
}

#[tokio::test(start_paused = true)]
async fn whoever_pings_and_does_not_listen_is_kept_one_answer() {
    let (ours, theirs) = duplex(256);
    let mut theirs = WebSocketStream::from_raw_socket(theirs, Role::Client, None).await;
    let mut ours = WebSocket::server(ours);
    let reading = async move {
        let mut byte = [0];
        ours.read(&mut byte).await
    };
    let reading = tokio::spawn(reading);
    for _ in 0..1000 {
        theirs
            .send(Message::Ping(vec![7; 125].into()))
            .await
            .unwrap();
    }
    let mut answers = 0;
    while timeout(Duration::from_secs(1), theirs.next()).await.is_ok() {
        answers += 1;
    }
    // Two are in the pipe, one waits for it, and one is the last.
    assert!(answers <= 4, "{answers}");
    assert!(!reading.is_finished());
}

#[tokio::test]
async fn what_is_no_frame_ends_the_stream_behind_those_that_are() {
    let good = frame(40);
    let with = |change: fn(&mut Vec<u8>)| {
        let mut frame = frame(40);
        change(&mut frame);
        Message::Binary(frame.into())
    };
    let mismatch = |actual| FrameError::SizeMismatch {
        declared: 40,
        actual,
    };
    for (bad, reason) in [
        (with(|frame| frame.push(0)), mismatch(41)),
        (with(|frame| frame.truncate(71)), mismatch(39)),
        (
            with(|frame| frame.truncate(31)),
            FrameError::TooSmall { frame_size: 31 },
        ),
        (
            Message::Binary(Bytes::new()),
            FrameError::TooSmall { frame_size: 0 },
        ),
        (Message::text("hello"), FrameError::NotBinary),
    ] {
        let (ours, mut theirs) = server().await;
        theirs
            .send(Message::Binary(good.clone().into()))
            .await
            .unwrap();
        theirs.send(bad).await.unwrap();
        assert_eq!(fault(ours).await, (good.len(), reason));
    }
}

#[tokio::test]
async fn a_message_that_grows_beyond_its_frame_is_stopped_there() {
    let (ours, mut theirs) = server().await;
    let frame = frame(40);
    for (kind, is_last) in [(Data::Binary, false), (Data::Continue, true)] {
        let piece = Frame::message(frame.clone(), OpCode::Data(kind), is_last);
        theirs.send(Message::Frame(piece)).await.unwrap();
    }
    let reason = FrameError::SizeMismatch {
        declared: 40,
        actual: 112,
    };
    assert_eq!(fault(ours).await, (frame.len(), reason));
}

#[tokio::test]
async fn a_client_masks_and_a_server_does_not() {
    let (ours, theirs) = duplex(4096);
    let lax = WebSocketConfig::default().accept_unmasked_frames(true);
    let mut theirs = WebSocketStream::from_raw_socket(theirs, Role::Server, Some(lax)).await;
    theirs.send(Message::Binary(frame(1).into())).await.unwrap();
    let error = WebSocket::server(ours).read_u8().await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
}

#[tokio::test]
async fn a_message_is_handed_on_as_it_comes() {
    let (mut ours, mut theirs) = server().await;
    // More than the duplex holds, so that it cannot have come whole.
    let frame = frame(8 << 20);
    let sent = frame.clone();
    let sending = tokio::spawn(async move {
        theirs.send(Message::Binary(sent.into())).await.unwrap();
        theirs
    });
    assert_eq!(read(&mut ours, 1 << 20).await, frame[..1 << 20]);
    assert!(!sending.is_finished());
    assert_eq!(
        read(&mut ours, frame.len() - (1 << 20)).await,
        frame[1 << 20..]
    );
    sending.await.unwrap();
}

#[tokio::test]
async fn goodbyes_are_said_and_heard() {
    let (mut ours, mut theirs) = server().await;
    theirs.close(None).await.unwrap();
    assert_eq!(ours.read(&mut [0; 8]).await.unwrap(), 0);
    assert_matches!(theirs.next().await, Some(Ok(Message::Close(None))));
    assert!(
        ours.write_all(&frame(0)).await.is_err(),
        "nothing follows a goodbye"
    );

    let (mut ours, mut theirs) = client().await;
    ours.shutdown().await.unwrap();
    assert_matches!(theirs.next().await, Some(Ok(Message::Close(None))));
}

#[tokio::test]
async fn whoever_accepts_sees_the_request_and_may_refuse() {
    let shake = async |decision: Result<(), StatusCode>| {
        let (near, far) = duplex(4096);
        let accepting = WebSocket::accept(far, |request| {
            assert_eq!(request.uri(), "/nacp?token=7");
            assert_eq!(request.headers()["host"], "example.org:7000");
            assert!(!request.headers().contains_key("sec-websocket-protocol"));
            decision
        });
        tokio::join!(
            WebSocket::connect(near, "ws://example.org:7000/nacp?token=7"),
            accepting
        )
    };
    let (dialled, accepted) = shake(Ok(())).await;
    let (mut dialled, mut accepted) = (dialled.unwrap(), accepted.unwrap());
    dialled.write_all(&frame(3)).await.unwrap();
    dialled.flush().await.unwrap();
    assert_eq!(read(&mut accepted, 35).await, frame(3));

    let (dialled, accepted) = shake(Err(StatusCode::FORBIDDEN)).await;
    for refused in [dialled.map(drop), accepted.map(drop)] {
        let is_told = matches!(refused, Err(UpgradeError::Refused { status }) if status == 403);
        assert!(is_told, "{refused:?}");
    }
}

#[tokio::test]
async fn what_speaks_no_http_is_told_from_what_ends() {
    let (near, mut far) = duplex(4096);
    far.write_all(b"SSH-2.0-OpenSSH_9.2\r\n\r\n").await.unwrap();
    let refused = WebSocket::connect(near, "ws://h").await.unwrap_err();
    assert_matches!(refused, UpgradeError::Protocol { .. });

    let (near, _far) = duplex(4096);
    let refused = WebSocket::connect(near, "http://h").await.unwrap_err();
    assert_matches!(refused, UpgradeError::Url { .. });
}

/// What the reference implementation has sent: `w1-websocket`.
#[tokio::test]
async fn recorded_traffic_is_read_and_written_as_it_was() {
    let vector = include_str!("../../nacp-proto/tests/vectors/w1-websocket.json");
    let vector: serde_json::Value = serde_json::from_str(vector).unwrap();
    let steps = vector["steps"].as_array().unwrap();
    let frames = |dir: &str| -> Vec<Vec<u8>> {
        let sent = steps.iter().filter(|step| step["dir"] == dir);
        let frames = sent.filter_map(|step| step["frame_hex"].as_str());
        frames.map(|hex| hex::decode(hex).unwrap()).collect()
    };
    for (dir, (mut ours, mut theirs)) in [
        ("client->server", server().await),
        ("server->client", client().await),
    ] {
        let frames = frames(dir);
        assert!(frames.len() >= 4, "{dir} has {} frames", frames.len());
        for frame in &frames {
            theirs
                .send(Message::Binary(frame.clone().into()))
                .await
                .unwrap();
            assert_eq!(&read(&mut ours, frame.len()).await, frame);
            ours.write_all(frame).await.unwrap();
            ours.flush().await.unwrap();
            let message = theirs.next().await.unwrap().unwrap();
            assert_eq!(message, Message::Binary(frame.clone().into()));
        }
    }
}

#[tokio::test]
async fn an_invalid_handshake_gets_an_http_response() {
    let upgrade =
        "GET / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version:";
    for (request, status, header) in [
        ("GET / HTTP/1.1\r\nHost: h", "426", "Upgrade: websocket"),
        (&format!("{upgrade} 8"), "426", "Sec-WebSocket-Version: 13"),
        (&format!("{upgrade} 13"), "400", "Connection: close"),
        ("GET / HTTP/1.0", "400", "Connection: close"),
        ("HEAD / HTTP/1.1", "405", "Content-Length: 0"),
        ("POST / HTTP/1.1", "405", "Allow: GET"),
        ("hello", "400", "Connection: close"),
    ] {
        let (mut client, server) = duplex(4096);
        client
            .write_all(format!("{request}\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let error = WebSocket::accept(server, |_| Ok(())).await.unwrap_err();
        assert_matches!(error, UpgradeError::Protocol { .. }, "{error}");
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response.get(9..12), Some(status), "{request}");
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(head.lines().any(|line| line == header), "{head}");
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())));
    }
}

#[tokio::test]
async fn a_protocol_error_sends_one_close_frame_with_its_status() {
    let cases: [(&str, &[u8], u16); 10] = [
        ("text message", b"\x81\x81\0\0\0\0a", 1003),
        ("no mask", b"\x82\x01a", 1002),
        ("reserved bit", b"\xc2\x80\0\0\0\0", 1002),
        ("reserved opcode", b"\x8b\x80\0\0\0\0", 1002),
        ("stray continuation", b"\x80\x80\0\0\0\0", 1002),
        ("fragmented ping", b"\x09\x80\0\0\0\0", 1002),
        ("short message", b"\x82\x81\0\0\0\0a", 1002),
        ("truncated close code", b"\x88\x81\0\0\0\0\x03", 1002),
        ("reserved close code", b"\x88\x82\0\0\0\0\x03\xed", 1002),
        (
            "invalid close reason",
            b"\x88\x83\0\0\0\0\x03\xe8\xff",
            1002,
        ),
    ];
    for (name, input, code) in cases {
        let (mut client, server) = duplex(4096);
        client.write_all(input).await.unwrap();
        WebSocket::server(server).read_u8().await.unwrap_err();
        let mut output = Vec::new();
        client.read_to_end(&mut output).await.unwrap();
        assert_eq!(output, [[0x88, 2], code.to_be_bytes()].concat(), "{name}");
    }
}

#[tokio::test]
async fn no_data_follows_a_close_frame() {
    let (mut ours, mut theirs) = server().await;
    let frames = frame(100).repeat(2);
    ours.write_all(&frames[..50]).await.unwrap();
    theirs.send(Message::text("hello")).await.unwrap();
    ours.read_u8().await.unwrap_err();
    ours.write_all(&frames[50..]).await.unwrap();
    ours.shutdown().await.unwrap();
    let mut output = Vec::new();
    theirs.get_mut().read_to_end(&mut output).await.unwrap();
    assert_eq!(output[frames.len() + 8..], *b"\x88\x02\x03\xeb");
}

/// Sends a handshake to a server that gives `response`. Returns the request and the client's error.
async fn handshake(headers: &RequestHeaders, response: &str) -> (String, UpgradeError) {
    // The small buffer makes the request take many writes.
    let (ours, mut theirs) = duplex(16);
    let serving = async {
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            request.push(theirs.read_u8().await.unwrap());
        }
        theirs.write_all(response.as_bytes()).await.unwrap();
        theirs.read_to_end(&mut request).await.unwrap();
        String::from_utf8(request).unwrap()
    };
    // Like TLS, the writer holds bytes back until it is flushed.
    let ours = tokio::io::BufWriter::new(ours);
    let connecting = WebSocket::connect_with_headers(ours, "ws://host:1/nacp", headers);
    let (request, connected) = tokio::join!(serving, connecting);
    (request, connected.map(drop).unwrap_err())
}

#[tokio::test]
async fn headers_are_sent_once_in_order_and_as_they_are_spelled() {
    let given = [
        ("X-API-Key", "a: b"),
        ("Cookie", "a=1"),
        ("cookie", "b=2"),
        ("Origin", "https://example.org"),
        ("X-User", "Zoë"),
        ("X-Empty", ""),
    ];
    let add = |headers: RequestHeaders, (name, value)| headers.with(name, value).unwrap();
    let headers = given.into_iter().fold(RequestHeaders::new(), add);
    let (request, _) = handshake(&headers, "HTTP/1.1 401 No\r\n\r\n").await;
    let lines = request.split("\r\n");
    let lines = lines.filter(|line| !line.starts_with("Sec-WebSocket-Key: "));
    assert_eq!(
        lines.collect::<Vec<_>>().join("|"),
        "GET /nacp HTTP/1.1|Host: host:1|Connection: Upgrade|Upgrade: websocket|\
         Sec-WebSocket-Version: 13|X-API-Key: a: b|Cookie: a=1|cookie: b=2|\
         Origin: https://example.org|X-User: Zoë|X-Empty: ||"
    );
}

#[tokio::test]
async fn a_redirect_is_a_refusal_and_the_error_omits_what_the_server_echoes() {
    let headers = RequestHeaders::new().with("X-Key", "sesame").unwrap();
    let response = "HTTP/1.1 307 Moved\r\nLocation: /other\r\nX-Key: sesame\r\n\r\n";
    let (request, error) = handshake(&headers, response).await;
    assert_eq!(request.matches("GET ").count(), 1);
    assert_eq!(format!("{error:?}"), "Refused { status: 307 }");
}

#[test]
fn an_invalid_header_is_refused_without_showing_its_value() {
    let error = |name, value| RequestHeaders::new().with(name, value).unwrap_err();
    for name in ["", "X Key", "Authorization: sesame", "X\r\nY", "Schlüssel"] {
        assert_eq!(error(name, "a"), HeaderError::Name);
    }
    for value in ["sesame\n", "sesame\r\nHost: other", "sesame\0", "\x7f"] {
        let shown = format!("{:?}", error("X-Key", value));
        assert_eq!(shown, r#"Value { name: "X-Key" }"#);
    }
    let reserved = "Host HOST connection Upgrade Sec-WebSocket-Key Sec-WebSocket-Protocol \
                    Sec-WebSocket-Extensions Content-Length Transfer-Encoding Expect";
    for name in reserved.split(' ') {
        let shown = format!("{:?}", error(name, "sesame"));
        assert_eq!(shown, format!("Reserved {{ name: {name:?} }}"));
    }
}

#[test]
fn headers_are_limited_to_64_entries_and_16_kib() {
    let many = |count| (0..count).try_fold(RequestHeaders::new(), |all, _| all.with("X", "1"));
    let long = |bytes: usize| RequestHeaders::new().with("X", "1".repeat(bytes - 1));
    assert_eq!((many(64).err(), long(16 << 10).err()), (None, None));
    assert_eq!(many(65), Err(HeaderError::TooLarge));
    assert_eq!(long((16 << 10) + 1), Err(HeaderError::TooLarge));
}

#[tokio::test]
async fn a_server_that_closes_without_a_response_has_ended_the_stream() {
    let closed = tokio::io::join(tokio::io::empty(), tokio::io::sink());
    let error = WebSocket::connect(closed, "ws://host").await.unwrap_err();
    let UpgradeError::Io(error) = error else {
        panic!("{error:?}")
    };
    assert_eq!(error.kind(), std::io::ErrorKind::UnexpectedEof);
}
