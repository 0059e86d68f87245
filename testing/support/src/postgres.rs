//! A PostgreSQL server in a temporary folder. The `nacp` role, which owns the `nacp` database, is not a superuser.

use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

pub struct Server {
    folder: TempDir,
    port: u16,
    options: Vec<String>,
    process: Option<Child>,
}

/// PostgreSQL refuses to run as root, so root runs it as `nobody`.
fn user() -> Option<u32> {
    geteuid().is_root().then_some(65534)
}

fn output(command: &mut Command) -> String {
    let output = command.output().expect("PostgreSQL must be installed");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

impl Server {
    /// Starts a server that listens only on a Unix socket.
    pub async fn new() -> Self {
        // In memory, because nothing would remove a static folder.
        static TEMPLATE: OnceCell<Vec<u8>> = OnceCell::const_new();
        let template = TEMPLATE.get_or_init(Self::template).await;
        let mut server = Self::empty();
        let mut tar = server
            .command("tar")
            .args(["-xf", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        tar.stdin.take().unwrap().write_all(template).unwrap();
        assert!(tar.wait().unwrap().success());
        server.start().await;
        server
    }

    /// Returns an archive of a new server's data. `initdb` costs more than most tests, and so would a copy of all that it writes.
    async fn template() -> Vec<u8> {
        let mut server = Self::empty();
        output(server.command("initdb").args([
            "-D.",
            "-Upostgres",
            "-Atrust",
            "--no-sync",
            "--no-locale",
            "--wal-segsize=1",
        ]));
        server.write(
            "pg_hba.conf",
            "local all,replication postgres trust\nlocal all all password\n",
        );
        server.start().await;
        let set_up = [
            // Each connection would otherwise cost the server 4,096 rounds of hashing.
            "-cSET password_encryption = md5",
            "-cCREATE USER nacp PASSWORD 'secret'",
            "-cALTER DATABASE template1 IS_TEMPLATE false",
            "-cALTER DATABASE template1 OWNER TO nacp",
            "-cALTER DATABASE template1 RENAME TO nacp",
            "-cALTER DATABASE template0 IS_TEMPLATE false",
            "-cDROP DATABASE template0",
        ];
        output(server.psql().arg("-vON_ERROR_STOP=1").args(set_up));
        server.stop();
        let tar = server
            .command("tar")
            .args(["-cf", "-", "."])
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        assert!(tar.status.success());
        tar.stdout
    }

    /// Returns a stopped server without data.
    pub fn empty() -> Self {
        let folder = TempDir::new().unwrap();
        chown(&folder, user(), user()).unwrap();
        fs::set_permissions(&folder, Permissions::from_mode(0o700)).unwrap();
        Self {
            folder,
            port: 5432,
            options: Vec::new(),
            process: None,
        }
    }

    /// Replaces the data with a physical backup of `source`, and stays stopped.
    pub async fn copy(&mut self, source: &Self) {
        self.clear();
        let mut backup = self.command("pg_basebackup");
        backup.args([
            "-D.",
            "-Upostgres",
            "-cfast",
            "--no-sync",
            "--no-manifest",
            "-R",
            "-h",
        ]);
        backup.arg(source.folder());
        // Other tasks of the test keep running.
        spawn_blocking(move || output(&mut backup)).await.unwrap();
        fs::remove_file(format!("{}.lock", self.socket().display())).unwrap();
    }

    /// Becomes a streaming replica of `primary`.
    pub async fn follow(&mut self, primary: &Self) {
        self.copy(primary).await;
        self.start().await;
    }

    /// Replaces the data with those of the stopped `backup`, and starts as a primary.
    pub async fn restore(&mut self, backup: &Self) {
        self.clear();
        output(
            self.command("cp")
                .arg("-a")
                .arg(backup.folder().join("."))
                .arg("."),
        );
        fs::remove_file(self.folder().join("standby.signal")).unwrap();
        self.start().await;
    }

    fn clear(&mut self) {
        self.crash();
        output(
            self.command("find")
                .args([".", "-mindepth", "1", "-delete"]),
        );
    }

    pub async fn catch_up(&self, primary: &Self) {
        let position = primary.sql("SELECT pg_current_wal_flush_lsn()");
        let has_replayed = format!("SELECT pg_last_wal_replay_lsn() >= '{position}'");
        self.until(&has_replayed, "t").await;
    }

    pub async fn promote(&self) {
        self.sql("SELECT pg_promote(wait => false)");
        self.until("SHOW transaction_read_only", "off").await;
    }

    /// Makes commits wait for a replica of this name.
    pub async fn require_replica(&self, name: &str) {
        self.set("synchronous_standby_names", name).await;
        // The setting takes effect once the checkpointer has seen it.
        self.sql("CHECKPOINT");
    }

    /// Changes a setting, and waits until the server has signalled its sessions to reload.
    pub async fn set(&self, name: &str, value: &str) {
        self.sql(&format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.sql("SELECT pg_reload_conf()");
        self.until(&format!("SHOW {name}"), value).await;
    }

    /// Waits until a query has this result.
    pub async fn until(&self, sql: &str, expected: &str) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let mut query = self.psql();
            query.args(["-dnacp", "-c", sql]);
            // Blocking would starve the tasks that bring the result about, and those that renew leases.
            let found = spawn_blocking(move || output(&mut query)).await.unwrap();
            if found == expected {
                return;
            }
            assert!(Instant::now() < deadline, "{sql}: {found}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns a URL with the hosts of both servers.
    pub fn url_with(&self, other: &Self) -> String {
        let hosts = [self, other].map(|server| {
            let folder = server.folder().display().to_string().replace('/', "%2F");
            format!("{folder}:{}", server.port)
        });
        format!(
            "postgres://nacp:secret@{}/nacp?sslmode=disable",
            hosts.join(",")
        )
    }

    /// Runs one of PostgreSQL's client programs as the superuser.
    pub fn run(&self, program: &str, arguments: &[&str]) {
        let mut command = self.command(program);
        command
            .args(["-Upostgres", "-dnacp", "-h"])
            .arg(self.folder());
        output(command.args(arguments));
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn socket(&self) -> PathBuf {
        self.folder().join(format!(".s.PGSQL.{}", self.port))
    }

    /// Returns a URL to which `&NAME=VALUE` can be appended.
    pub fn url(&self) -> String {
        format!(
            "postgres://nacp:secret@/nacp?host={}&port={}",
            self.folder().display(),
            self.port
        )
    }

    pub fn write(&self, name: &str, contents: &str) {
        let path = self.folder().join(name);
        fs::write(&path, contents).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        chown(path, user(), user()).unwrap();
    }

    /// Runs SQL as the superuser, and returns the rows as text.
    pub fn sql(&self, sql: &str) -> String {
        output(self.psql().args(["-dnacp", "-c", sql]))
    }

    /// From the next start, admits only TLS: the superuser with a certificate, and `nacp` with SCRAM.
    pub fn require_tls(&self) {
        // The template stores the password as MD5, which is quick to make. SCRAM needs it in its own form.
        self.sql("ALTER USER nacp PASSWORD 'secret'");
        self.write(
            "pg_hba.conf",
            "hostssl all postgres all cert\nhostssl all all all scram-sha-256\n",
        );
    }

    /// Restarts with these options and a loopback port, which TLS needs. Returns the port.
    pub async fn listen(&mut self, options: &[&str]) -> u16 {
        self.stop();
        // PostgreSQL cannot bind port 0.
        self.port = crate::port::closed_port().port();
        self.options = options
            .iter()
            .chain(&["-h127.0.0.1"])
            .map(ToString::to_string)
            .collect();
        self.start().await;
        self.port
    }

    pub async fn start(&mut self) {
        let (log, status) = (
            self.folder().join("log"),
            self.folder().join("postmaster.pid"),
        );
        let mut command = self.command("postgres");
        // The tests cannot cut the power, so `fsync` would only slow them down.
        command
            .args(["-D.", "-h", "", "--fsync=off", "-k"])
            .arg(self.folder());
        // With small segments, the defaults would keep too little of the log for a replica that lags.
        command.args(["--max-wal-size=1GB", "--wal-keep-size=64MB"]);
        command
            .args(&self.options)
            .stderr(File::create(&log).unwrap());
        let process = self.process.insert(command.spawn().unwrap());
        let deadline = Instant::now() + Duration::from_secs(60);
        while !fs::read_to_string(&status).is_ok_and(|status| status.trim_end().ends_with("ready"))
        {
            let is_starting = process.try_wait().unwrap().is_none() && Instant::now() < deadline;
            assert!(is_starting, "{}", fs::read_to_string(&log).unwrap());
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn stop(&mut self) {
        self.end(Signal::INT);
    }

    /// Stops without a checkpoint, so that the next start runs crash recovery.
    pub fn crash(&mut self) {
        self.end(Signal::QUIT);
    }

    fn end(&mut self, signal: Signal) {
        if let Some(mut process) = self.process.take()
            && process.try_wait().unwrap().is_none()
        {
            kill_process(Pid::from_child(&process), signal).unwrap();
            process.wait().unwrap();
        }
    }

    fn psql(&self) -> Command {
        let mut command = self.command("psql");
        command
            .args(["-XAtq", "-Upostgres", "-h"])
            .arg(self.folder());
        command
    }

    pub fn command(&self, program: &str) -> Command {
        // Debian keeps the server's programs out of `PATH`.
        let versions = fs::read_dir("/usr/lib/postgresql")
            .into_iter()
            .flatten()
            .flatten();
        let debian = versions
            .map(|version| version.path().join("bin").join(program))
            .filter(|path| path.exists())
            .max();
        let mut command = Command::new(debian.unwrap_or_else(|| program.into()));
        command
            .current_dir(self.folder())
            .env_clear()
            .env("LC_ALL", "C")
            .env("PGPORT", self.port.to_string());
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        if let Some(user) = user() {
            command.uid(user).gid(user);
        }
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.crash();
    }
}
