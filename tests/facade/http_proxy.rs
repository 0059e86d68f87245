//! A connect does not repeat a password that an HTTP proxy has refused (specification, 14.7).

use std::future::IntoFuture as _;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use nacp::NApp;
use nacp::connection::{
    Channel, Listener, MemoryTransport, Sockets, Stages, Target, Transport, TransportError,
};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::support::Outcome;

const MINUTE: Duration = Duration::from_secs(60);
const REFUSALS: usize = 8;

/// Replays a real proxy's refusals in virtual time, for each address that starts with `proxied` and has no listener.
#[derive(Debug, Clone)]
struct Refusing {
    network: MemoryTransport,
    refusals: Arc<Mutex<Vec<TransportError>>>,
}

impl Refusing {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let sockets = Sockets::default().proxy(format!("ada:old@{address}").parse().unwrap());
        let refuse = async || {
            let mut near = BufReader::new(listener.accept().await.unwrap().0);
            while near.read_line(&mut String::new()).await.unwrap() > 2 {}
            near.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
        };
        let (target, stages) = (Target::at(format!("ws://{address}")), Stages::default());
        let mut refusals = Vec::new();
        for _ in 0..REFUSALS {
            let (dialled, ()) = tokio::join!(sockets.dial(&target, &stages), refuse());
            refusals.push(dialled.unwrap_err());
        }
        tokio::time::pause();
        Self {
            network: MemoryTransport::new(),
            refusals: Arc::new(Mutex::new(refusals)),
        }
    }

    fn refused(&self) -> usize {
        REFUSALS - self.refusals.lock().unwrap().len()
    }

    fn app(&self, name: &str) -> nacp::Builder {
        NApp::builder(name).transport(self.clone())
    }
}

#[async_trait]
impl Transport for Refusing {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        let dialled = self.network.dial(target, stages).await;
        if dialled.is_ok() || !target.address().starts_with("proxied") {
            return dialled;
        }
        let refusal = self.refusals.lock().unwrap().pop();
        Err(refusal.unwrap_or_else(|| io::Error::other("the proxy is down").into()))
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.network.listen(address).await
    }
}

#[tokio::test]
async fn keep_trying_stops_once_the_password_is_refused_for_each_address() -> Outcome {
    let proxy = Refusing::new().await;
    let client = proxy.app("client").start().await?;
    let connect = client.connect("server@proxied-a,proxied-b").keep_trying();
    let error = timeout(MINUTE, connect).await?.unwrap_err();
    assert!(error.to_string().ends_with("HTTP status 407"), "{error}");
    assert_eq!(proxy.refused(), 2);
    Ok(())
}

#[tokio::test]
async fn a_refused_password_is_reported_before_the_outage_of_another_address() -> Outcome {
    let proxy = Refusing::new().await;
    let client = proxy.app("client").start().await?;
    let error = client.connect("server@proxied,direct").await.unwrap_err();
    assert!(error.to_string().ends_with("HTTP status 407"), "{error}");
    Ok(())
}

#[tokio::test]
async fn keep_trying_continues_without_the_refused_address() -> Outcome {
    let proxy = Refusing::new().await;
    let client = proxy.app("client").start().await?;
    let connect = client.connect("server@proxied,direct").keep_trying();
    tokio::spawn(connect.into_future());
    sleep(MINUTE).await;
    let server = proxy.app("server").listen("direct").start().await?;
    sleep(MINUTE).await;
    assert_eq!((server.links().len(), proxy.refused()), (1, 1));
    Ok(())
}

#[tokio::test]
async fn reconnects_outlast_a_refusal() -> Outcome {
    let proxy = Refusing::new().await;
    let server = proxy.app("server").listen("proxied").start().await?;
    let client = proxy.app("client").start().await?;
    client.connect("server@proxied").await?;
    server.terminate().await;
    sleep(MINUTE).await;
    let server = proxy.app("server").listen("proxied").start().await?;
    sleep(MINUTE).await;
    assert_eq!((server.links().len(), proxy.refused()), (1, REFUSALS));
    Ok(())
}
