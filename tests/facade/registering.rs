//! Messages that race with registration and its policy.

use std::time::Duration;

use async_trait::async_trait;
use nacp::auth::{Admission, Applicant, RegisterPolicy};
use nacp::connection::{Channel, MemoryTransport, Reconnect};
use nacp::link::Reason;
use nacp::monitor::{LinkState, RequestKind};
use nacp::proto::{MessageType, Outcome as Answer};
use nacp::transport::Options;
use nacp::{HandlerError, JobContext, NApp, Payload};
use nacp_test_support::IS_RELEASE;
use nacp_test_support::hand::{Hand, ack_of, fresh_id, request, response_to, signal_to};
use nacp_test_support::wire::Wire;

use crate::support::{Clock, Heard, Net, Outcome, app, target, until, within};

const SIGNALS: u32 = 100;

/// An event that hears a hundred numbers and then says so.
fn hundred(builder: nacp::Builder, heard: &Heard) -> nacp::Builder {
    let heard = heard.clone();
    builder.job("hundred", move |ctx: JobContext, (): ()| {
        let heard = heard.clone();
        async move {
            for _ in 0..SIGNALS {
                let Some(nacp::jobs::Signal::Normal(payload)) = ctx.next_signal().await else {
                    break;
                };
                heard.push(payload.decode::<u32>()?);
            }
            Ok::<_, HandlerError>(())
        }
    })
}

/// Whether the ACK or the response is the first word to a register.
#[derive(Clone, Copy, PartialEq, Eq)]
enum First {
    Ack,
    Response,
}

