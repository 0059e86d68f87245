//! What a command prints.

use crate::support::farm::{Farm, eventually};

#[test]
fn output_that_does_not_become_a_result_is_kept_in_the_log() {
    for (options, script) in [("", "echo why; exit 1"), ("--stdout json", "echo why")] {
        let farm = Farm::new();
        let _worker = farm.worker(options, script);
        assert_eq!(farm.run("call train {} --job-key k").code, 1);
        assert_eq!(farm.ok("logs k"), "nacp-cli: standard output:\nwhy\n");
    }
}

#[test]
fn json_after_other_output_gets_a_warning() {
    let farm = Farm::new();
    let _worker = farm.worker("", "echo notice; echo [1]");
    assert_eq!(farm.ok("call train {} --job-key k"), "\"notice\\n[1]\"\n");
    assert_eq!(
        farm.ok("logs k"),
        "nacp-cli: standard output ends with JSON but is not one JSON value, so it is returned unparsed; \
         start the worker with --stdout json to fail such a job, or with --stdout text to accept it\n"
    );
}

#[test]
fn a_progress_bar_leaves_only_its_last_state_in_the_log() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        r"printf 'first\r\n' >&2; printf '\r%d/20000' $(seq 20000) >&2; printf '\nlast' >&2",
    );
    farm.ok("call train {} --job-key k");
    assert_eq!(farm.ok("logs k"), "first\n20000/20000\nlast\n");
}

#[test]
fn a_progress_bar_is_visible_while_the_command_runs() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        r"printf 'first\n\r1/9\r2/9' >&2; gate go; printf '\r   \rdone\n' >&2",
    );
    farm.submit("k");
    eventually(|| farm.ok("logs k").trim_end() == "first\n2/9");
    farm.open_gate("go");
    farm.ok("result k");
    assert_eq!(farm.ok("logs k"), "first\ndone\n");
}
