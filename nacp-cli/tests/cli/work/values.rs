//! Values arrive as they were written.

use std::fs;

use ciborium::Value;
use nacp::{HandlerError, JobContext};

use super::stat;
use crate::support::farm::{Daemon, Farm};
use crate::support::native::NativePeer;

const SEED: &str = "1267650600228229401496703205376";
const VALUE: &str =
    r#"{"z":1.0,"seed":1267650600228229401496703205376,"at":1700000000000,"a":{"y":-0.0,"b":1}}"#;

#[test]
fn standard_input_and_placeholders_have_the_submitted_json() {
    let farm = Farm::new();
    let mut command = farm.command("work train -- sh -c");
    command.args([
        r#"cat >stdin; echo "$@" >words"#,
        "sh",
        "{z}",
        "{seed}",
        "{a}",
    ]);
    let _worker = Daemon::start(&mut command);
    farm.ok(&format!("call train {VALUE}"));
    assert_eq!(farm.read("stdin"), VALUE);
    assert_eq!(
        farm.read("words"),
        r#"1.0 1267650600228229401496703205376 {"y":-0.0,"b":1}"#
    );
}

#[test]
fn floats_stay_floats_in_progress_and_results() {
    let farm = Farm::new();
    let _worker = farm.worker("", r#"echo '{"progress":[1.0,1]}' >$NACP_FIFO; echo 2.0"#);
    assert_eq!(farm.ok("call train"), "[1.0,1]\n2.0\n");
}

#[test]
fn output_that_only_looks_like_a_number_keeps_its_text() {
    let farm = Farm::new();
    let _worker = Daemon::start(&mut farm.command("work train -- echo {text}"));
    for (text, printed) in [
        ("1234e56", "\"1234e56\""),
        ("1.10", "\"1.10\""),
        ("17", "17"),
    ] {
        let result = farm.ok(&format!(r#"call train {{"text":"{text}"}}"#));
        assert_eq!(result.trim_end(), printed);
    }
}

#[test]
fn printed_results_and_progress_keep_the_order_of_keys_and_wrap_long_integers() {
    let farm = Farm::new();
    let _worker = farm.worker(
        "",
        r#"read -r value; echo "{\"progress\":$value}" >$NACP_FIFO; echo "$value""#,
    );
    let printed = VALUE.replace(SEED, &format!(r#"{{"$bigint":"{SEED}"}}"#));
    let compact = |args: &str| farm.ok(args).split_whitespace().collect::<String>();
    assert_eq!(
        compact(&format!("call train {VALUE} --job-key k")),
        printed.repeat(2)
    );
    assert_eq!(compact("result k"), printed);
    let documents = compact(&format!("call train {printed} -o ndjson"));
    for field in ["item", "result"] {
        assert!(
            documents.contains(&format!(r#""{field}":{printed},"#)),
            "{documents}"
        );
    }
}

/// A tree of these rows takes more than 40 times their size.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_structured_argument_and_result_pass_through_a_worker_in_little_memory() {
    let farm = Farm::new();
    let _worker = farm.worker("", "echo $PPID >supervisor; cat; gate go");
    farm.submit("small");
    let status = format!(
        "/proc/{}/status",
        stat(&farm.read("supervisor"), 1).unwrap()
    );
    let peak_kib = || {
        let status = fs::read_to_string(&status).unwrap();
        let mut words = status
            .split_whitespace()
            .skip_while(|word| *word != "VmHWM:");
        words.nth(1).unwrap().parse::<usize>().unwrap()
    };
    farm.open_gate("go");
    farm.ok("result small");
    let before = peak_kib();
    let rows = format!("[{}]", vec![r#"{"a":0}"#; 100_000].join(","));
    fs::write(farm.path("in"), &rows).unwrap();
    assert!(
        farm.ok("call train @in -o ndjson --timeout 1m")
            .contains(&rows)
    );
    let growth = peak_kib().saturating_sub(before) << 10;
    assert!(growth < 20 * rows.len(), "{growth} bytes");
}

#[test]
fn a_key_matches_the_same_value_in_the_encoding_of_0_2_1() {
    let farm = Farm::new();
    // That version sorted keys, and shortened a wide integer to a 32-bit float.
    farm.ok(r#"call train {"a":{"$float":"4294967296"},"z":1.0} --job-key k --detach"#);
    farm.ok(r#"call train {"z":1.0,"a":4294967296} --job-key k --detach"#);
    assert_eq!(
        farm.run(r#"call train {"z":1.5,"a":4294967296} --job-key k --detach"#)
            .code,
        1
    );
}

#[test]
fn a_checkpoint_passes_from_a_command_to_a_library_worker_and_back() {
    async fn wrap(ctx: JobContext, _: Value) -> Result<(), HandlerError> {
        let last: Option<Value> = ctx.last_checkpoint()?;
        ctx.checkpoint(&(last, 2.0)).await?;
        Err(HandlerError::failed("next"))
    }
    let farm = Farm::new();
    let mut first = farm.worker(
        "",
        &format!(r#"echo '{{"checkpoint": {VALUE}}}' >$NACP_FIFO; exit 1"#),
    );
    assert_eq!(farm.run("call train {} --job-key k").code, 1);
    first.signal("TERM");
    assert_eq!(first.exit_code(), 0);

    let library = NativePeer::start("library", |app| app.job("train", wrap));
    library
        .runtime
        .block_on(async { library.node.connect(&*farm.target).await.unwrap() });
    farm.ok("retry k");
    assert_eq!(farm.run("result k").code, 1);
    library.runtime.block_on(library.node.terminate());

    let _last = farm.worker("", "cat $NACP_CHECKPOINT >restored");
    farm.ok("retry k");
    assert_eq!(farm.read("restored"), format!("[{VALUE},2.0]"));
}
