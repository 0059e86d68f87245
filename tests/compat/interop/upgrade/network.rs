//! The processes of the network, and how an operator replaces each.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use nacp_test_support::port::closed_port;
use tempfile::TempDir;
use tokio::process::Command;

use super::{Access, CALLERS, files};
use crate::background::{Background, cli};
use crate::process::Version::{Current, Released};
use crate::process::{Peer, Version};

/// Does what `work` does in `programs/network_peer.rs`. Until its effect is committed, it ignores a drain, which would repeat that.
const SCRIPT: &str = r#"
trap '' TERM
if ! grep -q true "$NACP_CHECKPOINT"; then
    echo "$1" >>effects
    echo '{"checkpoint":true}' >>"$NACP_FIFO"
    until grep -q true "$NACP_CHECKPOINT"; do sleep 0.1; done
fi
trap - TERM
echo '{"progress":"committed"}' >>"$NACP_FIFO"
until [ -e "$2" ]; do sleep 0.5; done
echo "$1"
"#;

const SERVICES: [&str; 6] = ["gateway", "hub", "queue", "store", "work-hub", "work-queue"];

/// | Process | Is | Dials |
/// | --- | --- | --- |
/// | `gateway`, `hub` | `nacp-cli gateway` and `hub` | |
/// | `store`, `queue` | a worker with a store, and a hub | the gateway |
/// | `work-hub`, `work-queue` | `nacp-cli work` | `hub`, and the gateway |
/// | the `CALLERS` | | both |
pub(super) struct Network {
    access: Access,
    gateway: String,
    hub: String,
    commands: BTreeMap<&'static str, Background>,
    peers: BTreeMap<&'static str, Peer>,
    folder: TempDir,
}

impl Network {
    pub(super) async fn start(access: Access) -> Result<Self> {
        let mut network = Self {
            access,
            gateway: closed_port().to_string(),
            hub: closed_port().to_string(),
            commands: BTreeMap::new(),
            peers: BTreeMap::new(),
            folder: TempDir::new()?,
        };
        fs::write(network.path("effects"), "")?;
        for app in files::APPS {
            let path = network.path(&format!("{}.secret", app.trim_end_matches("/*")));
            fs::write(&path, format!("the secret of {app}"))?;
            fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
        }
        for name in SERVICES.into_iter().chain(CALLERS) {
            network.launch(name, Released).await.context(name)?;
        }
        Ok(network)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn caller(&mut self, id: &str) -> &mut Peer {
        self.peers.get_mut(id).unwrap()
    }

    /// Drains a service or kills a caller, and starts the current code in its place.
    pub(super) async fn upgrade(&mut self, name: &'static str) -> Result<()> {
        if let Some(command) = self.commands.remove(name) {
            command.drain().await?;
        }
        if let Some(mut peer) = self.peers.remove(name) {
            if SERVICES.contains(&name) {
                peer.check("drain", "ok").await?;
            }
            peer.kill().await?;
        }
        if name == "hub" {
            self.check_hub().await?;
        }
        self.launch(name, Current).await
    }

    /// The check refuses a file until it has had its steps, and leaves the store in the release's format.
    async fn check_hub(&self) -> Result<()> {
        let mut refusals = files::REFUSALS.iter();
        for file in files::hub(self.access, &self.hub) {
            fs::write(self.path("hub.toml"), file)?;
            let output = self.cli(Current, "hub hub.toml --check")?.output().await?;
            let is_expected = match refusals.next().filter(|_| self.access == Access::Private) {
                Some(remedy) => {
                    !output.status.success() && str::from_utf8(&output.stderr)?.contains(remedy)
                }
                None => output.status.success(),
            };
            ensure!(is_expected, "{output:?}");
        }
        let output = self.cli(Released, "hub hub.toml --check")?.output().await?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    fn cli(&self, version: Version, args: &str) -> Result<Command> {
        let mut command = cli(version, self.folder.path())?;
        command.args(args.split(' '));
        Ok(command)
    }

    async fn launch(&mut self, name: &'static str, version: Version) -> Result<()> {
        let command = match name {
            "gateway" => {
                let file = files::gateway(version, &self.gateway);
                self.service(name, version, &file).await?
            }
            "hub" => {
                let files = files::hub(self.access, &self.hub);
                let step = if version == Current {
                    files.len() - 1
                } else {
                    0
                };
                self.service(name, version, &files[step]).await?
            }
            "work-hub" => self.worker(version, &format!("hub@{}", self.hub))?,
            "work-queue" => {
                let grant = if version == Current {
                    " --hub queue"
                } else {
                    ""
                };
                self.worker(version, &format!("gateway@{}{grant}", self.gateway))?
            }
            _ => return self.launch_peer(name, version).await,
        };
        self.commands.insert(name, command);
        Ok(())
    }

    async fn service(&self, name: &str, version: Version, file: &str) -> Result<Background> {
        fs::write(self.path(&format!("{name}.toml")), file)?;
        let mut command = self.cli(version, &format!("{name} {name}.toml -o ndjson"))?;
        let mut service = Background::start(&mut command)?;
        service.until("event", "listening").await?;
        Ok(service)
    }

    fn worker(&self, version: Version, target: &str) -> Result<Background> {
        let options = "--as worker/* --auth-file worker.secret --at-most 64 --kill-after 60s -q";
        let mut command = self.cli(version, &format!("work work {options} -t {target} --"))?;
        Background::start(command.args(["sh", "-c", SCRIPT, "sh", "{label}", "{until}"]))
    }

    async fn launch_peer(&mut self, name: &'static str, version: Version) -> Result<()> {
        let last = match self.access {
            _ if CALLERS.contains(&name) => &self.hub,
            Access::Shared => "shared",
            Access::Private => "private",
        };
        let mut command = version.command("examples/network_peer")?;
        let command = command.current_dir(&self.folder);
        let peer = Peer::spawn(version, name, command.args([name, &self.gateway, last])).await?;
        self.peers.insert(name, peer);
        Ok(())
    }
}