/// Lets `a` register again and again; each answer comes in one write with a hundred signals.
async fn all_in_one_write(net: &Net, rounds: u32) -> Outcome {
    let heard = Heard::default();
    let mut hands = net.hands("b").await;
    let a = hundred(net.node("a"), &heard)
        .heartbeat_interval(None)
        .reconnect(Reconnect::OFF)
        .start()
        .await?;
    for round in 0..rounds {
        let first = if round % 2 == 0 {
            First::Ack
        } else {
            First::Response
        };
        let to = hands.target();
        let connecting = tokio::spawn(a.connect(to).into_future());
        let mut b = hands.accept().await;
        let (register, _) = b.asked().await;
        let ack = b.message(fresh_id(), ack_of(&register));
        let answer = b.admission(&register);
        let event = fresh_id();
        let mut words = match first {
            First::Ack => vec![ack, answer],
            First::Response => vec![answer, ack],
        };
        let run = request(RequestKind::Event, "hundred", Payload::null());
        words.push(b.message(event.clone(), run));
        for n in 0..SIGNALS {
            words.push(b.message(fresh_id(), signal_to(&event, round * SIGNALS + n)));
        }
        b.say(words);
        within("the register", connecting).await??;
        // The event has heard them all when it answers.
        b.answer_to(&event).await;
        until("the acknowledgement", || {
            a.link(&app("b")).unwrap().ack_pending.count == 0
        })
        .await;
        let mut watch = a.watch_links();
        b.cut();
        assert_eq!(
            within("the loss", watch.next()).await.unwrap().state,
            LinkState::Offline
        );
    }
    until("all signals", || heard.len() >= (rounds * SIGNALS) as usize).await;
    assert_eq!(heard.all(), (0..rounds * SIGNALS).collect::<Vec<_>>());
    let totals = a.totals();
    for reason in [Reason::NotRegistered, Reason::SourceMismatch] {
        assert_eq!(totals.count_of(reason), 0, "{reason}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn what_comes_in_one_write_with_the_register_answer_is_handled_in_order() -> Outcome {
    // In turn with the ACK first and with the response first.
    all_in_one_write(&Net::Wire(Wire::default()), 50).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_comes_in_one_read_with_the_register_answer_is_handled_in_order() -> Outcome {
    // Tasks in whatever order two threads take them.
    let rounds = if IS_RELEASE { 1000 } else { 200 };
    all_in_one_write(&Net::Tcp, rounds).await
}

/// Takes half a second to admit.
struct Slow;

#[async_trait]
impl RegisterPolicy for Slow {
    async fn decide(&self, _: &Applicant) -> Admission {
        tokio::time::sleep(Duration::from_millis(500)).await;
        Admission::admit()
    }
}

async fn guarded(net: &Net) -> Result<NApp, Box<dyn std::error::Error>> {
    let b = net.server("b").heartbeat_interval(None).policy(Slow);
    Ok(b.start().await?)
}

#[tokio::test(start_paused = true)]
async fn a_second_register_during_the_policy_is_answered_with_the_first() -> Outcome {
    let net = Net::Wire(Wire::default());
    let b = guarded(&net).await?;
    let mut watch = b.watch_links();
    let clock = Clock::start();
    let mut a = net.hand("a", &b).await;
    let registers = [fresh_id(), fresh_id()];
    a.say([a.register_message(registers[0].clone())]);
    clock.reach(0.3).await;
    a.say([a.register_message(registers[1].clone())]);
    assert_eq!(watch.next().await.unwrap().state, LinkState::Online);
    assert!(clock.is_at(0.5), "{clock:?}");
    clock.reach(30.0).await;
    assert_eq!(
        futures_util::FutureExt::now_or_never(watch.next()),
        None,
        "bound once"
    );
    b.terminate_now();
    let heard = a.rest().await;
    for register in registers {
        let answers: Vec<_> = heard
            .iter()
            .filter_map(|message| response_to(message, &register))
            .map(|response| response.outcome.clone())
            .collect();
        assert_eq!(answers, [Answer::Ok], "one answer");
        let acks = heard
            .iter()
            .filter(|message| message.body == ack_of(&register));
        assert_eq!(acks.count(), 1, "one ACK");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_ends_during_the_policy_is_never_bound() -> Outcome {
    let net = Net::Wire(Wire::default());
    let b = guarded(&net).await?;
    let mut watch = b.watch_links();
    let a = net.hand("a", &b).await;
    a.say([a.register_message(fresh_id())]);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(b.info().peers, 1);
    a.cut();
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(futures_util::FutureExt::now_or_never(watch.next()), None);
    assert_eq!((b.links(), b.info().peers), (Vec::new(), 0));
    Ok(())
}

/// Never decides.
struct Endless;

#[async_trait]
impl RegisterPolicy for Endless {
    async fn decide(&self, _: &Applicant) -> Admission {
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_that_does_not_decide_in_ten_seconds_leaves_it_for_later() -> Outcome {
    let net = Net::Wire(Wire::default());
    let b = net.server("b").heartbeat_interval(None).policy(Endless);
    let b = b.start().await?;
    let mut a = net.hand("a", &b).await;
    let clock = Clock::start();
    let register = fresh_id();
    a.say([a.register_message(register.clone())]);
    let answers = a.rest().await;
    assert!(clock.is_at(10.0), "{clock:?}");
    let outcomes: Vec<_> = answers
        .iter()
        .filter_map(|message| response_to(message, &register))
        .map(|response| response.outcome.clone())
        .collect();
    let why = Some("limit-reached".into());
    assert_eq!(outcomes, [Answer::NotOk { why }]);
    assert_eq!(b.info().peers, 0, "its place is free again");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_that_ends_during_the_policy_settles_at_once() -> Outcome {
    let net = Net::Wire(Wire::default());
    let b = guarded(&net).await?;
    let mut a = net.hand("a", &b).await;
    a.say([a.register_message(fresh_id())]);
    tokio::time::sleep(Duration::from_millis(100)).await;
    let clock = Clock::start();
    let answers = async {
        let answers = a.rest().await;
        drop(a);
        answers
    };
    let (_, answers) = tokio::join!(b.terminate(), answers);
    assert_eq!(clock.ms(), 0);
    assert!(
        answers
            .iter()
            .all(|message| message.message_type() != MessageType::Response),
        "{answers:?}"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn one_applicant_too_many_of_an_address_is_to_try_again() -> Outcome {
    let b = NApp::builder("b").policy(Slow).start().await?;
    // 128 are exempt from the throttle, and 64 may wait for it.
    let answers = (0..=128 + 64).map(|n| {
        let (near, far) = tokio::io::duplex(16 << 10);
        b.accept(Channel::from_io(far, &Options::default()).remote("10.0.0.1:7000"));
        let mut a = Hand::over(&format!("a{n}"), "b", near);
        async move { a.register().await.map(drop) }
    });
    let answers = futures_util::future::join_all(answers).await;
    let refused: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
    assert_eq!(refused, ["limit-reached"]);
    Ok(())
}

/// Panics when it is asked for the second time.
struct PanicsOnce(Heard);

#[async_trait]
impl RegisterPolicy for PanicsOnce {
    async fn decide(&self, _: &Applicant) -> Admission {
        self.0.push(0);
        assert_ne!(self.0.len(), 2, "what the test is about");
        Admission::admit()
    }
}

#[tokio::test(start_paused = true)]
async fn an_app_comes_back_though_the_policy_has_panicked_meanwhile() -> Outcome {
    let network = MemoryTransport::new();
    let net = Net::Memory(network.clone());
    let asked = Heard::default();
    let policy = PanicsOnce(asked.clone());
    let server = net.server("server").policy(policy).start().await?;
    let client = net.node("client").start().await?;
    client.connect(target(&server)).await?;
    let mut watch = client.watch_links();
    network.cut();
    for state in [LinkState::Offline, LinkState::Online] {
        assert_eq!(within("a change", watch.next()).await.unwrap().state, state);
    }
    assert_eq!(asked.len(), 3);
    Ok(())
}
