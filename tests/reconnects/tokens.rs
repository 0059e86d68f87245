//! Both sides of a token's renewal.

use std::future::ready;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use nacp::auth::{Admission, Applicant};
use nacp::connection::{
    Channel, Listener, MemoryTransport, Stages, Target, Transport, TransportError,
};
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, HandlerError, JobContext, NApp};
use tokio::time::{Instant, sleep, timeout};

const LIFETIME: Duration = Duration::from_secs(1);
const OUTAGE: std::ops::Range<Duration> = Duration::from_millis(5500)..Duration::from_secs(15);

/// A network that makes no connection during the outage, counted from this instant.
#[derive(Debug)]
struct Flaky(MemoryTransport, Instant);

#[async_trait]
impl Transport for Flaky {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        if OUTAGE.contains(&self.1.elapsed()) {
            return Err(io::Error::from(io::ErrorKind::NetworkUnreachable).into());
        }
        self.0.dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.0.listen(address).await
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_expire_under_load_and_during_an_outage_and_nothing_fails() {
    static ADMISSIONS: AtomicU32 = AtomicU32::new(0);
    static CALLS: AtomicU32 = AtomicU32::new(0);
    let (network, start) = (MemoryTransport::new(), Instant::now());
    // A token is its own expiry.
    let policy = move |applicant: Applicant| {
        let expiry: Duration = applicant.auth.unwrap().decode().unwrap();
        ready(
            expiry
                .checked_sub(start.elapsed())
                .map_or_else(Admission::refuse, |left| {
                    ADMISSIONS.fetch_add(1, SeqCst);
                    Admission::admit()
                        .principal("ann")
                        .expires_in(left)
                        .value(start + expiry)
                }),
        )
    };
    let nap = async |ctx: AbilityContext, millis: u64| {
        assert!(Instant::now() <= ctx.extension().unwrap());
        CALLS.fetch_add(1, SeqCst);
        sleep(Duration::from_millis(millis)).await;
        Ok::<_, HandlerError>(millis)
    };
    let echo = async |_: JobContext, (): (), mut input: Receiver<u32>, mut output: Sender<u32>| {
        while let Some(item) = input.recv().await? {
            sleep(Duration::from_millis(50)).await;
            output.send(item).await?;
        }
        Ok::<_, HandlerError>(())
    };
    let server = NApp::builder("server")
        .transport(network.clone())
        .listen("here");
    let server = server
        .policy_with(policy)
        .ability("nap", nap)
        .job("echo", echo)
        .start()
        .await
        .unwrap();
    let client = NApp::builder("client")
        .transport(Flaky(network.clone(), start))
        .start()
        .await
        .unwrap();
    let token = move || ready(io::Result::Ok(start.elapsed() + LIFETIME));
    client
        .connect("server@here")
        .auth_with(token)
        .forever()
        .unwrap();
    client.wait_online(server.app_id()).await.unwrap();

    let calls = [20, 50, 100, 1000, 2500].map(async |millis: u64| {
        for _ in 0..20_000 / millis {
            assert_eq!(
                client
                    .request::<u64>("server", "nap", &millis)
                    .await
                    .unwrap(),
                millis
            );
        }
    });
    let stream = async {
        let (mut input, mut output, _job) = client
            .run("server", "echo", &())
            .open::<u32, u32>()
            .await
            .unwrap();
        for item in 0..400 {
            input.send(item).await.unwrap();
            assert_eq!(output.recv().await.unwrap(), Some(item));
        }
    };
    let outage = async {
        sleep(OUTAGE.start).await;
        network.cut();
    };
    let all = async { tokio::join!(join_all(calls), stream, outage) };
    timeout(Duration::from_secs(600), all).await.unwrap();
    assert_eq!(CALLS.load(SeqCst), 1000 + 400 + 200 + 20 + 8);
    assert!(ADMISSIONS.load(SeqCst) >= 18);
}
