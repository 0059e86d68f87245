use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::{env, fs, thread};

use tokio::sync::mpsc;
use uuid::Uuid;

use super::worker::Status;
use super::{cannot, unexpected};
use crate::error::failure::Failure;
use crate::ui::cleanup::Cleanup;

/// The worker process and the temporary folder of its job store.
#[derive(Debug)]
pub(super) struct Process {
    running: Option<(Child, mpsc::Receiver<Status>)>,
    folder: PathBuf,
    _remove_folder: Cleanup,
}

impl Process {
    /// Creates the folder.
    pub(super) fn prepare() -> Result<Self, Failure> {
        let folder = env::temp_dir().join(format!("nacp-demo-{}", Uuid::new_v4().simple()));
        fs::create_dir(&folder).map_err(cannot(&format!("create {}", folder.display())))?;
        Ok(Self {
            running: None,
            folder: folder.clone(),
            _remove_folder: Cleanup::new(move || drop(fs::remove_dir_all(folder))),
        })
    }

    /// Starts the worker, and returns its process id and address once it listens.
    pub(super) async fn start(&mut self) -> Result<(u32, SocketAddr), Failure> {
        let mut command = Command::new(env::current_exe().map_err(cannot("find this program"))?);
        command
            .args(["demo", "--output", "human", "--worker"])
            .arg(&self.folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        shield_from_ctrl_c(&mut command);
        let mut child = command.spawn().map_err(cannot("start the worker"))?;
        let (sender, statuses) = mpsc::channel(1);
        if let Some(stdout) = child.stdout.take() {
            thread::spawn(move || forward(stdout, &sender));
        }
        let pid = child.id();
        self.running = Some((child, statuses));
        loop {
            if let Status::Listening(address) = self.status().await? {
                return Ok((pid, address));
            }
        }
    }

    /// Waits for the next status; never completes while no worker is meant to run. Cancel safe.
    pub(super) async fn status(&mut self) -> Result<Status, Failure> {
        let Some((_, statuses)) = &mut self.running else {
            return std::future::pending().await;
        };
        let status = statuses.recv().await;
        status.ok_or_else(|| unexpected("the worker exited unexpectedly"))
    }

    /// Kills the worker without warning (SIGKILL, or `TerminateProcess`) and waits for its exit.
    pub(super) fn kill(&mut self) -> Result<(), Failure> {
        if let Some((mut child, _)) = self.running.take() {
            let killed = child.kill().and_then(|()| child.wait());
            killed.map_err(cannot("kill the worker"))?;
        }
        Ok(())
    }

    /// Kills the worker and removes its job store.
    pub(super) fn remove(mut self) -> Result<(), Failure> {
        self.kill()?;
        fs::remove_dir_all(&self.folder).map_err(cannot("remove the job store"))
    }
}

fn forward(stdout: ChildStdout, statuses: &mpsc::Sender<Status>) {
    let lines = BufReader::new(stdout).lines().map_while(Result::ok);
    for status in lines.filter_map(|line| serde_json::from_str(&line).ok()) {
        if statuses.blocking_send(status).is_err() {
            return;
        }
    }
}

/// A terminal sends Ctrl-C to a whole process group. The parent would mistake the worker's exit for a failure.
fn shield_from_ctrl_c(command: &mut Command) {
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(command, 0);
    #[cfg(windows)]
    {
        const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
        std::os::windows::process::CommandExt::creation_flags(command, CREATE_NEW_PROCESS_GROUP);
    }
}
