//! An HTTP client gets only the id of an internal error (specification, 20.5).

use nacp::store::JobStore;
use nacp::{Builder, HandlerError, JobContext, NApp};
use nacp_test_deployed::Store;
use nacp_test_support::logs;
use serde_json::{Value, json};

use super::{Site, policy};

const SECRET: &str = "postgres://bank:hunter2@db";

async fn fail(how: String) -> Result<(), HandlerError> {
    assert!(how != "panic", "{SECRET}");
    Ok(Err(std::io::Error::other(SECRET))?)
}

fn bank() -> Builder {
    let job = async |_: JobContext, how: String| fail(how).await;
    NApp::builder("bank").ability("call", fail).job("job", job)
}

/// Checks that the problem has an id in place of the text, and that the log has both.
#[track_caller]
fn assert_redacted(problem: &Value) {
    assert!(!problem.to_string().contains("hunter2"), "{problem}");
    let words = problem["detail"]
        .as_str()
        .unwrap()
        .split(|it: char| !it.is_ascii_hexdigit());
    let id = words.max_by_key(|word| word.len()).unwrap();
    assert!(id.len() >= 8, "{problem}");
    logs::assert_logged(&[id, SECRET]);
}

#[tokio::test]
async fn neither_a_stranger_nor_a_principal_reads_a_passed_on_error_or_a_panic() {
    logs::capture();
    for builder in [bank().admit_everybody(), bank().policy_with(policy)] {
        let site = Site::serve(builder, Store::default()).await;
        for name in ["call", "job"] {
            for (how, reason) in [("error", "processor-failed"), ("panic", "panicked")] {
                let response = site.post(name, json!(how)).send().await;
                assert_redacted(&response.problem(500, reason));
            }
        }
    }
}

#[tokio::test]
async fn a_stored_outcome_is_redacted_after_a_restart() {
    logs::capture();
    let folder = tempfile::tempdir().unwrap();
    let mut problems = Vec::new();
    for copy in ["first", "second"] {
        let store = JobStore::open(folder.path().join(copy)).unwrap();
        let site = Site::serve(bank().policy_with(policy).jobs(store), Store::default()).await;
        let post = site
            .post("job", json!("error"))
            .header("idempotency-key", "a");
        for request in [post, site.request("GET", "/api/job?key=a")] {
            problems.push(request.send().await.problem(500, "processor-failed"));
        }
        site.app.terminate().await;
        // The route keeps the first app, and so its file, open.
        if copy == "first" {
            std::fs::copy(folder.path().join("first"), folder.path().join("second")).unwrap();
        }
    }
    assert_redacted(&problems[0]);
    assert_eq!(problems, [&problems[0]; 4].map(Value::clone));
}
