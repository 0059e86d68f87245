//! A service with one method of each kind.

use nacp::auth::UserId;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, HandlerError, JobContext};
use nacp_test_support::deadline::within;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Line {
    pub product: String,
    pub quantity: u32,
    pub price: f64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Order {
    pub id: u32,
    pub lines: Vec<Line>,
    pub note: String,
    /// Whether its handler keeps it until [`Store::release`], even if it is interrupted.
    pub is_slow: bool,
}

impl Line {
    pub fn new(quantity: u32) -> Self {
        Self {
            product: format!("product {quantity}"),
            quantity,
            price: 9.95,
        }
    }
}

impl Order {
    /// Creates an order of three lines.
    pub fn new(id: u32) -> Self {
        Self {
            id,
            lines: (1..=3).map(Line::new).collect(),
            ..Self::default()
        }
    }

    /// Makes it larger by this many bytes.
    pub fn padded(self, bytes: usize) -> Self {
        let note = "n".repeat(bytes);
        Self { note, ..self }
    }

    pub fn slow(self) -> Self {
        let is_slow = true;
        Self { is_slow, ..self }
    }
}

/// Says for whom a handler has run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Receipt {
    pub user: String,
    pub order: u32,
}

impl Receipt {
    pub fn new(user: &str, order: u32) -> Self {
        let user = user.to_owned();
        Self { user, order }
    }
}

#[nacp::service]
pub trait Shop {
    /// A call.
    async fn quote(&self, ctx: AbilityContext, order: Order) -> Result<Receipt, HandlerError>;
    /// A job.
    async fn place(&self, ctx: JobContext, order: Order) -> Result<Receipt, HandlerError>;
    /// A job of which one runs at a time.
    #[nacp(at_most = 1)]
    async fn ship(&self, ctx: JobContext, order: Order) -> Result<Receipt, HandlerError>;
    /// Downloads the order's lines.
    async fn export(
        &self,
        ctx: JobContext,
        order: Order,
        lines: Sender<Line>,
    ) -> Result<(), HandlerError>;
    /// Uploads lines, and returns the order with them.
    async fn import(
        &self,
        ctx: JobContext,
        order: Order,
        lines: Receiver<Line>,
    ) -> Result<Order, HandlerError>;
    /// Sends each line back.
    async fn confirm(
        &self,
        ctx: JobContext,
        order: Order,
        lines: Receiver<Line>,
        confirmed: Sender<Line>,
    ) -> Result<(), HandlerError>;
    /// Watches [`Store::stock`].
    async fn stock(
        &self,
        ctx: JobContext,
        order: Order,
    ) -> Result<watch::Receiver<Line>, HandlerError>;
}

/// Implements [`Shop`]. Clones share their state.
#[derive(Clone, Default)]
pub struct Store {
    pub stock: watch::Sender<Line>,
    started: watch::Sender<Vec<Receipt>>,
    is_released: watch::Sender<bool>,
}

impl Store {
    /// Returns a receipt for each handler that has started, except those of the bystanders.
    pub fn started(&self) -> Vec<Receipt> {
        self.started.borrow().clone()
    }

    /// Waits until so many handlers have [started](Self::started).
    pub async fn wait_started(&self, count: usize) {
        let mut started = self.started.subscribe();
        let enough = started.wait_for(|started| started.len() >= count);
        within("handlers to start", enough).await.unwrap();
    }

    /// Lets the handlers of slow orders continue, now and from now on.
    pub fn release(&self) {
        self.is_released.send_replace(true);
    }

    pub(crate) fn forget_started(&self) {
        self.started.send_replace(Vec::new());
    }

    async fn begin(&self, user: Option<UserId>, order: &Order) -> Result<Receipt, HandlerError> {
        let principal = user.as_ref().and_then(UserId::principal);
        let receipt = Receipt::new(principal.unwrap_or_default(), order.id);
        self.started.send_modify(|all| all.push(receipt.clone()));
        if order.is_slow {
            self.is_released.subscribe().wait_for(|it| *it).await?;
        }
        Ok(receipt)
    }
}

impl Shop for Store {
    async fn quote(&self, ctx: AbilityContext, order: Order) -> Result<Receipt, HandlerError> {
        self.begin(ctx.user(), &order).await
    }

    async fn place(&self, ctx: JobContext, order: Order) -> Result<Receipt, HandlerError> {
        self.begin(ctx.user(), &order).await
    }

    async fn ship(&self, ctx: JobContext, order: Order) -> Result<Receipt, HandlerError> {
        self.begin(ctx.user(), &order).await
    }

    async fn export(
        &self,
        ctx: JobContext,
        order: Order,
        mut lines: Sender<Line>,
    ) -> Result<(), HandlerError> {
        self.begin(ctx.user(), &order).await?;
        for line in order.lines {
            lines.send(line).await?;
        }
        Ok(())
    }

    async fn import(
        &self,
        ctx: JobContext,
        mut order: Order,
        mut lines: Receiver<Line>,
    ) -> Result<Order, HandlerError> {
        self.begin(ctx.user(), &order).await?;
        while let Some(line) = lines.recv().await? {
            order.lines.push(line);
        }
        Ok(order)
    }

    async fn confirm(
        &self,
        ctx: JobContext,
        order: Order,
        mut lines: Receiver<Line>,
        mut confirmed: Sender<Line>,
    ) -> Result<(), HandlerError> {
        self.begin(ctx.user(), &order).await?;
        while let Some(line) = lines.recv().await? {
            confirmed.send(line).await?;
        }
        Ok(())
    }

    async fn stock(
        &self,
        ctx: JobContext,
        order: Order,
    ) -> Result<watch::Receiver<Line>, HandlerError> {
        self.begin(ctx.user(), &order).await?;
        Ok(self.stock.subscribe())
    }
}
