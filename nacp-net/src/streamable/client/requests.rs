//! Builds a session's requests.

use std::io;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, COOKIE,
    HOST, HeaderName, HeaderValue, SET_COOKIE,
};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Method, Uri};
use nacp_transport_ws::RequestHeaders;

use crate::error::StreamableHttpError;
use crate::streamable::{MEDIA_TYPE, SESSION, has_media_type};
use crate::url::SocketUrl;

pub(super) type Request = hyper::Request<Full<Bytes>>;

pub(super) struct Requests {
    path: Uri,
    headers: HeaderMap,
}

impl Requests {
    pub(super) fn new(url: &SocketUrl, own: &RequestHeaders) -> io::Result<Self> {
        Self::parse(url, own).ok_or_else(|| StreamableHttpError::Url.into())
    }

    fn parse(url: &SocketUrl, own: &RequestHeaders) -> Option<Self> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, url.authority().parse().ok()?);
        for (name, value) in own.iter() {
            headers.append(name.parse::<HeaderName>().ok()?, secret(value.as_bytes())?);
        }
        headers.insert(ACCEPT, HeaderValue::from_static(MEDIA_TYPE));
        headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        let path = Some(url.path()).filter(|it| !it.is_empty());
        let path = path.unwrap_or("/").parse().ok()?;
        Some(Self { path, headers })
    }

    pub(super) fn get(&self) -> Request {
        self.request(Method::GET, Bytes::new())
    }

    /// Checks the response to the GET, and addresses the POSTs to its session.
    pub(super) fn join(&mut self, head: &Parts) -> io::Result<()> {
        let Parts {
            status, headers, ..
        } = head;
        if !status.is_success() {
            return Err(StreamableHttpError::Refused { status: *status }.into());
        }
        let id = headers.get(SESSION).and_then(|id| secret(id.as_bytes()));
        let id = id.filter(|id| !id.is_empty() && has_media_type(headers));
        (self.headers).insert(SESSION, id.ok_or(StreamableHttpError::NoSession)?);
        if (headers.get_all(CONTENT_ENCODING).iter()).any(|it| it != "identity") {
            return Err(StreamableHttpError::Compressed.into());
        }
        (self.headers).insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        self.return_cookies(headers);
        Ok(())
    }

    /// A load balancer's cookie leads the POSTs to the process that has the session.
    fn return_cookies(&mut self, response: &HeaderMap) {
        let set = response.get_all(SET_COOKIE).iter();
        let set = Vec::from_iter(set.filter_map(|it| pairs(it).next()));
        if set.is_empty() {
            return;
        }
        let name = |pair: &[u8]| pair.split(|it| *it == b'=').next().map(<[u8]>::to_vec);
        let own = self.headers.get_all(COOKIE).iter().flat_map(pairs);
        let own = own.filter(|own| set.iter().all(|new| name(new) != name(own)));
        let all = Vec::from_iter(own.chain(set.iter().copied())).join(&b"; "[..]);
        if let Some(all) = secret(&all) {
            self.headers.insert(COOKIE, all);
        }
    }

    pub(super) fn post(&self, body: Bytes) -> Request {
        // hyper leaves out a length of zero, without which some proxies refuse a POST.
        let length = body.len().into();
        let mut request = self.request(Method::POST, body);
        request.headers_mut().insert(CONTENT_LENGTH, length);
        request
    }

    fn request(&self, method: Method, body: Bytes) -> Request {
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = self.path.clone();
        *request.headers_mut() = self.headers.clone();
        request
    }
}

fn pairs(cookies: &HeaderValue) -> impl Iterator<Item = &[u8]> {
    let parts = cookies.as_bytes().split(|it| *it == b';');
    parts.map(<[u8]>::trim_ascii)
}

fn secret(value: &[u8]) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_bytes(value).ok()?;
    value.set_sensitive(true);
    Some(value)
}
