//! Credentials from a function (specification, 4.1.9).

use std::assert_matches;
use std::future::{Ready, pending, ready};
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};

use super::*;

pub(super) fn tokens() -> impl Fn() -> Ready<io::Result<String>> {
    let count = AtomicU32::new(0);
    move || {
        ready(Ok(format!(
            "sesame{}",
            count.fetch_add(1, Ordering::Relaxed)
        )))
    }
}

/// Fails the test if `work` logs a token at any level.
pub(super) async fn assert_logs_no_token(work: impl Future<Output = ()>) {
    // With a global subscriber beside ours, tracing does not cache another thread's lack of interest.
    logs::capture();
    let file = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(file.reopen().unwrap());
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    work.await;
    let log = std::fs::read_to_string(file.path()).unwrap();
    assert!(log.contains("cannot connect yet") && log.contains("DEBUG"));
    for form in ["sesame", "736573616d65", "115, 101, 115, 97"] {
        assert!(!log.contains(form), "{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_redial_is_prompt_and_brings_a_fresh_credential_to_a_named_target_only() {
    for (target, expected) in [(TARGET, ["sesame1", "sesame2"]), ("here", ["", ""])] {
        for is_forever in [true, false] {
            let site = Site::default();
            let _server = site.server().await;
            let agent = site.app("agent").auth_with(tokens()).start().await.unwrap();
            let connect = agent.connect(target);
            if is_forever {
                connect.forever().unwrap();
            } else {
                connect.await.unwrap();
            }
            assert_eq!([site.cut().await, site.cut().await].concat(), expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_fails_panics_or_hangs_costs_one_attempt() {
    let faulty = || {
        let count = AtomicU32::new(0);
        move || {
            let count = count.fetch_add(1, Ordering::Relaxed);
            assert_ne!(count, 1);
            async move {
                match count {
                    0 => Err("no token"),
                    2 => panic!("no token"),
                    3 => pending().await,
                    _ => Ok("token"),
                }
            }
        }
    };
    let site = Site::default();
    let _server = site.server().await;
    let agent = site.app("agent").auth_with(faulty()).start().await.unwrap();
    for what in ["failed", "panicked", "panicked", "timed out"] {
        let error = agent.connect(TARGET).await.unwrap_err();
        assert_eq!(error.to_string(), format!("the credential function {what}"));
    }
    agent.connect(TARGET).auth_with(faulty()).forever().unwrap();
    assert!(online(&agent).await < Duration::from_secs(12));
    assert_eq!(*site.dials.lock().unwrap(), ["here"]);
}

#[tokio::test(start_paused = true)]
async fn termination_does_not_wait_for_the_function() {
    let builder = Site::default()
        .app("agent")
        .auth_with(pending::<io::Result<u8>>);
    let (agent, start) = (builder.start().await.unwrap(), Instant::now());
    agent.connect(TARGET).forever().unwrap();
    let (connected, _) = tokio::join!(agent.connect(TARGET).into_future(), agent.terminate());
    assert_eq!(
        connected.unwrap_err().to_string(),
        "cannot register: terminated"
    );
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn it_is_not_sent_unencrypted() {
    let agent = Site::default().agent().await;
    let connected = agent.connect("server@public").auth_with(tokens()).await;
    assert_matches!(connected, Err(ConnectError::Exposed));
}

#[tokio::test(start_paused = true)]
async fn neither_a_credential_nor_the_error_of_its_function_is_logged() {
    assert_logs_no_token(async {
        let site = Site::default();
        let (_server, agent) = (site.server().await, site.agent().await);
        site.require(Some("sesame2"));
        agent
            .connect(TARGET)
            .auth_with(|| ready(Err::<u8, _>("sesame")))
            .forever()
            .unwrap();
        sleep(LONGEST_REDIAL).await;
        agent.connect(TARGET).auth_with(tokens()).forever().unwrap();
        online(&agent).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_error_of_its_function_is_only_the_source_of_the_connect_error() {
    let agent = Site::default().agent().await;
    let connect = agent.connect(TARGET);
    let error = connect
        .auth_with(|| ready(Err::<u8, _>("sesame")))
        .await
        .unwrap_err();
    assert_eq!(format!("{error:?}"), "Credential(Failed(..))");
    let source = std::error::Error::source(&error).unwrap();
    assert_eq!(source.to_string(), "sesame");
}
