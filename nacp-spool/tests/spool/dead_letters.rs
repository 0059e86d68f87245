//! What makes a dead letter, and what a program can do with one.

use nacp::{CallError, HandlerError, RequestError};
use nacp_spool::{DeadLetter, Snapshot, Spool};
use nacp_test_support::logs;

use crate::site::{Problem, SECOND, Site, depth, drain};

async fn list(spool: &Spool) -> Vec<DeadLetter> {
    let (mut listing, mut letters) = (spool.dead_letters(), Vec::new());
    while let Some(letter) = listing.next().await.unwrap() {
        letters.push(letter);
    }
    letters
}

#[tokio::test(start_paused = true)]
async fn a_permanent_error_a_bad_argument_and_an_oversized_message_are_dead_letters() {
    logs::capture();
    let site = Site::new().await;
    let server = site
        .server("control")
        .listen("here")
        .max_message_bytes(64 << 10);
    let (_server, spool) = (
        server.start().await.unwrap(),
        site.builder().strict_order().open().await.unwrap(),
    );
    site.table.fail_with(Some(HandlerError::permanent(format!(
        "x{}",
        "é".repeat(600)
    ))));
    let id = site.report(&spool, [1]).await[0];
    spool
        .send(site.app.request::<()>("control", "note", "text"))
        .await
        .unwrap();
    spool
        .send(
            site.app
                .request::<()>("control", "note", &vec![0_u8; 70_000]),
        )
        .await
        .unwrap();
    drain(&spool).await;

    let letters = list(&spool).await;
    let errors = Vec::from_iter(letters.iter().map(|it| it.error.split(':').nth(1).unwrap()));
    assert_eq!(
        errors,
        [
            &format!(" x{}", "é".repeat(507)),
            " cannot read the argument",
            " too-large"
        ]
    );
    assert_eq!((letters[0].id, &*letters[0].name), (id, "Control.report"));
    assert_eq!(letters[1].argument.decode::<String>().unwrap(), "text");
    let mut snapshot = Snapshot::read(&site.path).unwrap();
    assert_eq!(depth(snapshot.status()), (0, 3));
    assert!(
        snapshot
            .dead_letters()
            .map(|it| it.unwrap().id)
            .eq(letters.iter().map(|it| it.id))
    );

    assert_eq!(site.reasons(), vec![("dead-letter".to_owned(), 1); 3]);
    let warning = &site.warnings()[0];
    assert_eq!(
        (&warning.id, &warning.error),
        (&Some(id.to_string()), &Some(letters[0].error.clone()))
    );
    logs::assert_logged(&[
        "become a dead letter",
        "destination=\"control\"",
        &id.to_string(),
    ]);
    assert_eq!(logs::count_logged("become a dead letter"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_huge_error_is_named_by_its_size() {
    let site = Site::new().await;
    let (_server, spool) = (site.serve().await, site.open().await);
    site.table
        .fail_with(Some(HandlerError::permanent("x".repeat(100_000))));
    site.report(&spool, [1]).await;
    drain(&spool).await;
    assert_eq!(
        list(&spool).await[0].error,
        "failed with a response of 100027 bytes"
    );
}

#[tokio::test(start_paused = true)]
async fn the_classifier_can_match_a_typed_error_and_its_panic_is_a_retry() {
    let site = Site::new().await;
    let is_final = |error: &RequestError| match CallError::from(error.clone()) {
        CallError::Service(problem) => Problem::OutOfRange == problem,
        CallError::Request(_) | CallError::Stream(_) | _ => panic!("not a typed error"),
    };
    let spool = site
        .builder()
        .dead_letter_if(is_final)
        .open()
        .await
        .unwrap();
    site.report(&spool, [1]).await;
    let _server = site.serve().await;
    for (error, expected) in [
        (HandlerError::typed(&Problem::DatabaseDown), (1, 0)),
        (HandlerError::failed("text"), (1, 0)),
        (HandlerError::typed(&Problem::OutOfRange), (0, 1)),
    ] {
        site.table.fail_with(Some(error));
        tokio::time::sleep(40 * SECOND).await;
        assert_eq!(depth(&spool.status()), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn letters_outlast_a_restart_and_are_retried_with_their_ids_or_deleted_once() {
    let site = Site::new().await;
    let (_server, spool) = (site.serve().await, site.open().await);
    site.table.fail_with(Some(HandlerError::permanent("no")));
    let ids = site.report(&spool, 0..600).await;
    drain(&spool).await;
    spool.close().await.unwrap();
    site.table.fail_with(None);

    let spool = site.open().await;
    let mut letters = list(&spool).await;
    let deleted = letters.split_off(400);
    assert_eq!(
        spool
            .delete([deleted.clone(), deleted.clone()].concat())
            .await
            .unwrap(),
        200
    );
    assert_eq!(
        depth(Snapshot::read(&site.path).unwrap().status()),
        (0, 400)
    );
    assert_eq!(spool.retry(deleted).await.unwrap(), 0);
    assert_eq!(spool.retry(letters.clone()).await.unwrap(), 400);
    assert_eq!(spool.retry(letters.clone()).await.unwrap(), 0);
    drain(&spool).await;
    assert!(letters.iter().all(|letter| ids.contains(&letter.id)));
    let ids = Vec::from_iter(letters.iter().map(|letter| letter.id));
    assert_eq!((site.table.ids(), depth(&spool.status())), (ids, (0, 0)));
}

#[tokio::test(start_paused = true)]
async fn a_listing_ends_although_its_retried_letters_fail_again() {
    let site = Site::new().await;
    let (_server, spool) = (site.serve().await, site.open().await);
    site.table.fail_with(Some(HandlerError::permanent("no")));
    site.report(&spool, 0..3).await;
    drain(&spool).await;
    let (mut listing, mut retried) = (spool.dead_letters(), 0);
    while let Some(letter) = listing.next().await.unwrap() {
        retried += spool.retry([letter]).await.unwrap();
        drain(&spool).await;
    }
    assert_eq!((retried, depth(&spool.status())), (3, (0, 3)));
}

#[tokio::test(start_paused = true)]
async fn a_letter_of_another_spool_deletes_nothing() {
    let mut spools = Vec::new();
    for _ in 0..2 {
        let site = Site::new().await;
        let (_server, spool) = (site.serve().await, site.open().await);
        site.table.fail_with(Some(HandlerError::permanent("no")));
        site.report(&spool, [1]).await;
        drain(&spool).await;
        spools.push((spool, site));
    }
    assert_eq!(
        spools[0].0.delete(list(&spools[1].0).await).await.unwrap(),
        0
    );
}
