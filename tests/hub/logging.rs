//! Drafts, appended text and redrawn lines in a job's log (specification, 16.3.6).

use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::{Cluster, Outcome, pass, result};

in_each_topology! {
    text_is_visible_at_once_and_survives_crashes_of_the_hub,
    a_redrawn_line_replaces_itself_and_can_be_erased,
    a_long_log_is_appended_to_and_not_rewritten,
}

async fn text_is_visible_at_once_and_survives_crashes_of_the_hub(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    let record = cluster.record("k").await;
    let mut expected = "x".repeat(5000);
    attempt.log(&expected);
    for line in (0..100).map(|line| format!("line {line}\n")) {
        attempt.log(&line);
        sleep(Duration::from_millis(300)).await;
        let log = caller
            .job_log("hub", &record, expected.len() as u64)
            .await?;
        assert_eq!(log.text, line);
        expected += &line;
        if line.ends_with("37\n") || line.ends_with("99\n") {
            cluster.restart_hub().await;
            pass(10).await;
        }
    }
    attempt.succeed("done");
    result(job).await?;
    assert_eq!(caller.job_log("hub", &record, 0).await?.text, expected);
    Ok(())
}

async fn a_redrawn_line_replaces_itself_and_can_be_erased(cluster: &mut Cluster) -> Outcome {
    let (caller, job, attempt) = cluster.running().await;
    let record = cluster.record("k").await;
    attempt.log("start\n");
    for bar in ["1 %", "2 %"] {
        attempt.redraw_log(bar);
        pass(1).await;
        let log = caller.job_log("hub", &record, 0).await?;
        assert_eq!((&*log.text, log.redrawn.as_deref()), ("start\n", Some(bar)));
    }
    attempt.redraw_log("");
    attempt.succeed("done");
    result(job).await?;
    let log = caller.job_log("hub", &record, 0).await?;
    assert_eq!((&*log.text, log.redrawn), ("start\n", None));
    Ok(())
}

async fn a_long_log_is_appended_to_and_not_rewritten(cluster: &mut Cluster) -> Outcome {
    let (_caller, _job, attempt) = cluster.running().await;
    attempt.log(&"x".repeat(60_000));
    pass(10).await;
    let before = cluster.database.bytes_written();
    for _ in 0..600 {
        attempt.log("ten bytes\n");
        sleep(Duration::from_millis(100)).await;
    }
    pass(10).await;
    // A single rewrite would take ten times the new text.
    let written = cluster.database.bytes_written() - before;
    assert!((6000..18_000).contains(&written), "{written}");
    Ok(())
}
