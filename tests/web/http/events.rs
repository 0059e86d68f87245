//! Downloads, watches and a job's progress as server-sent events.

use nacp::stream::Sender;
use nacp::{HandlerError, JobContext};
use nacp_test_deployed::{Line, Order};
use serde_json::json;
use tokio::sync::watch;

use super::client::{Growing, Request};
use super::{Site, order};

fn item(line: &Line) -> String {
    format!(
        "id: item\ndata: {}\n\n",
        serde_json::to_string(line).unwrap()
    )
}

async fn rest(events: Growing) -> String {
    let (rest, is_complete) = events.rest().await;
    assert!(is_complete);
    String::from_utf8(rest).unwrap()
}

fn as_events(request: Request) -> Request {
    request.header("accept", "text/event-stream")
}

#[tokio::test]
async fn a_download_is_its_items_and_then_its_result() {
    let site = Site::start(|it| it).await;
    let events = site
        .post("Shop.export", order(Order::new(1)))
        .follow()
        .await;
    assert_eq!(
        events.head.header("content-type"),
        Some("text/event-stream")
    );
    let items = String::from_iter(Order::new(1).lines.iter().map(item));
    assert_eq!(
        rest(events).await,
        items + "event: result\nid: end\ndata: null\n\n"
    );
}

#[tokio::test]
async fn a_reconnect_never_repeats_a_download() {
    let site = Site::start(|it| it).await;
    let after = |id| (site.post("Shop.export", order(Order::new(1)))).header("last-event-id", id);
    assert_eq!(after("end").send().await.status, 204);
    after("item").send().await.problem(409, "interrupted");
    assert_eq!(site.store.started(), []);
}

#[tokio::test]
async fn a_text_cannot_add_an_event_and_a_late_failure_is_the_last() {
    let lines = async |_: JobContext, (): (), mut lines: Sender<String>| {
        lines.send("a\r\n\nevent: result\n".into()).await?;
        Err::<(), _>(HandlerError::failed("no\n\nmore"))
    };
    let site = Site::start(|it| it.job("lines", lines)).await;
    let mut events = site.request("GET", "/api/lines").follow().await;
    assert_eq!(
        events.event().await,
        "id: item\ndata: \"a\\r\\n\\nevent: result\\n\"\n\n"
    );
    let problem = json!({ "status": 500, "title": "Internal Server Error", "reason": "processor-failed", "detail": "no\n\nmore" });
    assert_eq!(
        rest(events).await,
        format!("event: problem\nid: end\ndata: {problem}\n\n")
    );
}

#[tokio::test]
async fn a_part_beside_a_download_is_one_more_item() {
    let both = async |ctx: JobContext, (): (), mut items: Sender<u8>| {
        items.send(1).await?;
        ctx.part(&2).await?;
        Ok::<_, HandlerError>(items.send(3).await?)
    };
    let site = Site::start(|it| it.job("both", both)).await;
    let items = String::from_iter((1..=3).map(|it| format!("id: item\ndata: {it}\n\n")));
    let events = site.request("GET", "/api/both").follow().await;
    assert_eq!(
        rest(events).await,
        items + "event: result\nid: end\ndata: null\n\n"
    );
}

#[tokio::test]
async fn a_watch_has_each_newest_value_until_a_drain_asks_for_a_reconnect() {
    let site = Site::start(|it| it).await;
    let mut events = site.post("Shop.stock", order(Order::new(1))).follow().await;
    assert_eq!(events.event().await, item(&Line::default()));
    site.store.stock.send_replace(Line::new(2));
    assert_eq!(events.event().await, item(&Line::new(2)));
    site.app.drain(std::time::Duration::from_secs(60)).await;
    let last = rest(events).await;
    assert!(
        last.starts_with("event: problem\nid: item\n") && last.contains(r#""status":503"#),
        "{last}"
    );
}

#[tokio::test]
async fn a_job_is_followed_by_its_submitter_and_at_its_location() {
    let (step, steps) = watch::channel(0);
    let count = move |ctx: JobContext, (): ()| {
        let mut steps = steps.clone();
        async move {
            steps.wait_for(|it| *it > 0).await?;
            ctx.progress(&"half")?;
            steps.wait_for(|it| *it > 1).await?;
            Ok::<_, HandlerError>("done")
        }
    };
    let site = Site::start(|it| it.job("count", count)).await;
    let runs = "event: state\ndata: {\"state\":\"runs\"}\n\n";
    let half = "event: progress\ndata: \"half\"\n\n";
    let done = "event: result\nid: end\ndata: \"done\"\n\n";
    let location = as_events(site.request("GET", "/api/count?key=a"));
    location.clone().send().await.problem(404, "not-found");

    let mut first = as_events(site.submit("count", "a", "")).follow().await;
    assert_eq!(first.event().await, runs);
    step.send_replace(1);
    assert_eq!(first.event().await, half);
    let foreign = location.clone().user("bob").send().await;
    foreign.problem(404, "not-found");
    let mut second = location.clone().follow().await;
    let mut start = [second.event().await, second.event().await];
    start.sort();
    assert_eq!(start, [half, runs]);
    drop(first);
    step.send_replace(2);
    assert_eq!(rest(second).await, done);
    assert_eq!(rest(location.follow().await).await, done);
}
