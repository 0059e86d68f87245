//! What `--timeout` reports at each stage.
//!
//! It also covers the earlier stages, so on the real clock a stall would decide where it expires. These tests use virtual time,
//! and a peer on the same thread.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anstream::ColorChoice;
use clap::{Args as _, FromArgMatches as _};
use nacp::auth::{Applicant, Decision};
use nacp::monitor::Decl;
use nacp::proto::{
    AppId, Body, ChunkSize, Chunker, Decoded, FrameDecoder, Message, MessageId, MsgId, PeerInfo,
    ReassemblyLimits, Response,
};
use nacp::{HandlerError, JobContext, NApp, Payload};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::bench::{self, BenchArgs};
use super::sub::{self, SubArgs};
use crate::client::call::{self, Request};
use crate::client::dial::{Plan, Session};
use crate::client::jobs::options::SchedulingArgs;
use crate::client::options::DialArgs;
use crate::client::probe::{self, Checks, Mode};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Format, Output};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);

/// Starts a foreign app `w`, which answers the first `answers` stages: the register, and the introduction. It
/// `acknowledges` other messages, or ignores them.
async fn foreign(answers: usize, acknowledges: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // macOS refuses this once the peer has reset the connection.
            let _ = stream.set_nodelay(true);
            tokio::spawn(serve(stream, answers, acknowledges));
        }
    });
    address
}

async fn serve(mut stream: TcpStream, answers: usize, acknowledges: bool) -> Option<()> {
    let mut decoder = FrameDecoder::new(ReassemblyLimits::default());
    loop {
        let message = receive(&mut stream, &mut decoder).await?;
        if message.to.as_str() != "w" || matches!(message.body, Body::Ack { .. }) {
            continue;
        }
        let is_answered = match &message.body {
            Body::Register(_) => answers >= 1,
            Body::Request { target, .. } => {
                answers >= 2 && target.as_deref() == Some("NApp.introduce")
            }
            Body::Ack { .. }
            | Body::Notify { .. }
            | Body::Response(_)
            | Body::Signal { .. }
            | Body::Subscribe { .. }
            | Body::Unsubscribe { .. }
            | Body::Unregister => false,
        };
        if is_answered || acknowledges {
            let (parent_id, more) = (message.id.clone(), Vec::new());
            send(&mut stream, &message.from, Body::Ack { parent_id, more }).await?;
        }
        if is_answered {
            send(&mut stream, &message.from, response(&message)).await?;
        }
    }
}

/// Answers a register, or an introduction.
fn response(message: &Message) -> Body {
    let (kind, payload) = if let Body::Request { kind, .. } = message.body {
        (Some(kind), Payload::new(&Decl::default()).unwrap())
    } else {
        let info = PeerInfo::new(true, Decl::default(), None);
        (None, info.to_payload())
    };
    Body::Response(Response {
        kind,
        ..Response::ok(message.id.clone(), payload)
    })
}

async fn receive(stream: &mut TcpStream, decoder: &mut FrameDecoder) -> Option<Message> {
    loop {
        if let Some(bytes) = decoder.poll_message(Instant::now().into_std()).ok()? {
            let Decoded::Message(message) = Message::decode(&bytes).unwrap() else {
                panic!("the CLI sent a malformed message");
            };
            return Some(message);
        }
        let read = stream.read_buf(&mut decoder.read_buf()).await;
        read.ok().filter(|bytes| *bytes > 0)?;
    }
}

async fn send(stream: &mut TcpStream, to: &AppId, body: Body) -> Option<()> {
    let uuid = Uuid::new_v4();
    let id = MessageId::new(&uuid.to_string()).unwrap();
    let message = Message::new(id, AppId::new("w").unwrap(), to.clone(), body);
    let chunker = Chunker::new(message.encode(), MsgId(uuid.into_bytes())).unwrap();
    for frame in chunker.frames(ChunkSize::MAX) {
        stream.write_all(&frame.header.to_bytes()).await.ok()?;
        stream.write_all(&frame.body.to_bytes()).await.ok()?;
    }
    Some(())
}

/// Starts a native app `w`, whose job `work` sends a part and then falls silent.
async fn native() -> NApp {
    let work = async |ctx: JobContext, _| {
        ctx.part("first").await?;
        pending::<Result<Payload, HandlerError>>().await
    };
    let builder = NApp::builder("w").listen("127.0.0.1:0");
    builder.job_raw("work", work).start().await.unwrap()
}

fn plan(app: &str, address: SocketAddr) -> Plan {
    // Tokio advances a paused clock to the next timer even if a socket is ready, so one is always near.
    tokio::spawn(async {
        loop {
            sleep(Duration::from_millis(2)).await;
            // Only Linux delivers on loopback within the sender's system call. Elsewhere the clock must not outrun the data.
            #[cfg(not(target_os = "linux"))]
            std::thread::sleep(Duration::from_micros(500));
        }
    });
    Plan {
        timeout: TIMEOUT,
        is_limited: true,
        ..Plan::with_defaults(format!("{app}@{address}").parse().unwrap())
    }
}

