//! One proxy, and the `CONNECT` exchange with it (RFC 9110, section 9.3.6).

use std::{fmt, io};

use data_encoding::BASE64;
use nacp_transport_tcp::{Address, AddressError};
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::error::ProxyError;

/// The limits of a response's head. Interim responses count towards the bytes.
const MAX_BYTES: u64 = 16 << 10;
const MAX_HEADERS: usize = 128;

#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) address: Address,
    /// In Base64.
    credentials: Option<String>,
}

impl Server {
    /// An error quotes no part of the URL, because any part of an invalid one may be the password.
    pub(crate) fn parse(url: &str, variable: Option<&'static str>) -> Result<Self, ProxyError> {
        let invalid = |why| ProxyError::Invalid { variable, why };
        let url = url.trim();
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        if !scheme.eq_ignore_ascii_case("http") {
            return Err(invalid(
                "only http:// proxies are supported, also for wss://",
            ));
        }
        let (credentials, authority) = rest.rsplit_once('@').unwrap_or(("", rest));
        let authority = authority.trim_end_matches('/');
        let address = match authority.parse() {
            Err(AddressError::MissingPort { .. }) => format!("{authority}:80").parse(),
            parsed => parsed,
        };
        Ok(Self {
            address: address.map_err(|_| invalid("expected http://[USER:PASSWORD@]HOST[:PORT]"))?,
            credentials: (!credentials.is_empty()).then(|| {
                let mut bytes: Vec<_> = percent_decode_str(credentials).collect();
                bytes.extend((!credentials.contains(':')).then_some(b':'));
                BASE64.encode(&bytes)
            }),
        })
    }

    pub(crate) const fn has_credentials(&self) -> bool {
        self.credentials.is_some()
    }

    /// Turns a connection to this proxy into a tunnel to `host`.
    pub(crate) async fn tunnel(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        host: &Address,
    ) -> Result<(), ProxyError> {
        let mut request = format!("CONNECT {host} HTTP/1.1\r\nHost: {host}\r\n");
        if let Some(credentials) = &self.credentials {
            request.extend(["Proxy-Authorization: Basic ", credentials, "\r\n"]);
        }
        request.push_str("\r\n");
        let exchange = async {
            stream.write_all(request.as_bytes()).await?;
            read_status(stream).await
        };
        match exchange.await.map_err(|error| self.failed(error))? {
            200..300 => Ok(()),
            status => Err(ProxyError::Refused {
                proxy: self.address.clone(),
                status,
                has_credentials: self.has_credentials(),
            }),
        }
    }

    pub(crate) fn failed(&self, error: io::Error) -> ProxyError {
        ProxyError::Failed {
            proxy: self.address.clone(),
            error,
        }
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.address)
    }
}

/// Reading ahead loses nothing of the tunnel, because the client speaks first in both TLS and WebSocket.
async fn read_status(stream: impl AsyncRead + Unpin) -> io::Result<u16> {
    let (mut stream, mut bytes) = (stream.take(MAX_BYTES), Vec::with_capacity(1024));
    while stream.read_buf(&mut bytes).await? > 0 {
        while let Some((status, len)) = parse_head(&bytes)? {
            if status >= 200 {
                return Ok(status);
            }
            bytes.drain(..len);
        }
    }
    Err(match stream.limit() {
        0 => io::Error::new(io::ErrorKind::InvalidData, "its response is too long"),
        _ => io::Error::new(io::ErrorKind::UnexpectedEof, "it closed the connection"),
    })
}

/// Returns the status and the length of a head that is complete.
fn parse_head(bytes: &[u8]) -> io::Result<Option<(u16, usize)>> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let parsed = httparse::ParserConfig::default()
        .allow_multiple_spaces_in_response_status_delimiters(true)
        .ignore_invalid_headers_in_responses(true)
        .parse_response(&mut response, bytes);
    match parsed {
        Ok(httparse::Status::Complete(len)) => Ok(response.code.map(|status| (status, len))),
        Ok(httparse::Status::Partial) => Ok(None),
        Err(error) => {
            let message = format!("its response is not valid HTTP ({error})");
            Err(io::Error::new(io::ErrorKind::InvalidData, message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the request, and the error if there is one. The response arrives in two parts.
    async fn exchange(url: &str, response: &str) -> (String, Option<String>) {
        let (first, second) = response.as_bytes().split_at(response.len() / 2);
        let mut stream = tokio::io::join(first.chain(second), Vec::new());
        let server = Server::parse(url, None).unwrap();
        let result = server
            .tunnel(&mut stream, &"[fd00::1]:443".parse().unwrap())
            .await;
        let request = String::from_utf8(stream.into_inner().1).unwrap();
        (request, result.err().map(|error| error.to_string()))
    }

    #[tokio::test]
    async fn credentials_are_decoded_and_sent_with_the_request() {
        for (url, header) in [
            (" HTTP://p:3128/\r", ""),
            ("u@p", "Proxy-Authorization: Basic dTo=\r\n"),
            (
                "http://u:%2F@#@p",
                "Proxy-Authorization: Basic dTovQCM=\r\n",
            ),
        ] {
            let expected =
                format!("CONNECT [fd00::1]:443 HTTP/1.1\r\nHost: [fd00::1]:443\r\n{header}\r\n");
            assert_eq!(exchange(url, "").await.0, expected);
        }
    }

    #[tokio::test]
    async fn only_a_complete_successful_response_opens_the_tunnel() {
        let endless = format!("HTTP/1.1 200 OK\r\nVia: {}", "x".repeat(16 << 10));
        for (response, expected) in [
            ("HTTP/1.0 200\n\n", None),
            (
                "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 OK\r\nContent-Length: 9\r\n\r\n",
                None,
            ),
            (
                "HTTP/1.1 407 No\r\n\r\n<html>",
                Some("refused the tunnel with HTTP status 407"),
            ),
            (
                "HTTP/1.1 200 OK\r\n",
                Some("failed: it closed the connection"),
            ),
            (
                "SSH-2.0\r\n",
                Some("failed: its response is not valid HTTP (invalid HTTP version)"),
            ),
            (&endless, Some("failed: its response is too long")),
        ] {
            let expected = expected.map(|why| format!("the proxy p:80 {why}"));
            assert_eq!(exchange("p", response).await.1, expected);
        }
    }

    #[test]
    fn credentials_are_never_shown() {
        assert_eq!(
            format!("{:?}", Server::parse("u:sesame@[::1]", None)),
            "Ok([::1]:80)"
        );
        for url in [
            "socks5://u:sesame@p",
            "u:sesame",
            "http://u:sesame@",
            "u:sesame@p/path",
        ] {
            let error = Server::parse(url, None).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("sesame"), "{url}");
        }
    }
}
