use std::net::SocketAddr;

use nacp::websocket::{UpgradeError, WebSocket};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Returns the server's greeting or its error response to invalid input. A silent server keeps it waiting.
pub(super) async fn first_bytes(remote: SocketAddr) -> Option<Vec<u8>> {
    let mut stream = TcpStream::connect(remote).await.ok()?;
    stream.write_all(b"?\r\n\r\n").await.ok()?;
    let mut bytes = vec![0; 64];
    let read = stream.read(&mut bytes).await.ok()?;
    bytes.truncate(read);
    Some(bytes).filter(|bytes| !bytes.is_empty())
}

/// Returns whether an HTTP server has NASDK's HTTP transport at its default path. A silent server keeps it waiting.
pub(super) async fn is_streamable_http(remote: SocketAddr) -> bool {
    let Ok(stream) = TcpStream::connect(remote).await else {
        return false;
    };
    let upgraded = WebSocket::connect(stream, &format!("ws://{remote}/nacp")).await;
    matches!(upgraded, Err(UpgradeError::StreamableHttp))
}

/// What may well be a NACP peer behind its encryption.
pub(super) const TLS: &str = "a TLS server";

/// Also what an app's WebSocket listener looks like.
pub(super) const HTTP: &str = "an HTTP server";

/// What speaks so, if it is something well known.
pub(super) fn name(first_bytes: &[u8]) -> Option<&'static str> {
    const KNOWN: [(&[u8], &str); 12] = [
        (b"HTTP/", HTTP),
        (b"<!DOC", HTTP),
        (b"<html", HTTP),
        (b"\x00\x00\x12\x04", "an HTTP/2 server"),
        (b"\x00\x00\x06\x04", "an HTTP/2 server"),
        (b"SSH-", "an SSH server"),
        (b"\x15\x03", TLS),
        (b"-ERR", "a Redis server"),
        (b"INFO {", "a NATS server"),
        (b"AMQP", "an AMQP broker"),
        (b"220 ", "a mail or FTP server"),
        (b"* OK", "an IMAP server"),
    ];
    let known = KNOWN
        .iter()
        .find(|(start, _)| first_bytes.starts_with(start));
    known.map(|(_, name)| *name)
}

/// Bytes for people: as text if they are one.
pub(super) fn shown(bytes: &[u8]) -> String {
    let printable = |byte: &u8| byte.is_ascii_graphic() || matches!(byte, b' ' | b'\r' | b'\n');
    if bytes.iter().all(printable) {
        return format!("{:?}", String::from_utf8_lossy(bytes));
    }
    let few = bytes.iter().take(16).map(|byte| format!("{byte:02x}"));
    few.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::{name, shown};

    #[test]
    fn well_known_servers_are_recognised_by_their_first_bytes() {
        assert_eq!(name(b"HTTP/1.1 400 Bad Request"), Some("an HTTP server"));
        assert_eq!(name(b"SSH-2.0-OpenSSH_9.2"), Some("an SSH server"));
        assert_eq!(name(&[0x15, 3, 1, 0, 2]), Some("a TLS server"));
        assert_eq!(name(b"\x8f\x01\x02"), None);
    }

    #[test]
    fn bytes_are_shown_as_text_where_they_are_one() {
        assert_eq!(shown(b"hello\r\n"), r#""hello\r\n""#);
        assert_eq!(shown(&[0x9e; 64]), ["9e"; 16].join(" "));
    }
}
