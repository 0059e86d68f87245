//! A real nginx, configured as the guide says.

use std::net::SocketAddr;
use std::process::{Child, Command};
use std::time::Duration;
use std::{env, fs, thread};

use tempfile::TempDir;

/// Killed when dropped.
pub struct Nginx {
    pub address: SocketAddr,
    child: Child,
    folder: TempDir,
}

impl Nginx {
    /// Forwards WebSockets at `/nacp` to `upstream`. Blocks until nginx listens.
    #[expect(
        clippy::disallowed_methods,
        reason = "nginx announces itself only with a file"
    )]
    pub fn start(upstream: SocketAddr) -> Self {
        let (address, folder) = (crate::port::closed_port(), TempDir::new().unwrap());
        fs::write(folder.path().join("nginx.conf"), config(address, upstream)).unwrap();
        let child = Command::new("nginx")
            .env("PATH", env::var("PATH").unwrap() + ":/usr/sbin")
            .args(["-e", "stderr", "-c", "nginx.conf", "-p"])
            .arg(folder.path())
            .spawn()
            .unwrap();
        let mut nginx = Self {
            address,
            child,
            folder,
        };
        while !nginx.folder.path().join("pid").exists() {
            assert_eq!(nginx.child.try_wait().unwrap(), None, "nginx exited");
            thread::sleep(Duration::from_millis(10));
        }
        nginx
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn config(listen: SocketAddr, upstream: SocketAddr) -> String {
    // Not included, since every test binary would be rebuilt when the page changes.
    let page = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/guide/reverse-proxy.md"
    );
    let page = fs::read_to_string(page).unwrap();
    let mut blocks = page.split("```");
    let location = blocks
        .find_map(|block| block.strip_prefix("nginx"))
        .unwrap();
    let location = location.replace("127.0.0.1:7420", &upstream.to_string());
    let modules = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let paths = modules
        .map(|module| format!("{module}_temp_path {module};"))
        .concat();
    format!(
        "daemon off; master_process off; pid pid; error_log stderr crit; events {{}}
         http {{ access_log off; {paths} server {{ listen {listen}; {location} }} }}"
    )
}
