//! A NATS server as a process of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{interval, timeout};

/// One server, which ends with this.
pub(crate) struct Server {
    folder: PathBuf,
    port: u16,
    process: Child,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::with_config("").await
    }

    pub(crate) async fn with_config(config: &str) -> Self {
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
        let process = run(&crate::port::closed_port().port().to_string(), &folder);
        let ports = folder.join(format!("nats-server_{}.ports", process.id()));
        let port = timeout(Duration::from_secs(20), read_port(&ports)).await;
        Self {
            folder,
            port: port.expect("the server tells its port"),
            process,
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Starts it again at its old port.
    pub(crate) fn restart(&mut self) {
        self.process = run(&self.port.to_string(), &self.folder);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Nothing tells when the file is there.
async fn read_port(ports: &Path) -> u16 {
    let mut looking = interval(Duration::from_millis(5));
    loop {
        looking.tick().await;
        let text = fs::read_to_string(ports).unwrap_or_default();
        let rest = text.split_once("://127.0.0.1:");
        let port = rest.and_then(|(_, rest)| rest.split('"').next()?.parse().ok());
        if let Some(port) = port {
            return port;
        }
    }
}

fn run(port: &str, folder: &Path) -> Child {
    let path = std::env::var("PATH").unwrap_or_default();
    Command::new("nats-server")
        // Debian has it where only root looks.
        .env("PATH", format!("{path}:/usr/sbin"))
        .args(["-a", "127.0.0.1", "-p", port, "--ports_file_dir"])
        .arg(folder)
        .arg("-c")
        .arg(folder.join("nats.conf"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("nats-server is installed: apt-get install nats-server")
}
