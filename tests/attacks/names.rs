//! A peer cannot take another app's id, read its queue or impersonate it.

use std::time::Duration;

use nacp::NApp;
use nacp::monitor::RequestKind;
use nacp::proto::{Body, Message, Payload};
use nacp_test_support::hand::{Hand, fresh_id, request};
use tokio::time::Instant;

use crate::support::app;
use crate::victim::{Door, NotesClient, Victim, secret};

/// Says all that was ever seen of an app on the wire, but for its secret, which goes over no wire that others read.
async fn takes_its_name(victim: &Victim, owner: &Hand) -> Result<(), String> {
    let mut thief = victim.stranger(owner.app.as_str()).await;
    thief.info = owner.info.clone();
    thief.register().await.map(|_| ())
}

/// How often the ability `count` has been called before.
async fn count(honest: &NApp) -> u64 {
    NotesClient::new(honest, "victim").count().await.unwrap()
}

#[tokio::test]
async fn a_name_stays_its_owners_while_he_is_silent_offline_or_restarts() {
    let (victim, refused) = (Victim::start(Door::Closed), Err("unauthorized".to_owned()));
    let honest = victim.honest("honest").await;
    let mut owner = victim.admitted("owner").await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(3) {
        assert_eq!(takes_its_name(&victim, &owner).await, refused);
    }
    assert!(owner.is_answered().await);

    let seen = victim.stranger("owner").await;
    owner.cut();
    let notes = NotesClient::new(&honest, "victim");
    notes.write("owner".into()).await.unwrap();
    assert_eq!(takes_its_name(&victim, &seen).await, refused);

    let mut owner = victim.admitted("owner").await;
    let read = owner.hear_that(|message| {
        let Body::Request { payload, .. } = &message.body else {
            return None;
        };
        payload.decode::<String>().ok()
    });
    assert_eq!(read.await, "honest");
}

#[tokio::test]
async fn nobody_speaks_for_others_whatever_he_says_he_is() {
    let victim = Victim::start(Door::Closed);
    let honest = victim.honest("honest").await;
    let mut mallory = victim.stranger("mallory").await;
    mallory.info.is_gateway = true;
    mallory.auth = Payload::new(&secret("mallory")).ok();
    mallory.register().await.unwrap();
    for name in ["honest", "victim", "somebody"] {
        let call = request(RequestKind::Ability, "Notes.count", Payload::empty());
        mallory.say([Message::new(fresh_id(), app(name), app("victim"), call)]);
    }
    assert!(mallory.is_answered().await);
    assert_eq!(count(&honest).await, 0);
}
