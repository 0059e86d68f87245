//! Files as raw bodies, and the statuses of a method's own errors.

use bytes::Bytes;
use nacp::stream::{Receiver, Sender};
use nacp::{JobContext, MethodError};
use nacp_test_support::deadline::within;
use nacp_test_support::logs;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;

use super::Site;
use super::client::{Request, Response};

const MIB: usize = 1 << 20;

#[derive(Debug, Serialize, Deserialize, thiserror::Error, nacp::HttpStatus)]
enum FileError {
    #[error("there is no such file")]
    #[status(404)]
    Missing,
    #[error("the file is locked")]
    Locked,
}

type Result<T> = std::result::Result<T, MethodError<FileError>>;

#[nacp::service]
trait Files {
    async fn write(&self, name: String, chunks: Receiver<Bytes>) -> Result<(String, usize)>;
    async fn read(&self, name: String, size: usize, chunks: Sender<Bytes>) -> Result<()>;
    async fn check(&self, ctx: JobContext, name: String) -> Result<()>;
}

#[derive(Clone, Default)]
struct Disk {
    /// The bytes that a handler has received or sent.
    passed: watch::Sender<usize>,
    /// Whether each handler has reached the end of its stream.
    ends: watch::Sender<Vec<bool>>,
    is_stalled: watch::Sender<bool>,
}

fn open(name: &str) -> Result<()> {
    match name {
        "missing" => Err(FileError::Missing)?,
        "locked" => Err(FileError::Locked)?,
        "broken" => Err(std::io::Error::other("sector 7 is bad"))?,
        _ => Ok(()),
    }
}

fn content(range: std::ops::Range<usize>) -> Vec<u8> {
    range.map(|at| (at % 251) as u8).collect()
}

impl Files for Disk {
    async fn write(&self, name: String, mut chunks: Receiver<Bytes>) -> Result<(String, usize)> {
        open(&name)?;
        self.is_stalled.subscribe().wait_for(|it| !it).await?;
        let mut size = 0;
        loop {
            let next = chunks.recv().await;
            let Ok(Some(chunk)) = next else {
                self.ends.send_modify(|it| it.push(next.is_ok()));
                next?;
                return Ok((name, size));
            };
            assert!(name == "zeros" || chunk == content(size..size + chunk.len()));
            size += chunk.len();
            self.passed.send_replace(size);
        }
    }

    async fn read(&self, name: String, size: usize, mut chunks: Sender<Bytes>) -> Result<()> {
        for start in (0..size).step_by(50_000) {
            let end = size.min(start + 50_000);
            let sent = chunks.send(content(start..end).into()).await;
            sent.inspect_err(|_| self.ends.send_modify(|it| it.push(false)))?;
            self.passed.send_replace(end);
        }
        self.is_stalled.subscribe().wait_for(|it| !it).await?;
        open(&name)
    }

    async fn check(&self, ctx: JobContext, name: String) -> Result<()> {
        ctx.pause_point().await?;
        ctx.checkpoint(&1).await?;
        open(&name)
    }
}

impl Disk {
    async fn start() -> (Self, Site) {
        let disk = Self::default();
        let handlers = disk.clone().into_handlers();
        let site = Site::start(|it| it.handlers(handlers).max_message_bytes(MIB as u64));
        (disk, site.await)
    }

    async fn first_end(&self) -> bool {
        let mut ends = self.ends.subscribe();
        within("an end", ends.wait_for(|it| !it.is_empty()))
            .await
            .unwrap()[0]
    }
}

fn upload(site: &Site, query: &str) -> Request {
    let request = site.request("POST", &format!("/api/Files.write?{query}"));
    request.header("content-type", "application/octet-stream")
}

fn download(site: &Site, query: &str) -> Request {
    site.request("GET", &format!("/api/Files.read?{query}"))
}

#[tokio::test]
async fn a_file_of_any_size_is_a_raw_body_in_both_directions() {
    let (_, site) = Disk::start().await;
    for size in [0, 1, 32 << 10, 3 * MIB + 1] {
        let stored = upload(&site, "name=7").body(content(0..size)).send().await;
        assert_eq!(stored.json(200), json!(["7", size]));
        let response = download(&site, &format!("name=a&size={size}"))
            .follow()
            .await;
        assert_eq!(
            response.head.header("content-type"),
            Some("application/octet-stream")
        );
        assert!(response.rest().await == (content(0..size), true), "{size}");
    }
}

#[tokio::test]
async fn an_upload_that_is_cut_off_is_an_error_for_its_handler() {
    let bytes = content(0..1000);
    for (header, value, start) in [
        ("content-length", "1001", bytes.clone()),
        (
            "transfer-encoding",
            "chunked",
            [b"3e8\r\n", &bytes[..], b"\r\n"].concat(),
        ),
    ] {
        let (disk, site) = Disk::start().await;
        let mut connection = upload(&site, "name=a").header(header, value).start().await;
        connection.write_all(&start).await.unwrap();
        let mut passed = disk.passed.subscribe();
        within("the bytes", passed.wait_for(|it| *it == 1000))
            .await
            .unwrap();
        drop(connection);
        assert!(!disk.first_end().await);
    }
}

