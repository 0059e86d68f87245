use std::future::Future;
use std::time::Duration;

use nacp::proto::Payload;
use nacp::{AppId, NApp};
use nacp_test_support::IS_RELEASE;
use nacp_test_support::hand::Hand;
use nacp_test_support::stopwatch::Stopwatch;
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep};

use crate::victim::{MEMORY, Note, NotesClient, Victim, secret};

/// How long an honest app waits for anything, as a rule.
const PATIENCE: Duration = Duration::from_millis(100);

/// An optimized build measures the figures of `SECURITY.md`, with longer attacks and an honest app that never pauses.
pub(crate) const IS_MEASURING: bool = IS_RELEASE;

pub(crate) fn app(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

impl Victim {
    /// A peer that connects and says nothing.
    pub(crate) async fn stranger(&self, name: &str) -> Hand {
        let stream = TcpStream::connect(&self.address).await.unwrap();
        Hand::over(name, "victim", stream)
    }

    /// An app that is let in.
    pub(crate) async fn admitted(&self, name: &str) -> Hand {
        let mut hand = self.stranger(name).await;
        hand.auth = Payload::new(&secret(name)).ok();
        hand.register().await.unwrap();
        hand
    }

    /// An honest app.
    pub(crate) async fn honest(&self, name: &str) -> NApp {
        let app = NApp::builder(name).auth(&secret(name)).start().await;
        let app = app.unwrap();
        app.connect(format!("victim@{}", self.address))
            .await
            .unwrap();
        app
    }

    /// Serves honest apps while an attack goes on, which returns how many bytes it has sent.
    pub(crate) async fn withstands<F: Future<Output = u64>>(
        &self,
        attack: impl FnOnce(String) -> F + Send + 'static,
    ) {
        let (wait, _) = self.serve_during(attack).await;
        assert!(wait <= PATIENCE, "honest apps wait for {wait:?}");
    }

    /// The same for an attack of which one turn can exceed the patience in an unoptimized build. Honest apps must still be served
    /// between its turns.
    pub(crate) async fn withstands_long_turns<F: Future<Output = u64>>(
        &self,
        attack: impl FnOnce(String) -> F + Send + 'static,
    ) {
        let (wait, computed) = self.serve_during(attack).await;
        let patience = match IS_MEASURING {
            true => PATIENCE,
            false => PATIENCE.max(computed / 10),
        };
        assert!(wait <= patience, "honest apps wait for {wait:?}");
    }

    /// Returns the wait of the honest apps and the victim's CPU time. The wait is the median, since other programs share the machine.
    async fn serve_during<F: Future<Output = u64>>(
        &self,
        attack: impl FnOnce(String) -> F + Send + 'static,
    ) -> (Duration, Duration) {
        let (before, began) = (self.time(), Instant::now());
        let honest = self.honest("honest").await;
        let notes = NotesClient::new(&honest, "victim");
        let (small, large) = (Note::of_length(5), Note::of_length(900 << 10));
        let mut waits = Vec::new();
        let excused = || {
            if IS_MEASURING {
                Duration::ZERO
            } else {
                self.run_delay()
            }
        };
        // An attacker has a machine of his own, so he is not to hold up whom we watch.
        let address = self.address.clone();
        let mut attack = tokio::task::spawn_blocking(move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(attack(address))
        });
        let sent = loop {
            let serving = async {
                if !IS_MEASURING && !waits.is_empty() {
                    sleep(Duration::from_millis(10)).await;
                }
                let (delay, stopwatch) = (excused(), Stopwatch::start());
                assert_eq!(notes.echo(small.clone()).await.unwrap(), small);
                if waits.len() % 16 == 0 {
                    assert!(notes.echo(large.clone()).await.unwrap() == large);
                    // The door is open, too.
                    self.honest("another").await.terminate().await;
                }
                stopwatch
                    .elapsed()
                    .saturating_sub(excused().saturating_sub(delay))
            };
            tokio::select! {
                biased;
                sent = &mut attack => break sent.unwrap(),
                wait = serving => waits.push(wait),
            }
        };
        let computed = self.time() - before;
        waits.sort_unstable();
        let (half, most) = (waits[waits.len() / 2], waits[waits.len() * 95 / 100]);
        println!(
            "{sent} bytes in {:?}: {:.1} ns each; {} calls, half within {half:?}, 95 % within {most:?}, the last {:?}; {} MiB at most",
            began.elapsed(),
            computed.as_nanos() as f64 / sent as f64,
            waits.len(),
            waits[waits.len() - 1],
            self.peak() >> 20
        );
        assert!(self.peak() < MEMORY, "it took {} MiB", self.peak() >> 20);
        assert_eq!(notes.echo(small.clone()).await.unwrap(), small);
        (half, computed)
    }
}
