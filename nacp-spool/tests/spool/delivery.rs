//! Outages, restarts, and the kinds of call.

use std::assert_matches;
use std::collections::BTreeSet;

use futures_util::FutureExt as _;
use nacp::service::Client;
use nacp::{HandlerError, NApp, Payload, RequestError, Undelivered};
use nacp_spool::{Destination, SendError, Snapshot, Spool, SpoolError};
use tokio::time::{Instant, sleep};

use crate::site::{ControlClient, Problem, SECOND, Site, depth, drain};

#[tokio::test(start_paused = true)]
async fn calls_outlast_two_hours_offline_and_a_restart_in_order_and_with_their_ids() {
    let site = Site::new().await;
    let (server, spool) = (site.serve().await, site.open().await);
    let mut ids = site.report(&spool, 0..3).await;
    drain(&spool).await;
    server.terminate_now();
    ids.extend(site.report(&spool, 3..300).await);
    sleep(7200 * SECOND).await;
    let error = spool.status().destinations[0].last_error.clone().unwrap();
    assert!(error.contains("`control`"), "{error}");
    drop(spool);
    let spool = site.open().await;
    ids.extend(site.report(&spool, 300..600).await);
    let (_server, returned) = (site.serve().await, Instant::now());
    drain(&spool).await;
    assert!(returned.elapsed() <= 4 * SECOND);
    assert_eq!(site.table.readings(), Vec::from_iter(0..600));
    assert_eq!(site.table.ids(), ids);
    assert_eq!(site.warnings(), []);
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_any_length_keeps_the_order() {
    for seconds in [10, 70, 130, 200] {
        let site = Site::new().await;
        let (server, spool) = (site.serve().await, site.open().await);
        site.report(&spool, [0]).await;
        drain(&spool).await;
        server.terminate_now();
        for reading in 1..=seconds {
            site.report(&spool, [reading]).await;
            sleep(SECOND).await;
        }
        let _server = site.serve().await;
        drain(&spool).await;
        assert_eq!(site.table.readings(), Vec::from_iter(0..=seconds));
    }
}

#[tokio::test(start_paused = true)]
async fn an_acknowledged_call_is_repeated_with_its_id_if_the_server_crashes() {
    let site = Site::new().await;
    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let hang = move |ctx: nacp::AbilityContext, _: u32| {
        started.send(nacp_spool::CallId::of(ctx.headers())).unwrap();
        std::future::pending::<Result<(), HandlerError>>()
    };
    let doomed = NApp::builder("control").transport(site.network.clone());
    let doomed = doomed
        .listen("here")
        .ability("note", hang)
        .start()
        .await
        .unwrap();
    let spool = site.open().await;
    let id = spool
        .send(site.app.request::<()>("control", "note", &7))
        .await
        .unwrap();
    assert_eq!(starts.recv().await, Some(Some(id)));
    sleep(SECOND).await;
    doomed.terminate_now();
    sleep(SECOND).await;
    let _server = site.serve().await;
    drain(&spool).await;
    assert_eq!(site.table.ids(), [id]);
}

#[tokio::test(start_paused = true)]
async fn no_other_error_makes_a_dead_letter() {
    let site = Site::new().await;
    let (_server, spool) = (site.serve().await, site.open().await);
    let errors = [
        HandlerError::typed(&Problem::DatabaseDown),
        HandlerError::failed("no space"),
        HandlerError::rejected("bad token"),
        HandlerError::custom("teapot", Payload::empty()),
    ];
    for (reading, error) in (0..).zip(errors) {
        site.table.fail_with(Some(error));
        site.report(&spool, [reading]).await;
        sleep(600 * SECOND).await;
    }
    spool
        .send(site.app.request::<()>("control", "unknown", &()))
        .await
        .unwrap();
    assert_eq!(depth(&spool.status()), (5, 0));
    site.table.fail_with(None);
    sleep(60 * SECOND).await;
    assert_eq!(depth(&spool.status()), (1, 0));
    assert_eq!(
        BTreeSet::from_iter(site.table.readings()),
        BTreeSet::from_iter(0..4)
    );
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_call_is_delivered_behind_a_gateway_after_a_restart() {
    let site = Site::new().await;
    let (app, spool) = (&site.app, site.open().await);
    let any = ControlClient::from(Client::any(app));
    let payload = Payload::new(&2).unwrap();
    spool.send(site.control.report(0)).await.unwrap();
    spool
        .send(app.request::<()>("control", "note", &1))
        .await
        .unwrap();
    spool
        .send(app.request_raw("control", "note", payload))
        .await
        .unwrap();
    spool.send(any.report(3)).await.unwrap();
    spool
        .send(app.request_any::<()>("note", &4).among("control"))
        .await
        .unwrap();
    spool
        .send(app.request_any::<()>("note", &5).among("other/*"))
        .await
        .unwrap();
    spool.close().await.unwrap();

    let spool = site.open().await;
    let destinations = spool.status().destinations.into_iter();
    assert_eq!(
        Vec::from_iter(destinations.map(|it| format!("{}: {}", it.destination, it.records))),
        [
            "control: 3",
            "any app with Control.report: 1",
            "any of control with note: 1",
            "any of other/* with note: 1"
        ]
    );
    let gateway = NApp::builder("gateway")
        .transport(site.network.clone())
        .gateway();
    let _gateway = gateway.listen("here").start().await.unwrap();
    let server = site.server("control").start().await.unwrap();
    server.connect("here").await.unwrap();
    sleep(30 * SECOND).await;
    assert_eq!(
        BTreeSet::from_iter(site.table.readings()),
        BTreeSet::from_iter(0..5)
    );
    let [waiting] = &spool.status().destinations[..] else {
        panic!("{spool:?}")
    };
    assert_matches!(&waiting.destination, Destination::Any { name, .. } if name == "note");
}

#[tokio::test(start_paused = true)]
async fn a_call_that_cannot_be_sent_later_is_refused() {
    let site = Site::new().await;
    let (app, spool) = (&site.app, site.open().await);
    let mut polled = app.request::<()>("control", "note", &1);
    assert!((&mut polled).now_or_never().is_none());
    let results = [
        spool.send(polled).await,
        spool.send(app.run_any::<()>("note", &1)).await,
        spool.send(app.request_any::<()>("note", &1).key("k")).await,
        spool
            .send(app.request_any::<()>("note", &1).fail_fast())
            .await,
        spool.send(app.request::<()>("", "note", &1)).await,
        spool
            .send(site.control.report(1).header("big", "x".repeat(8150)))
            .await,
    ];
    let job = "refused: only a call without a key can be sent later: queue a job at a hub";
    assert_eq!(
        results.map(|result| result.unwrap_err().to_string()),
        [
            "refused: the call has already been sent",
            job,
            job,
            "refused: a call that is sent later cannot have `within` or `fail_fast`",
            "app id must not be empty",
            "headers must not exceed 8 KiB",
        ]
    );
    let own = spool.send(app.request::<()>("agent", "note", &1)).await;
    assert_matches!(
        own,
        Err(SendError::Invalid(RequestError::Undelivered(
            Undelivered::SelfAddressed
        )))
    );
    assert_eq!(spool.status().records, 0);
}

#[tokio::test(start_paused = true)]
async fn a_calls_timeout_limits_each_attempt() {
    let site = Site::new().await;
    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let hang = move |ctx: nacp::AbilityContext, (): ()| {
        started
            .send(ctx.deadline().unwrap() - Instant::now())
            .unwrap();
        std::future::pending::<Result<(), HandlerError>>()
    };
    let _server = site
        .server("control")
        .listen("here")
        .ability("hang", hang)
        .start()
        .await
        .unwrap();
    site.app
        .wait_online(&"control".parse().unwrap())
        .await
        .unwrap();
    let spool = site.builder().timeout(9 * SECOND).open().await.unwrap();
    let call = || site.app.request::<()>("control", "hang", &());
    spool.send(call().timeout(2 * SECOND)).await.unwrap();
    spool.send(call()).await.unwrap();
    for seconds in [2, 9, 2] {
        assert_eq!(starts.recv().await, Some(seconds * SECOND));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_send_is_stored_whole_or_not_at_all() {
    let site = Site::new().await;
    let spool = site.open().await;
    for reading in 0..60 {
        let mut send = Box::pin(spool.send(site.control.report(reading)));
        for _ in 0..reading % 4 {
            if (&mut send).now_or_never().is_some() {
                break;
            }
            tokio::task::yield_now().await;
        }
    }
    site.report(&spool, [60]).await;
    let _server = site.serve().await;
    drain(&spool).await;
    let readings = site.table.readings();
    assert!(readings.is_sorted_by(|a, b| a < b), "{readings:?}");
    assert_eq!(
        Vec::from_iter(readings.into_iter().filter(|it| it % 4 == 0)),
        [60]
    );
}

#[tokio::test(start_paused = true)]
async fn after_the_app_has_terminated_sends_are_kept_for_the_next_start() {
    let site = Site::new().await;
    let spool = site.open().await;
    site.report(&spool, [1]).await;
    site.app.terminate().await;
    site.report(&spool, [2]).await;
    assert_matches!(spool.wait_empty().await, Err(SpoolError::Terminated));
    spool.close().await.unwrap();
    assert_matches!(
        spool.send(site.control.report(3)).await,
        Err(SendError::Closed)
    );
    assert_eq!(depth(Snapshot::read(&site.path).unwrap().status()), (2, 0));
}

#[test]
fn a_main_that_returns_saves_its_removals_and_unlocks() {
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap()
    };
    let (site, spool, _server) = runtime().block_on(async {
        let site = Site::new().await;
        let (server, spool) = (site.serve().await, site.open().await);
        site.report(&spool, 0..5).await;
        sleep(SECOND / 2).await;
        assert_eq!(Snapshot::read(&site.path).unwrap().status().records, 5);
        (site, spool, server)
    });
    assert_eq!(site.table.readings().len(), 5);
    runtime().block_on(async {
        assert_matches!(
            spool.send(site.control.report(5)).await,
            Err(SendError::Closed)
        );
        let app = NApp::builder("next").start().await.unwrap();
        assert_eq!(
            Spool::open(&app, &site.path)
                .await
                .unwrap()
                .status()
                .records,
            0
        );
    });
}

#[tokio::test(start_paused = true)]
async fn for_any_user_a_record_is_delivered_although_the_user_of_its_device_has_changed() {
    let site = Site::new().await;
    let serve = async |user| {
        let policy = move |_| std::future::ready(nacp::auth::Admission::admit().principal(user));
        let server = site.server("control").policy_with(policy);
        server.listen("here").start().await.unwrap()
    };
    let server = serve("ann").await;
    let spool = site.builder().any_user().open().await.unwrap();
    site.report(&spool, [0]).await;
    drain(&spool).await;
    server.terminate_now();
    site.report(&spool, [1, 2]).await;
    let _server = serve("bob").await;
    drain(&spool).await;
    assert_eq!(site.table.readings(), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn the_records_of_a_renamed_server_are_redirected_or_purged() {
    for redirects in [true, false] {
        let site = Site::new().await;
        let spool = site.open().await;
        let ids = site.report(&spool, 0..1000).await;
        let renamed = site.server("billing").listen("here").start().await.unwrap();
        sleep(5 * SECOND).await;
        let old = spool.status().destinations[0].destination.clone();
        let refused = spool.redirect(&old, site.app.app_id()).await;
        assert_matches!(refused, Err(SpoolError::SelfAddressed));
        let count = match redirects {
            true => spool.redirect(&old, renamed.app_id()).await,
            false => spool.purge(&old).await,
        };
        assert_eq!(count.unwrap(), 1000);
        drain(&spool).await;
        assert_eq!(site.table.ids(), if redirects { &ids[..] } else { &[] });
        assert_eq!(
            (spool.purge(&old).await.unwrap(), site.warnings()),
            (0, Vec::new())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_record_whose_handler_hangs_holds_up_the_next_for_a_second() {
    let site = Site::new().await;
    let hang = |_, _: Payload| std::future::pending::<Result<(), HandlerError>>();
    let server = site.server("control").ability("hang", hang);
    let _server = server.listen("here").start().await.unwrap();
    let spool = site.open().await;
    site.report(&spool, [0]).await;
    drain(&spool).await;
    let large = site
        .app
        .request::<()>("control", "hang", &"x".repeat(9 << 20));
    spool.send(large).await.unwrap();
    site.report(&spool, [1]).await;
    sleep(SECOND / 2).await;
    assert_eq!(site.table.readings(), [0]);
    sleep(SECOND).await;
    assert_eq!(site.table.readings(), [0, 1]);
}
