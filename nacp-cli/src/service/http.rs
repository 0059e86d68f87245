//! A minimal HTTP server for the console and metrics.

use std::convert::Infallible;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::time::sleep;

pub(crate) type Answer = Response<Full<Bytes>>;

/// Before the next connection is accepted, when the last could not be for want of descriptors.
const PAUSE: Duration = Duration::from_millis(50);

/// How long a client may take to ask for something.
const PATIENCE: Duration = Duration::from_secs(10);

/// Answers whatever comes, until it is dropped.
pub(crate) async fn serve<F, Fut>(listener: TcpListener, respond: F)
where
    F: Fn(Request<Incoming>) -> Fut + Clone + Send + Sync + 'static,
    Fut: Future<Output = Answer> + Send + 'static,
{
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        let respond = respond.clone();
        tokio::spawn(async move {
            let service = service_fn(|request| {
                let responding = respond(request);
                async { Ok::<_, Infallible>(responding.await) }
            });
            let serving = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(PATIENCE)
                .serve_connection(TokioIo::new(stream), service)
                .with_upgrades();
            // What goes wrong with one connection is no concern of the others.
            let _ = serving.await;
        });
    }
}

pub(crate) fn told(kind: &'static str, text: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Full::new(text.into()));
    for (name, value) in [(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-store")] {
        let value = HeaderValue::from_static(value);
        answer.headers_mut().insert(name, value);
    }
    answer
}

pub(crate) fn refused(status: StatusCode, why: &str) -> Answer {
    let mut answer = told("text/plain; charset=utf-8", why.to_owned());
    *answer.status_mut() = status;
    answer
}
