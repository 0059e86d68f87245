use std::collections::HashMap;
use std::env;

use bytes::Bytes;
use nacp::auth::Secrets;
use nacp::stream::{Receiver, Sender, StreamError};
use nacp::{AppId, CallError, NApp};
use serde::{Deserialize, Serialize};
use tokio::{fs::File, io, sync::Mutex};
use tokio_util::io::{ReaderStream, StreamReader};

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
enum FileError {
    #[error("there is no file named {0}")]
    NotFound(String),
    #[error("the transfer failed: {0}")]
    Transfer(String),
}

impl From<StreamError> for FileError {
    fn from(error: StreamError) -> Self {
        Self::Transfer(error.to_string())
    }
}

#[nacp::service(cancel)]
trait Files {
    /// Returns the size of a file in bytes.
    async fn size(&self, path: String) -> Result<usize, FileError>;
    /// Downloads a file.
    async fn read(&self, path: String, chunks: Sender<Bytes>) -> Result<(), FileError>;
    /// Uploads a file, and returns its size.
    async fn write(&self, path: String, chunks: Receiver<Bytes>) -> Result<usize, FileError>;
}

#[derive(Default)]
struct Memory(Mutex<HashMap<String, Vec<Bytes>>>);

impl Memory {
    async fn open(&self, path: String) -> Result<Vec<Bytes>, FileError> {
        let file = self.0.lock().await.get(&path).cloned();
        file.ok_or(FileError::NotFound(path))
    }
}

impl Files for Memory {
    async fn size(&self, path: String) -> Result<usize, FileError> {
        Ok(self.open(path).await?.iter().map(Bytes::len).sum())
    }

    async fn read(&self, path: String, mut chunks: Sender<Bytes>) -> Result<(), FileError> {
        for chunk in self.open(path).await? {
            chunks.send(chunk).await?;
        }
        Ok(())
    }

    async fn write(&self, path: String, mut chunks: Receiver<Bytes>) -> Result<usize, FileError> {
        let mut file = Vec::new();
        // An incomplete upload fails here, so it is never stored.
        while let Some(chunk) = chunks.recv().await? {
            file.push(chunk);
        }
        self.0.lock().await.insert(path.clone(), file);
        self.size(path).await
    }
}

async fn serve(address: &str, secret: &str) -> anyhow::Result<()> {
    let store = NApp::builder("store")
        .handlers(Memory::default().into_handlers())
        .policy(Secrets::new([(AppId::new("ada")?, secret)]))
        .listen(address)
        .start()
        .await?;
    println!("store listens on {}", store.listen_addresses()[0]);
    tokio::signal::ctrl_c().await?;
    store.terminate().await;
    Ok(())
}

async fn copy(address: &str, secret: &str, path: &str) -> anyhow::Result<()> {
    let app = NApp::builder("ada").auth(secret).start().await?;
    app.connect(format!("store@{address}")).await?;
    let files = FilesClient::new(&app, "store");

    match files.size(path.into()).await {
        Err(CallError::Service(FileError::NotFound(path))) => println!("{path} is new"),
        size => println!("replacing {} bytes", size?),
    }
    let source = ReaderStream::new(File::open(path).await?);
    println!("wrote {} bytes", files.write(path.into(), source).await?);
    let mut download = StreamReader::new(files.read(path.into()).start().await?);
    io::copy(&mut download, &mut io::stdout()).await?;
    app.terminate().await;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let secret = std::fs::read_to_string("ada.secret")?;
    match &Vec::from_iter(env::args())[1..] {
        [address] => serve(address, secret.trim()).await,
        [address, path] => copy(address, secret.trim(), path).await,
        _ => anyhow::bail!("usage: files ADDRESS [FILE]"),
    }
}
