//! The service that the page calls. Its state is all in the database, so any server can continue what another has begun.

use std::time::Duration;

use nacp::auth::UserId;
use nacp::stream::{Sender, StreamError};
use nacp::{AbilityContext, JobContext};
use rusqlite::OptionalExtension as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time};

use crate::database::Database;
use crate::model::Model;

#[nacp::service(schema, cancel)]
pub trait Chat {
    /// Follows the user's latest questions.
    async fn history(&self, ctx: JobContext) -> Result<watch::Receiver<History>, ChatError>;

    /// Produces an answer, or starts it again if its lease has lapsed. It responds at once. Give it a key, so that it outlives the page.
    async fn ask(&self, ctx: JobContext, id: String, question: String) -> Result<(), ChatError>;

    /// Sends the tokens after a cursor, and ends when the answer is complete or stopped.
    #[nacp(resumable)]
    async fn answer(
        &self,
        ctx: JobContext,
        id: String,
        after: Option<Cursor>,
        tokens: Sender<Token>,
    ) -> Result<(), ChatError>;

    /// Ends an answer, whichever server produces it.
    async fn stop(&self, ctx: AbilityContext, id: String) -> Result<(), ChatError>;
}

#[derive(PartialEq, Serialize, Deserialize, JsonSchema, Clone)]
pub struct History {
    name: String,
    /// The newest comes first.
    entries: Vec<Entry>,
}

#[derive(PartialEq, Serialize, Deserialize, JsonSchema, Clone)]
pub struct Entry {
    id: String,
    question: String,
    is_stopped: bool,
    /// If the answer has lost its producer, the time at which the lease ended.
    lapsed_at: Option<f64>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Token {
    cursor: Cursor,
    text: String,
}

#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct Cursor {
    generation: u32,
    position: u32,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
pub enum ChatError {
    #[error("there is no such answer")]
    NotFound,
    #[error("the answer has started again")]
    Restarted,
    #[error("the question is empty or too long")]
    Invalid,
    #[error("too many answers are being written")]
    Busy,
    #[error("the server has failed")]
    Internal,
}

impl From<rusqlite::Error> for ChatError {
    fn from(error: rusqlite::Error) -> Self {
        tracing::error!(%error);
        Self::Internal
    }
}

impl From<StreamError> for ChatError {
    fn from(_: StreamError) -> Self {
        Self::Internal
    }
}

/// Each token renews the lease, so it must exceed the model's longest pause.
const LEASE_SECONDS: u32 = 3;
const MAX_OPEN_ANSWERS: u32 = 4;
/// SQLite cannot announce another server's writes, so readers poll.
const TOKEN_POLL: Duration = Duration::from_millis(50);
const HISTORY_POLL: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub struct Service(pub Database);

impl Chat for Service {
    async fn history(&self, ctx: JobContext) -> Result<watch::Receiver<History>, ChatError> {
        let (service, user) = (self.clone(), id_of(ctx.user())?);
        let (sender, receiver) = watch::channel(self.load_history(user).await?);
        tokio::spawn(async move {
            while time::timeout(HISTORY_POLL, sender.closed()).await.is_err() {
                if let Ok(history) = service.load_history(user).await
                    && history != *sender.borrow()
                {
                    sender.send_replace(history);
                }
            }
        });
        Ok(receiver)
    }

    async fn ask(&self, ctx: JobContext, id: String, question: String) -> Result<(), ChatError> {
        if id.len() > 64 || !(1..=1000).contains(&question.chars().count()) {
            return Err(ChatError::Invalid);
        }
        let claim = self.claim(id_of(ctx.user())?, id.clone(), question);
        let Some((generation, question)) = claim.await? else {
            return Ok(());
        };
        tracing::info!(?id, generation, "producing");
        // A page that awaits a response cannot leave a draining server. The drain still waits for this method.
        _ = ctx.respond(&()).await;
        self.produce(id, generation, question).await
    }

    async fn answer(
        &self,
        ctx: JobContext,
        id: String,
        mut after: Option<Cursor>,
        mut tokens: Sender<Token>,
    ) -> Result<(), ChatError> {
        let user = id_of(ctx.user())?;
        loop {
            let (news, is_open) = self.load_tokens(user, id.clone(), after).await?;
            for token in news {
                after = Some(token.cursor);
                tokens.send(token).await?;
            }
            if !is_open {
                return Ok(());
            }
            time::sleep(TOKEN_POLL).await;
        }
    }

