//! `mcp` with a client that has the Tasks extension.

use std::fs;
use std::io::{PipeWriter, Write};
use std::time::Duration;

use nacp::auth::{Admission, Applicant};
use nacp::{HandlerError, JobContext};
use serde_json::{Value, json};

use crate::support::farm::{Daemon, Farm, eventually};
use crate::support::native::NativePeer;

struct Assistant {
    server: Daemon,
    requests: PipeWriter,
}

impl Assistant {
    fn start(farm: &Farm, options: &str) -> Self {
        let (stdin, requests) = std::io::pipe().unwrap();
        let server = Daemon::start(farm.command(&format!("mcp {options}")).stdin(stdin));
        let mut assistant = Self { server, requests };
        let hello = json!({
            "protocolVersion": "2025-11-25",
            "capabilities": {"extensions": {"io.modelcontextprotocol/tasks": {}}},
            "clientInfo": {"name": "test", "version": "1"},
        });
        assistant.request("initialize", &hello);
        assistant
    }

    fn send(&mut self, method: &str, params: &Value) {
        let request = json!({"jsonrpc": "2.0", "id": method, "method": method, "params": params});
        writeln!(self.requests, "{request}").unwrap();
    }

    fn response(&self, method: &str) -> Value {
        let mut messages = std::iter::repeat_with(|| self.server.json());
        messages.find(|message| message["id"] == method).unwrap()
    }

    fn request(&mut self, method: &str, params: &Value) -> Value {
        self.send(method, params);
        self.response(method)
    }

    /// Starts a job, and returns the parameters of a request about its task.
    fn begin(&mut self) -> Value {
        let response = self.request("tools/call", &json!({"name": "train", "arguments": {}}));
        json!({"taskId": response["result"]["taskId"], "inputResponses": {}})
    }
}

fn acknowledgement() -> Value {
    json!({"resultType": "complete"})
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_cancellation_before_the_first_connection_is_delivered_and_confirmed() {
    let farm = Farm::new();
    let task = Assistant::start(&farm, "").begin();
    farm.server.signal("STOP");
    let mut assistant = Assistant::start(&farm, "--timeout 1h");
    assistant.send("tasks/cancel", &task);
    let status = assistant.request("tasks/get", &task)["result"].take();
    assert_eq!(status["statusMessage"], "the task's app is unreachable");
    farm.server.signal("CONT");
    assert_eq!(
        assistant.response("tasks/cancel")["result"],
        acknowledgement()
    );
    assert_eq!(farm.job()["stage"], "aborted");
}

#[test]
fn an_unconfirmed_cancellation_is_an_error_and_takes_effect_when_the_app_returns() {
    let mut farm = Farm::new();
    let task = Assistant::start(&farm, "").begin();
    farm.server.kill();
    let mut assistant = Assistant::start(&farm, "--timeout 200ms");
    assert_eq!(
        assistant.request("tasks/cancel", &task)["error"]["message"],
        "the app has not confirmed the cancellation yet"
    );
    farm.restart();
    eventually(|| farm.job()["stage"] == "aborted");
}

#[test]
fn a_job_that_may_not_have_a_key_runs_without_a_task() {
    let peer = NativePeer::start("studio", |app| {
        let train = async |_: JobContext, _: Value| Ok::<_, HandlerError>(7);
        app.policy(|_: &Applicant| Admission::admit())
            .job("train", train)
    });
    let mut assistant = Assistant::start(&Farm::new(), &peer.target());
    let response = assistant.request("tools/call", &json!({"name": "train", "arguments": {}}));
    assert_eq!(response["result"]["content"][0]["text"], "7");
}

#[test]
fn a_forbidden_cancellation_is_an_error_and_the_task_continues() {
    let farm = Farm::new();
    let config = "listen = ['127.0.0.1:0']
        everybody = true
        hub = { store = 'second.redb', jobs.train = {} }
        apps.'*'.run = []
        apps.owner = { run = ['train'] }
        apps.viewer = { watch = ['train'] }";
    fs::write(farm.path("hub.toml"), config).unwrap();
    let hub = farm.spawn("hub hub.toml");
    let options = format!("{} --as", hub.line());
    let task = Assistant::start(&farm, &format!("{options} owner")).begin();
    let mut assistant = Assistant::start(&farm, &format!("{options} viewer"));
    assert_eq!(
        assistant.request("tasks/cancel", &task)["error"]["message"],
        "the app does not permit this request for the task's job"
    );
    assert_eq!(
        assistant.request("tasks/get", &task)["result"]["status"],
        "working"
    );
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn cancelling_a_failed_task_does_not_change_its_status() {
    let farm = Farm::standalone("exit 3");
    let task = Assistant::start(&farm, "").begin();
    eventually(|| farm.job()["stage"] == "failed");
    let mut assistant = Assistant::start(&farm, "");
    assert_eq!(
        assistant.request("tasks/cancel", &task)["result"],
        acknowledgement()
    );
    let status = assistant.request("tasks/get", &task)["result"].take();
    assert_eq!(status["status"], "completed");
    assert_eq!(status["result"]["isError"], true);
    assert_eq!(farm.job()["stage"], "failed");
}

#[test]
fn each_request_about_an_unknown_task_is_refused() {
    let (farm, other) = (Farm::new(), Farm::new());
    let foreign = Assistant::start(&other, "").begin();
    let malformed = json!({"taskId": "nothing", "inputResponses": {}});
    for method in ["tasks/update", "tasks/cancel"] {
        let mut assistant = Assistant::start(&farm, "");
        let own = assistant.begin();
        assert_eq!(assistant.request(method, &own)["result"], acknowledgement());
        for task in [&malformed, &foreign] {
            assert_eq!(
                assistant.request(method, task)["error"],
                json!({"code": -32602, "message": "there is no such task"}),
                "{method} {task}"
            );
        }
    }
}

#[test]
fn the_ttl_of_a_task_at_a_hub_ends_seven_days_after_its_job() {
    let farm = Farm::new();
    let task = Assistant::start(&farm, "").begin();
    // Another process knows only the id.
    let mut assistant = Assistant::start(&farm, "");
    assistant.request("tasks/cancel", &task);
    let mut statuses =
        std::iter::repeat_with(|| assistant.request("tasks/get", &task)["result"].take());
    let status = statuses
        .find(|status| status["status"] != "working")
        .unwrap();
    let time = |field: &str| humantime::parse_rfc3339(status[field].as_str().unwrap()).unwrap();
    assert_eq!(
        time("createdAt") + Duration::from_millis(status["ttlMs"].as_u64().unwrap()),
        time("lastUpdatedAt") + Duration::from_secs(7 * 24 * 3600)
    );
}