#[tokio::test]
async fn an_upload_is_repeated_while_the_handler_of_an_earlier_link_still_runs() {
    let disk = Disk::default();
    let site = Site::start(|it| {
        it.handlers(disk.clone().into_handlers())
            .config(|it| it.max_peers(1))
    })
    .await;
    disk.is_stalled.send_replace(true);
    let first = upload(&site, "name=a").body([]).start().await;
    site.until("its start", |app| app.info().running == 1).await;
    drop(first);
    // Its idle link gives way to that of another user.
    let other = site.request("GET", "/api/NApp.jobs").user("bob");
    within("the link's end", async {
        while other.clone().send().await.status != 200 {}
    })
    .await;
    let refused = upload(&site, "name=missing").send().await;
    refused.problem(404, "processor-failed");
}

#[tokio::test]
async fn a_download_that_fails_midway_lacks_its_last_chunk() {
    let (disk, site) = Disk::start().await;
    disk.is_stalled.send_replace(true);
    let mut response = download(&site, "name=broken&size=10").follow().await;
    assert_eq!(response.chunk().await, Some(content(0..10)));
    disk.is_stalled.send_replace(false);
    assert_eq!(response.rest().await, (Vec::new(), false));
}

/// Lets the server run until the count stands still, and returns it.
async fn settled(site: &Site, count: impl Fn() -> usize) -> usize {
    loop {
        let before = count();
        for _ in 0..20 {
            // It also shows that the user's other requests are not held up.
            let response = site
                .post("Files.check", json!({ "name": "a" }))
                .send()
                .await;
            response.json(200);
        }
        if count() == before {
            return before;
        }
    }
}

#[tokio::test]
async fn a_download_waits_for_its_reader_and_ends_when_that_leaves() {
    let (disk, site) = Disk::start().await;
    let unread = download(&site, &format!("name=a&size={}", 1000 * MIB));
    let unread = unread.follow().await;
    assert!(settled(&site, || *disk.passed.borrow()).await < 64 * MIB);
    assert!(site.app.info().memory < MIB as u64);
    drop(unread);
    assert!(!disk.first_end().await);
}

#[tokio::test]
async fn an_upload_waits_for_its_handler() {
    const SIZE: usize = 96 * MIB;
    let (disk, site) = Disk::start().await;
    disk.is_stalled.send_replace(true);
    let request = upload(&site, "name=zeros").header("content-length", SIZE);
    let (mut connection, (sent, count)) = (request.start().await, watch::channel(0));
    let client = tokio::spawn(async move {
        while *sent.borrow() < SIZE {
            connection.write_all(&vec![0; MIB]).await.unwrap();
            sent.send_modify(|it| *it += MIB);
        }
        Response::read(connection).await
    });
    assert!(settled(&site, || *count.borrow()).await < 64 * MIB);
    disk.is_stalled.send_replace(false);
    assert_eq!(client.await.unwrap().json(200), json!(["zeros", SIZE]));
}

#[tokio::test]
async fn bad_input_to_a_stream_gets_a_problem() {
    let (_, site) = Disk::start().await;
    let good = || upload(&site, "name=a").body(content(0..10));
    #[rustfmt::skip]
    let cases = [
        (good().without("authorization"), 401, "unauthorized", "credential"),
        (good().header("content-type", "multipart/form-data"), 415, "unsupported", "application/octet-stream"),
        (good().header("idempotency-key", "a"), 400, "unsupported", "has a stream"),
        (upload(&site, "name=missing").body(vec![0; 16 * MIB]), 404, "processor-failed", "no such file"),
        (upload(&site, "nmae=a"), 422, "bad-argument", "unknown field `nmae`"),
        (upload(&site, "name=a&name=b"), 400, "malformed", "`name` appears twice"),
        (upload(&site, "name=%ff"), 400, "malformed", "`name` is not UTF-8"),
        (site.request("GET", "/api/Files.write?name=a"), 405, "unsupported", "POST"),
        (download(&site, "name=a&size=large"), 422, "bad-argument", "size"),
        (download(&site, "name=missing&size=0"), 404, "processor-failed", "no such file"),
        (download(&site, "name=a&size=1").header("sec-fetch-site", "cross-site"), 403, "forbidden", "another site"),
    ];
    for (request, status, reason, words) in cases {
        let problem = request.send().await.problem(status, reason);
        assert!(
            problem["detail"].as_str().unwrap().contains(words),
            "{problem}"
        );
    }
}

#[tokio::test]
async fn an_error_has_its_status_also_when_it_is_replayed_and_any_other_is_logged() {
    logs::capture();
    let (_, site) = Disk::start().await;
    for (name, status, value) in [
        ("missing", 404, Some(json!("Missing"))),
        ("locked", 409, Some(json!("Locked"))),
        ("broken", 500, None),
    ] {
        let post = site.post("Files.check", json!({ "name": name }));
        let post = post.header("idempotency-key", name);
        let poll = site.request("GET", &format!("/api/Files.check?key={name}"));
        for request in [post.clone(), post, poll] {
            let problem = request.send().await.problem(status, "processor-failed");
            assert_eq!(problem.get("value"), value.as_ref());
            assert!(!problem.to_string().contains("sector"), "{problem}");
        }
    }
    logs::assert_logged(&["error_id", "sector 7 is bad"]);
}
