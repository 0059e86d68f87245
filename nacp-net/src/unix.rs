//! Unix sockets, for apps on one machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use nacp_transport_tcp::Options;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{UnixListener, UnixStream};

use crate::channel::{Channel, Proof};
use crate::error::TransportError;
use crate::transport::Listener;
use crate::url::MAX_SOCKET_PATH;

/// Connections that wait to be accepted.
const BACKLOG: i32 = 1024;

pub(crate) async fn dial(path: &str, options: &Options) -> Result<Channel, TransportError> {
    let stream = UnixStream::connect(path).await?;
    let own = UnixStream::pair()?.0.peer_cred()?.uid();
    let channel = channel(stream, path, options);
    // Another user may have bound the path first, and must not receive our credential.
    let is_trusted = matches!(channel.peer_proof().user, Some(user) if user == own || user == 0);
    Ok(if is_trusted {
        channel.private()
    } else {
        channel
    })
}

fn channel(stream: UnixStream, path: &str, options: &Options) -> Channel {
    let credentials = stream.peer_cred().ok();
    let proof = Proof {
        user: credentials.map(|credentials| credentials.uid()),
        ..Proof::default()
    };
    let channel = Channel::from_io(stream, options).remote(format!("unix:{path}"));
    channel.proof(proof).local()
}

pub(crate) async fn listen(
    path: &str,
    options: Options,
    world_accessible: bool,
) -> Result<Box<dyn Listener>, TransportError> {
    remove_stale(Path::new(path)).await?;
    let socket = publish(path, if world_accessible { 0o666 } else { 0o600 })?;
    socket.set_nonblocking(true)?;
    Ok(Box::new(SocketListener {
        file: file_id(Path::new(path)),
        path: path.into(),
        options,
        listener: UnixListener::from_std(std::os::fd::OwnedFd::from(socket).into())?,
    }))
}

/// Binds under a temporary name if one fits, so that no other process finds the socket before it listens and removes it as stale.
fn publish(path: &str, mode: u32) -> io::Result<Socket> {
    let temporary = format!("{path}.{}", std::process::id());
    if temporary.len() > MAX_SOCKET_PATH {
        return bind(path, mode);
    }
    // A killed process with the same id may have left it behind.
    let _ = fs::remove_file(&temporary);
    let socket = bind(&temporary, mode)?;
    // Unlike a rename, a link fails if the path exists.
    let linked = fs::hard_link(&temporary, path);
    fs::remove_file(&temporary)?;
    linked.map(|()| socket)
}

fn bind(path: &str, mode: u32) -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&SockAddr::unix(path)?)?;
    // Connections are refused until `listen`, so none gets in before the mode is set.
    fs::set_permissions(path, Permissions::from_mode(mode))
        .and_then(|()| socket.listen(BACKLOG))
        .inspect_err(|_| drop(fs::remove_file(path)))?;
    Ok(socket)
}

/// Returns the device and inode numbers.
fn file_id(path: &Path) -> Option<(u64, u64)> {
    let file = fs::symlink_metadata(path).ok()?;
    Some((file.dev(), file.ino()))
}

/// Removes a socket file on which no process is listening.
async fn remove_stale(path: &Path) -> io::Result<()> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    let refused = io::ErrorKind::ConnectionRefused;
    if is_socket
        && let Err(error) = UnixStream::connect(path).await
        && error.kind() == refused
    {
        fs::remove_file(path)?;
    }
    Ok(())
}

#[derive(Debug)]
struct SocketListener {
    listener: UnixListener,
    file: Option<(u64, u64)>,
    path: PathBuf,
    options: Options,
}

#[async_trait]
impl Listener for SocketListener {
    async fn accept(&mut self) -> Option<Channel> {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => {
                    let path = self.path.display().to_string();
                    return Some(channel(stream, &path, &self.options));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn local_address(&self) -> String {
        format!("unix:{}", self.path.display())
    }
}

/// The delay before accepting again when the system is out of descriptors or memory.
const RETRY_DELAY: std::time::Duration = std::time::Duration::from_millis(100);

impl Drop for SocketListener {
    fn drop(&mut self) {
        // Another listener may have replaced the file.
        if self.file.is_some() && file_id(&self.path) == self.file {
            let _ = fs::remove_file(&self.path);
        }
    }
}
