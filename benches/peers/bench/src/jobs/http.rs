//! Jobs through an HTTP server: the client of every system, and nacp's server.

use std::{future::ready, net::SocketAddr, time::Instant};

use ::nacp::{
    Builder,
    auth::{Admission, Applicant},
};
use anyhow::{Result, ensure};
use axum::serve::ListenerExt as _;
use http_body_util::BodyExt as _;
use hyper::{Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::{
    Load, Metrics,
    nacp::{JOB, next_key},
};
use crate::{
    peers::{background, dial, fan_out},
    workload::per_second,
};

const USERS: u64 = 20;

fn admit(applicant: &Applicant) -> Admission {
    let token = applicant.headers.get("authorization");
    match token.and_then(|it| it.strip_prefix("Bearer ")) {
        Some(user) => Admission::admit().principal(user),
        None => Admission::refuse(),
    }
}

/// Starts a server that runs until the process exits.
pub(super) async fn serve(replica: Builder) -> Result<SocketAddr> {
    let replica = replica.policy_with(|applicant| ready(admit(&applicant)));
    let app = replica.start().await?;
    let service = ::nacp::axum::http(&app)?.into_make_service_with_connect_info::<SocketAddr>();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    // As Node.js does by default.
    let listener = listener.tap_io(|socket| _ = socket.set_nodelay(true));
    background(async move {
        let _running = app;
        Ok(axum::serve(listener, service).await?)
    });
    Ok(addr)
}

/// Sends requests on one connection, each of which waits for its job's result.
async fn call(server: SocketAddr, load: Load, count: u64) -> Result<()> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(dial(server).await?)).await?;
    background(async { Ok(connection.await?) });
    let argument = serde_json::to_string(&"x".repeat(64))?;
    let first = rand::random_range(0..USERS);
    for number in first..first + count {
        let request = Request::post(format!("/{JOB}"))
            .header("host", server.to_string())
            .header("authorization", format!("Bearer user-{}", number % USERS))
            .header("idempotency-key", next_key(load.has_random_keys))
            .header("content-type", "application/json")
            .body(argument.clone())?;
        sender.ready().await?;
        let response = sender.send_request(request).await?;
        let result = response.into_body().collect().await?.to_bytes();
        ensure!(result == argument, "wrong result: {result:?}");
    }
    Ok(())
}

pub(super) async fn measure(server: SocketAddr, load: Load) -> Result<Metrics> {
    let caller = |count| call(server, load, count);
    fan_out(load.warm_up, load.callers, caller).await?;
    let start = Instant::now();
    fan_out(load.count, load.callers, caller).await?;
    Ok(vec![("jobs_s", per_second(load.count, start.elapsed()))])
}
