//! Apps behind a real nginx, configured as the guide says. Only Linux routes all of 127.0.0.0/8 to loopback.
#![cfg(target_os = "linux")]

use std::future::IntoFuture as _;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use nacp::auth::{Admission, Applicant, RegisterPolicy};
use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp::transport::Options;
use nacp::websocket::WebSocket;
use nacp::{HandlerError, NApp};
use nacp_test_support::nginx::Nginx;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Barrier, mpsc};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(30);

const STALE_CLIENTS: usize = 25;

struct OnlyGood {
    seen: mpsc::UnboundedSender<Applicant>,
    /// Holds the refusals until all stale clients have arrived, because a late one would queue behind them.
    stale: Barrier,
}

#[async_trait]
impl RegisterPolicy for OnlyGood {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        let _ = self.seen.send(applicant.clone());
        if applicant.app.as_str() == "good" {
            return Admission::admit();
        }
        self.stale.wait().await;
        Admission::refuse()
    }
}

/// A server that admits only the app `good`, and an nginx in front of it.
struct Site {
    address: SocketAddr,
    applicants: mpsc::UnboundedReceiver<Applicant>,
    _running: (NApp, Nginx),
}

impl Site {
    async fn start(trusted: &str) -> Result<Self> {
        let (seen, applicants) = mpsc::unbounded_channel();
        let server = NApp::builder("server")
            .listen("ws://127.0.0.1:0")
            .trusted_proxies([trusted.parse()?])
            .policy(OnlyGood {
                seen,
                stale: Barrier::new(STALE_CLIENTS),
            })
            .ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
            .start()
            .await?;
        let nginx = Nginx::start(server.listen_addrs()[0]);
        Ok(Self {
            address: nginx.address,
            applicants,
            _running: (server, nginx),
        })
    }

    async fn client(&self, name: &str, host: u8) -> Result<NApp> {
        let route = Route {
            from: ([127, 0, 0, host], 0).into(),
            to: self.address,
        };
        Ok(NApp::builder(name).transport(route).start().await?)
    }

    async fn next_applicant(&mut self) -> Result<Applicant> {
        timeout(DEADLINE, self.applicants.recv())
            .await?
            .context("the server stopped")
    }
}

const TARGET: &str = "server@ws://localhost/nacp";

/// Dials nginx from a chosen source address.
#[derive(Debug)]
struct Route {
    from: SocketAddr,
    to: SocketAddr,
}

#[async_trait]
impl Transport for Route {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(self.from)?;
        let socket = WebSocket::connect(socket.connect(self.to).await?, target.address()).await;
        Ok(Channel::from_io(
            socket.map_err(io::Error::other)?,
            &Options::default(),
        ))
    }

    async fn listen(&self, _: &str) -> Result<Box<dyn Listener>, TransportError> {
        Err(io::Error::from(io::ErrorKind::Unsupported).into())
    }
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn a_policy_sees_the_headers_and_the_client_of_a_trusted_proxy() -> Result<()> {
    for (trusted, expected) in [("127.0.0.1", "127.0.0.2"), ("127.0.0.9", "127.0.0.1")] {
        let mut site = Site::start(trusted).await?;
        let client = site.client("good", 2).await?;
        client.connect(TARGET).await?;
        assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
        let applicant = site.next_applicant().await?;
        assert_eq!(applicant.headers.get("Host"), Some("localhost"));
        let remote: SocketAddr = applicant.remote.context("no address")?.parse()?;
        assert_eq!(remote.ip().to_string(), expected);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn refused_clients_do_not_delay_a_client_at_another_address() -> Result<()> {
    let mut site = Site::start("127.0.0.1").await?;
    let mut stale = Vec::new();
    for n in 0..STALE_CLIENTS {
        let client = site.client(&format!("stale{n}"), 2).await?;
        stale.push((tokio::spawn(client.connect(TARGET).into_future()), client));
    }
    for _ in &stale {
        site.next_applicant().await?;
    }
    let good = site.client("good", 3).await?;
    good.connect(TARGET).await?;
    // A shared throttle would hold this client back until fewer than 8 refusals remain.
    let waiting = stale.iter().filter(|(task, _)| !task.is_finished()).count();
    assert!(waiting >= 8, "{waiting}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn a_plain_get_returns_426_instead_of_a_bad_gateway() -> Result<()> {
    let site = Site::start("127.0.0.1").await?;
    let mut stream = TcpStream::connect(site.address).await?;
    stream
        .write_all(b"GET /nacp HTTP/1.0\r\nHost: localhost\r\n\r\n")
        .await?;
    let mut response = String::new();
    timeout(DEADLINE, stream.read_to_string(&mut response)).await??;
    assert_eq!(
        response.lines().next(),
        Some("HTTP/1.1 426 Upgrade Required")
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn an_app_without_a_policy_refuses_the_clients_of_a_proxy_unless_it_admits_everybody()
-> Result<()> {
    let connect = async |builder: nacp::Builder| {
        let server = builder.listen("ws://127.0.0.1:0").start().await?;
        let nginx = Nginx::start(server.listen_addrs()[0]);
        let client = NApp::builder("client").start().await?;
        let connected = client
            .connect(format!("server@ws://{}/nacp", nginx.address))
            .await;
        anyhow::Ok(connected.map(drop).map_err(|error| error.to_string()))
    };
    let refused = connect(NApp::builder("server")).await?.unwrap_err();
    assert!(refused.contains("403"), "{refused}");
    assert_eq!(
        connect(NApp::builder("server").admit_everybody()).await?,
        Ok(())
    );
    Ok(())
}
