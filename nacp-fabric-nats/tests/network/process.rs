//! Gateways, workers and callers as processes of their own: this test's program, started again.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, NApp, RequestError};
use nacp_fabric_nats::{Nats, Servers};
use nacp_test_support::dice::Dice;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, sleep};

use crate::support::{Outcome, node};

/// A process that a test has started; it ends with the test.
pub(crate) struct Process {
    pub(crate) child: Child,
    pub(crate) told: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts one; it runs as [`subprocess_main`] says of the first word.
    pub(crate) fn start(role: &str) -> Self {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "process::subprocess_main",
                "--exact",
                "--ignored",
                "--nocapture",
            ])
            // With one core, libtest would otherwise print the test's name in front of the first line.
            .arg("--quiet")
            .env("NACP_ROLE", role)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let told = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, told }
    }

    /// The rest of the next line that begins with this word; `None` at the end.
    pub(crate) async fn hear(&mut self, word: &str) -> Option<String> {
        while let Some(line) = self.told.next_line().await.unwrap() {
            if let Some(rest) = line.strip_prefix(word) {
                return Some(rest.trim_start().to_owned());
            }
        }
        None
    }

    /// Tells it to come to an end, and returns what it says then.
    pub(crate) async fn finish(mut self) -> Vec<String> {
        drop(self.child.stdin.take());
        let mut lines = Vec::new();
        while let Some(line) = self.told.next_line().await.unwrap() {
            lines.push(line);
        }
        lines
    }
}

/// A gateway as a process of its own.
pub(crate) struct Gateway {
    process: Process,
    nats: String,
    pub(crate) listen: String,
}

impl Gateway {
    pub(crate) async fn start(nats: &str) -> Self {
        Self::start_at(nats, &nacp_test_support::port::closed_port().to_string()).await
    }

    async fn start_at(nats: &str, listen: &str) -> Self {
        let mut process = Process::start(&format!("gateway {nats} {listen}"));
        let listen = process.hear("listens").await.unwrap();
        let nats = nats.to_owned();
        Self {
            process,
            nats,
            listen,
        }
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.child.id().unwrap()
    }

    pub(crate) async fn kill(&mut self) {
        self.process.child.kill().await.unwrap();
    }

    /// Starts it again where it was.
    pub(crate) async fn restart(&mut self) {
        *self = Self::start_at(&self.nats, &self.listen).await;
    }
}

/// Stops a process for a while as its computer would: it says nothing, and its connections stay.
pub(crate) async fn stop(id: u32, for_ms: u64) {
    signal(id, "STOP").await;
    sleep(Duration::from_millis(for_ms)).await;
    signal(id, "CONT").await;
}

/// Sends a signal to a process, such as `STOP`.
pub(crate) async fn signal(id: u32, name: &str) {
    let mut kill = Command::new("sh");
    let killing = kill.args(["-c", &format!("kill -{name} {id}")]).status();
    assert!(killing.await.unwrap().success());
}

fn tell(line: &str) {
    // Whoever has started it may be gone.
    let _ = writeln!(std::io::stdout(), "{line}");
}

#[tokio::test]
#[ignore = "not a test: the entry point of a child process"]
async fn subprocess_main() -> Outcome {
    let role = std::env::var("NACP_ROLE")?;
    let words: Vec<_> = role.split(' ').collect();
    match words[..] {
        ["gateway", nats, listen] => gateway(nats, listen).await,
        ["worker", name, gateways] => worker(name, gateways).await,
        ["caller", name, gateways, workers] => caller(name, gateways, workers.parse()?).await,
        _ => Err(role.into()),
    }
}

/// Waits until whoever has started this process says that it is over.
async fn told_to_end() {
    let mut rest = Vec::new();
    let _ = tokio::io::stdin().read_to_end(&mut rest).await;
}

async fn gateway(nats: &str, listen: &str) -> Outcome {
    let nats = Nats::connect(Servers::new([nats])?, "test").await?;
    let gateway = NApp::builder("gateway").fabric(nats).listen(listen);
    let gateway = gateway.start().await?;
    tell(&format!("listens {}", gateway.listen_addrs()[0]));
    told_to_end().await;
    Ok(())
}