fn quiet(format: Format) -> Output {
    Output::new(format, ColorChoice::Never, true)
}

/// Returns the failure of a command, which must end within a second after its timeout.
async fn failure_of(timeout: Duration, command: impl Future<Output = Result<(), Stop>>) -> Failure {
    let start = Instant::now();
    let Err(Stop::Failed(failure) | Stop::Told(failure)) = command.await else {
        panic!("the command did not fail");
    };
    let took = start.elapsed();
    assert!(
        (timeout..timeout + SECOND).contains(&took),
        "{took:?}: {failure:?}"
    );
    failure
}

async fn call(plan: &Plan, is_job: bool) -> Failure {
    let request = Request {
        name: "work",
        argument: None,
        is_job,
        job_key: None,
        detach: false,
        scheduling: &SchedulingArgs::default(),
        batch: None,
    };
    // A call has no rows, so this prints nothing.
    let mut output = quiet(Format::Csv);
    failure_of(
        plan.timeout,
        call::run(request, plan, &mut output, &Interrupt::never()),
    )
    .await
}

async fn connect(plan: &Plan) -> Failure {
    let session = Session::start(plan, |builder| builder).await.unwrap();
    session.connect(plan.deadline()).await.unwrap_err()
}

#[track_caller]
fn assert_timed_out(failure: &Failure, message: &str, hint: &str) {
    assert_eq!((failure.exit, &*failure.message), (Exit::TimedOut, message));
    assert!(failure.hint.as_ref().unwrap().contains(hint), "{failure:?}");
}

