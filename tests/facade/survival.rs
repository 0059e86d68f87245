//! The example that people copy, killed again and again: the work ends, and its result is right.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use nacp_test_support::IS_RELEASE;
use nacp_test_support::process::{built_program, example};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::time::{sleep, timeout};

const KILLS: u32 = if IS_RELEASE { 200 } else { 20 };
const FRAME: usize = 4096;
/// There are always so many frames left until the last kill.
const AHEAD: usize = 2000;

/// One program of the example, which can be killed and started again. It writes to one log all its lives.
struct Program {
    name: &'static str,
    args: Vec<String>,
    log: PathBuf,
    child: Option<Child>,
}

impl Program {
    fn start(name: &'static str, args: Vec<String>, folder: &Path) -> Self {
        let log = folder.join(name);
        let mut program = Self {
            name,
            args,
            log,
            child: None,
        };
        program.start_again();
        program
    }

    fn start_again(&mut self) {
        let log = OpenOptions::new().create(true).append(true).open(&self.log);
        let child = built_program(example(self.name))
            .args(&self.args)
            .stdin(Stdio::null())
            .stdout(log.unwrap())
            .spawn();
        self.child = Some(child.unwrap());
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// How many frames it has kept.
    fn kept(&self) -> usize {
        self.log().matches("kept").count()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

async fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let waiting = async {
        while !is_so() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    let waited = timeout(Duration::from_secs(60), waiting).await;
    assert!(waited.is_ok(), "waited in vain for {what}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_job_survives_its_caller_and_its_worker_however_often_they_are_killed() {
    let seed = std::env::var("NACP_SEED").map_or(1, |seed| seed.parse().unwrap());
    writeln!(io::stdout(), "NACP_SEED={seed}").unwrap();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let folder = std::env::temp_dir().join(format!("nacp-survival-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let path = |name: &str| folder.join(name).display().to_string();
    let mut input = Vec::new();
    let mut shoot = |random: &mut ChaCha8Rng| {
        let mut frames = vec![0; AHEAD * FRAME];
        random.fill_bytes(&mut frames);
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path("input"));
        file.unwrap().write_all(&frames).unwrap();
        input.extend(frames);
        input.len() / FRAME
    };
    let mut frames = shoot(&mut random);
    drop(File::create(path("transcoder_worker")).unwrap());

    let address = nacp_test_support::port::closed_port();
    let worker_args = vec![address.to_string(), path("jobs.redb")];
    let target = format!("transcoder@{address}");
    let client_args = vec![target, path("input"), path("output")];
    let mut worker = Program::start("transcoder_worker", worker_args, &folder);
    let mut client = Program::start("transcoder_client", client_args, &folder);
    let mut kills = 0;
    while kills < KILLS {
        if worker.kept() + AHEAD / 2 > frames {
            frames = shoot(&mut random);
        }
        sleep(Duration::from_millis(random.next_u64() % 40)).await;
        kills += 1;
        if random.next_u64() % 2 == 0 {
            client.kill();
            client.start_again();
        } else {
            let kept = worker.kept();
            worker.kill();
            worker.start_again();
            // Five starts that keep nothing are a job's end.
            wait_for("a checkpoint", || worker.kept() > kept).await;
        }
    }
    let mut child = client.child.take().unwrap();
    assert!(child.wait().unwrap().success());
    assert!(client.log().ends_with(&format!("done: {frames} frames\n")));

    let expected: Vec<u8> = input.iter().map(|byte| !byte).collect();
    assert!(
        fs::read(path("output")).unwrap() == expected,
        "the output is wrong"
    );
    let mut kept = 0;
    for line in worker.log().lines() {
        match line.split_once(' ').unwrap() {
            ("kept", frame) => kept = frame.parse().unwrap(),
            (_, frame) => assert!(frame.parse::<usize>().unwrap() > kept, "{line} again"),
        }
    }
    drop(worker);
    fs::remove_dir_all(&folder).unwrap();
}