/// Hears numbers until it is told that there are no more, and returns them.
async fn collect(ctx: JobContext, (): ()) -> Result<Vec<u32>, HandlerError> {
    let mut heard = Vec::new();
    while let Some(Signal::Normal(payload)) = ctx.next_signal().await {
        match payload.decode::<Option<u32>>()? {
            Some(number) => heard.push(number),
            None => break,
        }
        ctx.progress(&heard.len())?;
    }
    Ok(heard)
}

async fn worker(name: &str, gateways: &str) -> Outcome {
    let done = Arc::new(Mutex::new(BTreeMap::<String, u32>::new()));
    let noted = Arc::clone(&done);
    let note = move |call: String| {
        *noted.lock().unwrap().entry(call).or_default() += 1;
        async { Ok::<_, HandlerError>(()) }
    };
    let worker = node(name).ability("note", note).job("collect", collect);
    let worker = worker.start().await?;
    worker.connect(gateways).keep_trying().await?;
    tell("ready");
    told_to_end().await;
    for (call, times) in &*done.lock().unwrap() {
        tell(&format!("did {times} {name} {call}"));
    }
    Ok(())
}

/// What a caller knows.
struct Caller {
    app: NApp,
    workers: usize,
    number: AtomicU64,
    /// In milliseconds.
    slowest: AtomicU64,
}

/// Calls that a caller has out at once.
const LINES: usize = 3;

async fn caller(name: &str, gateways: &str, workers: usize) -> Outcome {
    let app = node(name).start().await?;
    app.connect(gateways).keep_trying().await?;
    tell("ready");
    let caller = Arc::new(Caller {
        app,
        workers,
        number: AtomicU64::new(0),
        slowest: AtomicU64::new(0),
    });
    let (over, is_over) = tokio::sync::watch::channel(false);
    let mut lines = tokio::task::JoinSet::new();
    for line in 0..LINES {
        let (caller, is_over) = (Arc::clone(&caller), is_over.clone());
        let seed = name
            .bytes()
            .fold(line as u64, |seed, byte| seed * 31 + u64::from(byte));
        let mut dice = Dice::new(seed);
        lines.spawn(async move {
            while !*is_over.borrow() {
                let start = Instant::now();
                if dice.one_in(8) {
                    caller.have_collected(&mut dice).await;
                } else {
                    caller.call(&mut dice).await;
                }
                let took = start.elapsed().as_millis() as u64;
                caller.slowest.fetch_max(took, Ordering::Relaxed);
                sleep(Duration::from_millis(20 + dice.below(60))).await;
            }
        });
    }
    told_to_end().await;
    over.send(true)?;
    lines.join_all().await;
    tell(&format!(
        "slowest {}",
        caller.slowest.load(Ordering::Relaxed)
    ));
    Ok(())
}

impl Caller {
    async fn call(&self, dice: &mut Dice) {
        let worker = format!("worker-{}", dice.below(self.workers as u64));
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let call = format!("{}-{number}", self.app.app_id());
        let called = self.app.request::<()>(worker.as_str(), "note", &call).await;
        match called {
            Ok(()) => tell(&format!("ok {worker} {call}")),
            Err(error) => tell(&format!("failed {}", why(&error))),
        }
    }

    /// Every signal that was reported delivered must have been heard, once and in its place.
    async fn have_collected(&self, dice: &mut Dice) {
        let worker = format!("worker-{}", dice.below(self.workers as u64));
        let job = self.app.run(worker.as_str(), "collect", &()).await;
        let mut job = match job {
            Ok(job) => job,
            Err(error) => return tell(&format!("failed {}", why(&error))),
        };
        let mut delivered = Vec::new();
        for number in 0..4_u32 {
            if job.signal(&Some(number)).await.is_ok() {
                delivered.push(number);
            }
            sleep(Duration::from_millis(dice.below(40))).await;
        }
        let _ = job.signal(&None::<u32>).await;
        match job.response::<Vec<u32>>().await {
            Ok(heard) if heard == delivered => tell("collected"),
            Ok(heard) => tell(&format!(
                "LOST {worker}: delivered {delivered:?}, heard {heard:?}"
            )),
            Err(error) => tell(&format!("failed {}", why(&error))),
        }
    }
}

fn why(error: &RequestError) -> String {
    format!("{error:?}").split_whitespace().collect()
}