#[tokio::test(start_paused = true)]
async fn silence_while_connecting_is_explained_by_what_came_before_it() {
    let acknowledged = "the app has acknowledged the register and did not answer it within 2s";
    let ignored = "no answer to the register within 2s";
    for (app, answers, message, hint) in [
        ("w", 0, acknowledged, "busy or stuck"),
        ("x", 1, ignored, "check that the app id is x"),
        ("x", 1, ignored, "APP@GATEWAY@HOST:PORT"),
        (
            "x@w",
            1,
            "x did not answer through w within 2s",
            "drops messages for unknown apps",
        ),
    ] {
        let plan = plan(app, foreign(answers, true).await);
        assert_timed_out(&connect(&plan).await, message, hint);
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_above_the_default_of_a_node_is_kept() {
    let mut plan = plan("w", foreign(0, false).await);
    plan.timeout = 15 * SECOND;
    let start = Instant::now();
    assert_eq!(
        connect(&plan).await.message,
        "no answer to the register within 15s"
    );
    assert_eq!(start.elapsed().as_secs(), 15);
}

#[tokio::test(start_paused = true)]
async fn a_probe_names_the_slow_stage_and_advises_no_further_probe() {
    for (answers, stage) in [(1, "introduce"), (2, "heartbeat")] {
        let plan = plan("w", foreign(answers, true).await);
        let checks = Checks {
            count: 1,
            ..Checks::default()
        };
        let (mut output, interrupt) = (quiet(Format::Human), Interrupt::never());
        let probing = async {
            let (report, failure) =
                probe::examine(plan, checks, Mode::Silent, &mut output, &interrupt).await?;
            let report = serde_json::to_value(report).unwrap();
            assert_eq!(report["failed"], stage);
            let failed = &report["stages"][2 + answers];
            assert!(
                failed["status"] == "fail" && failed["ms"].as_f64() > Some(1000.0),
                "{failed}"
            );
            Err(failure.unwrap().into())
        };
        let failure = failure_of(TIMEOUT, probing).await;
        let message = "no answer within 2s; the request was acknowledged";
        assert_timed_out(&failure, message, "this stage is slow");
        assert!(!failure.hint.as_ref().unwrap().contains("nacp-cli probe"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_runs_out_of_time_does_not_blame_an_app_that_answers() {
    let app = native().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let plan = plan("w", listener.local_addr().unwrap());
    tokio::spawn(relay_slowly(listener, app.listen_addrs()[0]));
    let checks = Checks {
        count: 100,
        ..Checks::default()
    };
    let (mut output, interrupt) = (quiet(Format::Human), Interrupt::never());
    let found = probe::examine(plan, checks, Mode::Silent, &mut output, &interrupt).await;
    let failure = found.unwrap().1.unwrap();
    assert_eq!((failure.exit, failure.stage), (Exit::TimedOut, "heartbeat"));
    assert_eq!(
        failure.message.split(',').next(),
        Some("the probe used up its 2s: the app answered every earlier step")
    );
}

/// Relays one connection, and delays what the app sends.
async fn relay_slowly(listener: TcpListener, app: SocketAddr) -> std::io::Result<()> {
    let (mut front, mut back) = (listener.accept().await?.0, TcpStream::connect(app).await?);
    front.set_nodelay(true)?;
    back.set_nodelay(true)?;
    let (mut up, mut down) = (vec![0; 4096], vec![0; 4096]);
    loop {
        tokio::select! {
            Ok(count @ 1..) = front.read(&mut up) => back.write_all(&up[..count]).await?,
            Ok(count @ 1..) = back.read(&mut down) => {
                sleep(SECOND / 20).await;
                front.write_all(&down[..count]).await?;
            }
            else => return Ok(()),
        }
    }
}

/// Starts a native app `w` that admits only its first `count` registers.
async fn admitting(count: usize) -> NApp {
    let seen = AtomicUsize::new(0);
    let policy = move |_: &Applicant| match seen.fetch_add(1, Ordering::Relaxed) < count {
        true => Decision::Admit,
        false => Decision::Refuse,
    };
    let builder = NApp::builder("w").listen("127.0.0.1:0");
    builder.policy(policy).start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_refused_redial_ends_the_wait_unless_another_address_admits_us() {
    let refused = Some((Exit::LinkLost, "w refused to reconnect: unauthorized"));
    for (admissions, has_fallback, expected) in
        [(1, false, refused), (1, true, refused), (2, true, None)]
    {
        let (app, other) = (admitting(admissions).await, admitting(0).await);
        let (address, fallback) = (app.listen_addrs()[0], other.listen_addrs()[0]);
        let mut plan = plan("w", address);
        if has_fallback {
            // A redial tries the fallback first.
            plan.target = format!("w@{address},{fallback}").parse().unwrap();
        }
        let session = Session::start(&plan, |builder| builder)
            .await
            .unwrap()
            .reconnecting();
        session.connect(plan.deadline()).await.unwrap();
        session.seen().cut();
        let waiting = session.unless_refused(async {
            sleep(8 * SECOND).await;
            Ok::<_, Failure>(())
        });
        let failure = waiting.await.err();
        assert_eq!(failure.as_ref().map(|it| (it.exit, &*it.message)), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_says_whether_its_request_was_acknowledged() {
    for (acknowledges, fate, hint) in [
        (true, "acknowledged", "the app received it"),
        (false, "not acknowledged", "may not have received it"),
    ] {
        for (is_job, what) in [(false, "no answer"), (true, "no progress and no answer")] {
            let failure = call(&plan("w", foreign(1, acknowledges).await), is_job).await;
            assert_timed_out(
                &failure,
                &format!("{what} within 2s; the request was {fate}"),
                hint,
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_falls_silent_after_a_part_was_acknowledged() {
    let app = native().await;
    let mut plan = plan("w", app.listen_addrs()[0]);
    // So short that our response to the part still awaits its ACK.
    plan.timeout = Duration::from_millis(450);
    let message = "no progress and no answer within 450ms; the request was acknowledged";
    assert_timed_out(&call(&plan, true).await, message, "increase --timeout");
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_waits_after_a_suspension_beats_the_timeout() {
    let answer = async |_: nacp::AbilityContext, payload| {
        tokio::time::advance(TIMEOUT * 2).await;
        Ok(payload)
    };
    let app = NApp::builder("w")
        .listen("127.0.0.1:0")
        .ability_raw("work", answer);
    let app = app.start().await.unwrap();
    let plan = plan("w", app.listen_addrs()[0]);
    let session = Session::start(&plan, |builder| builder).await.unwrap();
    session.connect(plan.deadline()).await.unwrap();
    let call = session.node.request::<u32>("w", "work", &7);
    assert_eq!(
        session.answer("call", plan.deadline(), call).await.unwrap(),
        7
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_app_does_not_return_has_lost_its_link() {
    let app = native().await;
    let plan = plan("w", app.listen_addrs()[0]);
    let crash = async {
        sleep(SECOND).await;
        app.terminate_now();
    };
    assert_eq!(
        tokio::join!(call(&plan, true), crash).0.exit,
        Exit::LinkLost
    );
}

#[tokio::test(start_paused = true)]
async fn sub_waits_for_a_number_of_events_no_longer_than_its_timeout() {
    let app = native().await;
    let args = SubArgs {
        patterns: vec!["a:b".to_owned()],
        count: Some(1),
        idle: None,
        format: None,
        dial: DialArgs {
            timeout: Some(TIMEOUT),
            ..DialArgs::default()
        },
    };
    let (plan, mut output) = (plan("w", app.listen_addrs()[0]), quiet(Format::Human));
    let failure = failure_of(
        TIMEOUT,
        sub::listen(&args, &plan, &mut output, &Interrupt::never()),
    )
    .await;
    assert_timed_out(
        &failure,
        "0 of 1 events arrived within 2s",
        "increase --timeout to wait longer",
    );
}

#[tokio::test(start_paused = true)]
async fn a_bench_times_out_when_its_peer_stops_answering() {
    let command = BenchArgs::augment_args(clap::Command::new("bench"));
    let args = BenchArgs::from_arg_matches(&command.get_matches_from(["bench", "rtt"])).unwrap();
    let plan = plan("w", foreign(1, true).await);
    let session = Session::start(&plan, |builder| builder).await.unwrap();
    let running = async {
        let notes = quiet(Format::Csv).notes();
        bench::measure(&args, &plan, &session, &Interrupt::never(), notes).await?;
        Ok(())
    };
    assert_eq!(failure_of(TIMEOUT, running).await.exit, Exit::TimedOut);
}
