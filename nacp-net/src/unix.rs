//! Unix sockets, for apps on one machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use nacp_transport_tcp::Options;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{UnixListener, UnixStream};

use crate::{Channel, Listener, Proof, Stages, Target, Transport, TransportError};

/// Connections that wait to be accepted.
const BACKLOG: i32 = 1024;

/// `unix:PATH`.
#[derive(Debug)]
pub(crate) struct UnixTransport {
    pub(crate) options: Options,
    /// Whether every user may connect to where we listen, or only that of this process.
    pub(crate) is_open: bool,
}

#[async_trait]
impl Transport for UnixTransport {
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        dial(path_of(target.address()), &self.options).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        listen(path_of(address), self.options.clone(), self.is_open).await
    }
}

fn path_of(address: &str) -> &str {
    address.strip_prefix("unix:").unwrap_or(address)
}

async fn dial(path: &str, options: &Options) -> Result<Channel, TransportError> {
    let stream = UnixStream::connect(path).await?;
    let own = UnixStream::pair()?.0.peer_cred()?.uid();
    let channel = channel(stream, path, options);
    // Another user who was there first does not get our credential.
    let is_trusted = matches!(channel.proof.user, Some(user) if user == own || user == 0);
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
    channel.proof(proof)
}

/// Listens on a path. Unless `is_open`, only the user of this process can connect.
async fn listen(
    path: &str,
    options: Options,
    is_open: bool,
) -> Result<Box<dyn Listener>, TransportError> {
    remove_dead(Path::new(path)).await?;
    // Nobody finds it before it listens, and it takes nobody's place.
    let draft = format!("{path}.{}", std::process::id());
    // One that a process of this number has left that was killed.
    let _ = fs::remove_file(&draft);
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&SockAddr::unix(&draft)?)?;
    let mode = if is_open { 0o666 } else { 0o600 };
    let ready = fs::set_permissions(&draft, Permissions::from_mode(mode))
        .and_then(|()| socket.listen(BACKLOG))
        .and_then(|()| fs::hard_link(&draft, path));
    fs::remove_file(&draft)?;
    ready?;
    socket.set_nonblocking(true)?;
    Ok(Box::new(Accepting {
        file: file_of(Path::new(path)),
        path: path.into(),
        options,
        listener: UnixListener::from_std(std::os::fd::OwnedFd::from(socket).into())?,
    }))
}

/// Which file it is, whatever it is called.
fn file_of(path: &Path) -> Option<(u64, u64)> {
    let file = fs::symlink_metadata(path).ok()?;
    Some((file.dev(), file.ino()))
}

/// Removes the socket of a process that has ended without doing so itself.
async fn remove_dead(path: &Path) -> io::Result<()> {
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
struct Accepting {
    listener: UnixListener,
    file: Option<(u64, u64)>,
    path: PathBuf,
    options: Options,
}

#[async_trait]
impl Listener for Accepting {
    async fn accept(&mut self) -> Option<Channel> {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => {
                    let path = self.path.display().to_string();
                    return Some(channel(stream, &path, &self.options));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn local_address(&self) -> String {
        format!("unix:{}", self.path.display())
    }
}

/// Before it is tried again when the operating system lacks descriptors or memory.
const PAUSE: std::time::Duration = std::time::Duration::from_millis(100);

impl Drop for Accepting {
    fn drop(&mut self) {
        // Somebody else may listen there by now.
        if self.file.is_some() && file_of(&self.path) == self.file {
            let _ = fs::remove_file(&self.path);
        }
    }
}
