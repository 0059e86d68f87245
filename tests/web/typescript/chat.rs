//! A service with each kind of method.

use bytes::Bytes;
use nacp::jobs::TypedContext;
use nacp::stream::{Receiver, Sender};
use nacp::{CallError, HandlerError, JobContext};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub(super) struct Room {
    /// The newest is last.
    recent: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Token {
    word: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Opaque(u8);

/// Why a post was refused.
#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[serde(tag = "type")]
pub(super) enum ChatError {
    /// `limit` counts bytes.
    #[error("at most {limit} bytes")]
    TooLong { limit: u32 },
    #[error("the text is empty")]
    Empty,
}

/// One room for everybody.
#[nacp::service(schema)]
pub(super) trait Chat {
    /// Adds a message, and returns their number.
    ///
    /// A comment may contain */ and @ts-ignore.
    async fn post(&self, text: String) -> Result<u32, ChatError>;
    async fn room(&self) -> Result<watch::Receiver<Room>, HandlerError>;

    async fn reply(
        &self,
        text: String,
        mut tokens: Sender<Token>,
    ) -> Result<(), CallError<ChatError>> {
        for word in text.split(' ') {
            check(word).map_err(CallError::Service)?;
            tokens.send(Token { word: word.into() }).await?;
        }
        Ok(())
    }

    async fn attach(&self, mut chunks: Receiver<Bytes>) -> Result<u64, HandlerError> {
        let mut size = 0;
        while let Some(chunk) = chunks.recv().await? {
            size += chunk.len() as u64;
        }
        Ok(size)
    }

    async fn encode(
        &self,
        mut words: Receiver<Token>,
        mut bytes: Sender<Vec<u8>>,
    ) -> Result<(), HandlerError> {
        while let Some(Token { word }) = words.recv().await? {
            bytes.send(word.into_bytes()).await?;
        }
        Ok(())
    }

    async fn summarize(
        &self,
        ctx: TypedContext<Token>,
        /// The default is "none".
        topic: Option<String>,
    ) -> Result<Option<String>, HandlerError> {
        let word = topic.as_deref().unwrap_or("none").into();
        ctx.part(&Token { word }).await?;
        Ok(topic)
    }

    #[nacp(name = "clear \"all\"")]
    async fn clear_all(&self, _ctx: JobContext) -> Result<(), HandlerError> {
        Ok(())
    }

    #[deprecated]
    async fn opaque(&self, _items: Sender<Opaque>) -> Result<(), HandlerError> {
        Ok(())
    }

    #[cfg(any())]
    async fn absent(&self) -> Result<Missing, HandlerError>;
}

fn check(text: &str) -> Result<(), ChatError> {
    match text.len() {
        0 => Err(ChatError::Empty),
        1..=5 => Ok(()),
        _ => Err(ChatError::TooLong { limit: 5 }),
    }
}

#[derive(Default)]
pub(super) struct Server(watch::Sender<Room>);

impl Chat for Server {
    async fn post(&self, text: String) -> Result<u32, ChatError> {
        check(&text)?;
        self.0.send_modify(|room| room.recent.push(text));
        Ok(self.0.borrow().recent.len() as u32)
    }

    async fn room(&self) -> Result<watch::Receiver<Room>, HandlerError> {
        Ok(self.0.subscribe())
    }
}
