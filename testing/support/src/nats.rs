//! A NATS server as a process of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::interval;

use crate::deadline::within;

/// One server, which ends with this.
pub struct Server {
    folder: PathBuf,
    port: u16,
    process: Child,
}

impl Server {
    pub async fn start() -> Self {
        Self::with_config("").await
    }

    pub async fn with_config(config: &str) -> Self {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let name = format!("nacp-nats-{}-{number}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        fs::write(
            folder.join("nats.conf"),
            format!("debug: false\n{config}\n"),
        )
        .unwrap();
        let port = crate::port::closed_port().port();
        let process = run(port, &folder);
        // The server writes this file once it listens.
        let ready = folder.join(format!("nats-server_{}.ports", process.id()));
        let server = Self {
            folder,
            port,
            process,
        };
        within("nats-server to listen", created(&ready)).await;
        server
    }

    pub fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Starts it again at its old port.
    pub fn restart(&mut self) {
        self.process = run(self.port, &self.folder);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

async fn created(file: &Path) {
    let mut ticks = interval(Duration::from_millis(5));
    while !file.exists() {
        ticks.tick().await;
    }
}

fn run(port: u16, folder: &Path) -> Child {
    let path = std::env::var("PATH").unwrap_or_default();
    Command::new("nats-server")
        // Debian has it where only root looks.
        .env("PATH", format!("{path}:/usr/sbin"))
        .args([
            "-a",
            "127.0.0.1",
            "-p",
            &port.to_string(),
            "--ports_file_dir",
        ])
        .arg(folder)
        .arg("-c")
        .arg(folder.join("nats.conf"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("nats-server is installed: apt-get install nats-server")
}
