//! The app that is attacked: a process of its own, so that its memory and time are seen from outside.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use nacp::auth::{Admission, Applicant, Decision};
use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp::proto::Payload;
use nacp::transport::{Connection, Options};
use nacp::{AbilityContext, HandlerError, NApp, RequestError};
use nacp_test_support::process::{allow_many_descriptors, this_program};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

/// Its `memory_max`, in bytes. With one allocator arena, that also bounds the whole process.
pub(crate) const MEMORY: u64 = 256 << 20;

/// The test that is the victim.
const ITSELF: &str = "victim::subprocess_main";

pub(crate) struct Victim {
    child: Child,
    pub(crate) address: String,
    _exclusive: Option<MutexGuard<'static, ()>>,
}

/// The secret of an app. Those that are called `eve` have none.
pub(crate) fn secret(app: &str) -> String {
    format!("the secret of {app}")
}

fn admits(applicant: &Applicant) -> Decision {
    let given = applicant.auth.as_ref().map(Payload::decode::<String>);
    let knows = given.is_some_and(|given| given.ok() == Some(secret(applicant.app.as_str())));
    if knows {
        Decision::Admit
    } else {
        Decision::Refuse
    }
}

/// Who may come in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Door {
    /// Whoever knows his secret.
    Closed,
    /// As `Closed`, with principals. `mallory-1` and `mallory-2` are one user.
    Users,
    /// Everybody.
    Open,
}

/// Takes connections as if their addresses on this machine, 127.x.y.z, were those of others, 192.x.y.z.
#[derive(Debug)]
struct FromElsewhere(Option<TcpListener>);

#[async_trait]
impl Transport for FromElsewhere {
    async fn dial(&self, _: &Target, _: &Stages) -> Result<Channel, TransportError> {
        Err(io::Error::from(io::ErrorKind::Unsupported).into())
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        Ok(Box::new(Self(Some(TcpListener::bind(address).await?))))
    }
}

#[async_trait]
impl Listener for FromElsewhere {
    async fn accept(&mut self) -> Option<Channel> {
        loop {
            let Ok((stream, from)) = self.0.as_ref()?.accept().await else {
                continue;
            };
            let from = from.to_string().replacen("127.", "192.", 1);
            if let Ok(connection) = Connection::from_tcp(stream, &Options::default()) {
                return Some(Channel::from(connection).remote(from));
            }
        }
    }

    fn local_address(&self) -> String {
        let address = self.0.as_ref().map(TcpListener::local_addr);
        address.unwrap().unwrap().to_string()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Note {
    title: String,
    text: String,
}

impl Note {
    pub(crate) fn of_length(bytes: usize) -> Self {
        let (title, text) = ("a note".to_owned(), "n".repeat(bytes));
        Self { title, text }
    }
}

/// Does what attackers like: responds with much, keeps what it gets, and writes to others.
#[nacp::service]
pub(crate) trait Notes {
    async fn echo(&self, note: Note) -> Result<Note, HandlerError>;
    async fn much(&self) -> Result<Note, HandlerError>;
    /// Never returns, even if its caller is evicted.
    async fn keep(&self, note: Note) -> Result<(), HandlerError>;
    async fn count(&self) -> Result<u64, HandlerError>;
    async fn write(&self, ctx: AbilityContext, to: String) -> Result<(), HandlerError>;
}

#[derive(Default)]
struct Service {
    count: AtomicU64,
}

impl Notes for Service {
    async fn echo(&self, note: Note) -> Result<Note, HandlerError> {
        Ok(note)
    }

    async fn much(&self) -> Result<Note, HandlerError> {
        Ok(Note::of_length(1 << 20))
    }

    async fn keep(&self, _note: Note) -> Result<(), HandlerError> {
        std::future::pending().await
    }

    async fn count(&self) -> Result<u64, HandlerError> {
        Ok(self.count.fetch_add(1, Ordering::SeqCst))
    }

    async fn write(&self, ctx: AbilityContext, to: String) -> Result<(), HandlerError> {
        let (napp, from) = (ctx.napp(), ctx.caller().clone());
        tokio::spawn(async move {
            // It waits for the app, wherever that is.
            let _: Result<(), RequestError> = napp.request(&to, "read", from.as_str()).await;
        });
        Ok(())
    }
}

async fn serve() -> Result<(), Box<dyn std::error::Error>> {
    let app = NApp::builder("victim").listen("127.0.0.1:0");
    let app = match std::env::var("NACP_DOOR")?.as_str() {
        "Closed" => app.policy(admits),
        "Users" => app.policy_with(async |it: Applicant| {
            let user = it.app.as_str().split('-').next().unwrap_or_default();
            Admission::from(admits(&it)).principal(user)
        }),
        _ => app.transport(FromElsewhere(None)),
    };
    let app = app
        .memory_max(MEMORY)
        .handlers(Service::default().into_handlers())
        .start()
        .await?;
    writeln!(io::stdout(), "\nat {}", app.listen_addresses()[0])?;
    // It ends with whoever has started it.
    tokio::task::spawn_blocking(|| io::stdin().read(&mut [0])).await??;
    Ok(())
}

#[test]
#[ignore = "not a test: the entry point of a child process"]
fn subprocess_main() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(serve()).unwrap();
}

impl Victim {
    pub(crate) fn start(door: Door) -> Self {
        // The floods measure latency under load, so they run one at a time.
        static MACHINE: Mutex<()> = Mutex::new(());
        let exclusive =
            (door != Door::Closed).then(|| MACHINE.lock().unwrap_or_else(PoisonError::into_inner));
        allow_many_descriptors();
        let mut child = this_program()
            .args(["--ignored", "--exact", "--nocapture", ITSELF])
            .env("NACP_DOOR", format!("{door:?}"))
            // Otherwise glibc keeps freed buffers for each thread, and the peak depends on the cores and their scheduling.
            .env("MALLOC_ARENA_MAX", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        // The pipe stays open, or libtest would exit when it reports a slow test after a minute.
        let said = BufReader::new(child.stdout.as_mut().unwrap());
        let address = said.lines().map_while(Result::ok);
        let address = address.filter_map(|line| Some(line.strip_prefix("at ")?.to_owned()));
        let address = address.take(1).next().expect("the victim has not started");
        Self {
            child,
            address,
            _exclusive: exclusive,
        }
    }

    fn proc(&self, file: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{file}", self.child.id())).unwrap()
    }

    /// The most memory that it has ever had, in bytes.
    pub(crate) fn peak(&self) -> u64 {
        let status = self.proc("status");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kib = peak.unwrap().trim().trim_end_matches(" kB");
        kib.parse::<u64>().unwrap() << 10
    }

    /// How long its threads and the calling one have waited for a processor.
    pub(crate) fn run_delay(&self) -> Duration {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id())).unwrap();
        let threads = threads
            .flatten()
            .map(|thread| thread.path())
            .chain(["/proc/thread-self".into()]);
        let delays = threads.filter_map(|thread| {
            let stat = std::fs::read_to_string(thread.join("schedstat")).ok()?;
            stat.split(' ').nth(1)?.parse::<u64>().ok()
        });
        Duration::from_nanos(delays.sum())
    }

    /// The time that it has computed.
    pub(crate) fn time(&self) -> Duration {
        let stat = self.proc("stat");
        let (_, fields) = stat.rsplit_once(')').unwrap();
        let ticks = fields.split_whitespace().skip(11).take(2);
        let ticks: u64 = ticks.map(|ticks| ticks.parse::<u64>().unwrap()).sum();
        Duration::from_millis(ticks * 10)
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