    async fn stop(&self, ctx: AbilityContext, id: String) -> Result<(), ChatError> {
        let user = id_of(ctx.user())?;
        let sql = "UPDATE answers SET is_stopped = NOT is_complete WHERE id = ? AND owner = ?";
        match self.0.write(move |db| db.execute(sql, (id, user))).await? {
            0 => Err(ChatError::NotFound),
            _ => Ok(()),
        }
    }
}

impl Service {
    /// Stores a new question, and takes the answer's lease if that is free. Returns the generation, and the question as it is stored.
    async fn claim(
        &self,
        user: i64,
        id: String,
        question: String,
    ) -> Result<Option<(u32, String)>, ChatError> {
        let claiming = self.0.write(move |db| {
            let sql = "INSERT OR IGNORE INTO answers (id, owner, question) VALUES (?, ?, ?)";
            let is_new = db.execute(sql, (&id, user, question))? == 1;
            let sql = "SELECT owner FROM answers WHERE id = ?";
            if db.query_one(sql, [&id], |row| row.get::<_, i64>(0))? != user {
                return Err(ChatError::NotFound);
            }
            let sql = "SELECT count(*) FROM answers WHERE owner = ? AND is_open";
            if is_new && db.query_one(sql, [user], |row| row.get::<_, u32>(0))? > MAX_OPEN_ANSWERS {
                return Err(ChatError::Busy);
            }
            let sql =
                "UPDATE answers SET generation = generation + 1, lease = unixepoch('subsec') + ?
                       WHERE id = ? AND is_open AND lease < unixepoch('subsec')
                       RETURNING generation, question";
            Ok(db
                .query_one(sql, (LEASE_SECONDS, id), |row| row.try_into())
                .optional()?)
        });
        claiming.await
    }

    async fn produce(
        &self,
        id: String,
        generation: u32,
        question: String,
    ) -> Result<(), ChatError> {
        let mut model = Model::new(&question);
        for position in 1.. {
            let (id, text) = (id.clone(), model.next_token().await);
            if !self
                .store(
                    id,
                    Cursor {
                        generation,
                        position,
                    },
                    text,
                )
                .await?
            {
                break;
            }
        }
        Ok(())
    }

    /// Stores a token or the end, unless the answer is stopped or has a newer producer. Returns whether to continue.
    async fn store(&self, id: String, at: Cursor, text: Option<String>) -> Result<bool, ChatError> {
        let storing = self.0.write(move |db| {
            let sql = "UPDATE answers SET lease = unixepoch('subsec') + ?, is_complete = ?
                       WHERE id = ? AND generation = ? AND is_open";
            let is_ours =
                db.execute(sql, (LEASE_SECONDS, text.is_none(), &id, at.generation))? == 1;
            let Some(text) = text.filter(|_| is_ours) else {
                return Ok(false);
            };
            let sql = "INSERT INTO tokens VALUES (?, ?, ?, ?)";
            db.execute(sql, (id, at.generation, at.position, text))?;
            Ok(true)
        });
        storing.await
    }

    /// Returns the tokens after a cursor, and whether more can follow.
    async fn load_tokens(
        &self,
        user: i64,
        id: String,
        after: Option<Cursor>,
    ) -> Result<(Vec<Token>, bool), ChatError> {
        let loading = self.0.read(move |db| {
            let sql = "SELECT generation, is_open FROM answers WHERE id = ? AND owner = ?";
            let answer = db.query_one(sql, (&id, user), |row| row.try_into()).optional()?;
            let (generation, is_open): (u32, bool) = answer.ok_or(ChatError::NotFound)?;
            if after.is_some_and(|it| it.generation != generation) {
                return Err(ChatError::Restarted);
            }
            let sql = "SELECT position, text FROM tokens WHERE answer = ? AND generation = ? AND position > ? ORDER BY position";
            let mut query = db.prepare(sql)?;
            let tokens = query.query_map((id, generation, after.map_or(0, |it| it.position)), |row| {
                let (position, text) = row.try_into()?;
                let cursor = Cursor { generation, position };
                Ok(Token { cursor, text })
            })?;
            Ok((tokens.collect::<Result<_, _>>()?, is_open))
        });
        loading.await
    }

    async fn load_history(&self, user: i64) -> Result<History, ChatError> {
        let loading = self.0.read(move |db| {
            let name = db.query_one("SELECT name FROM users WHERE id = ?", [user], |row| row.get(0))?;
            let sql = "SELECT id, question, is_stopped, iif(is_open AND lease < unixepoch('subsec'), lease, NULL)
                       FROM answers WHERE owner = ? ORDER BY number DESC LIMIT 50";
            let mut query = db.prepare(sql)?;
            let entries = query.query_map([user], |row| {
                let (id, question, is_stopped, lapsed_at) = row.try_into()?;
                Ok(Entry { id, question, is_stopped, lapsed_at })
            })?;
            let entries = entries.collect::<Result<_, _>>()?;
            Ok(History { name, entries })
        });
        loading.await
    }
}

/// Returns the id that the policy has given as the principal.
fn id_of(user: Option<UserId>) -> Result<i64, ChatError> {
    let id = user.and_then(|it| it.principal()?.parse().ok());
    id.ok_or(ChatError::Internal)
}

#[test]
fn the_client_is_current() {
    let (path, current) = ("page/chat.ts", nacp::typescript::module::<ChatClient>());
    if std::env::var_os("UPDATE_CLIENT").is_some() {
        std::fs::write(path, &current).unwrap();
    }
    let committed = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        committed.lines().eq(current.lines()),
        "run `UPDATE_CLIENT=1 cargo test`"
    );
}
