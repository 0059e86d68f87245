use std::env;
use std::sync::Arc;
use std::time::Duration;

use nacp::{AbilityContext, HandlerError, NApp};
use nacp_spool::{CallId, Spool};
use redb::{Database, ReadableTable as _, TableDefinition};

#[nacp::service]
trait Billing {
    async fn report(&self, ctx: AbilityContext, litres: i64) -> Result<(), HandlerError>;
}

async fn send(address: &str, readings: &[String]) -> anyhow::Result<()> {
    let app = NApp::builder("meter-7").start().await?;
    app.connect(format!("billing@{address}")).forever()?;
    let billing = BillingClient::new(&app, "billing");
    let spool = Spool::open(&app, "readings.spool").await?;
    for litres in readings {
        let id = spool.send(billing.report(litres.parse()?)).await?;
        println!("{litres} is on disk as {id}");
    }
    spool.wait_empty().await?;
    println!("nothing waits");
    spool.close().await?;
    app.terminate().await;
    Ok(())
}

struct Ledger(Arc<Database>);

impl Billing for Ledger {
    async fn report(&self, ctx: AbilityContext, litres: i64) -> Result<(), HandlerError> {
        let id = CallId::of(ctx.headers()).ok_or("the call has no id")?;
        if litres < 0 {
            return Err(HandlerError::permanent("a reading cannot be negative"));
        }
        // The response deletes the meter's copy, so it must wait for the commit.
        let database = Arc::clone(&self.0);
        Ok(tokio::task::spawn_blocking(move || insert(&database, id, litres)).await??)
    }
}

fn insert(database: &Database, id: CallId, litres: i64) -> anyhow::Result<()> {
    let (id, transaction) = (id.to_string(), database.begin_write()?);
    let mut table = transaction.open_table(TableDefinition::<&str, i64>::new("readings"))?;
    if table.get(&*id)?.is_none() {
        table.insert(&*id, litres)?;
        println!("storing {litres}");
    }
    drop(table);
    Ok(transaction.commit()?)
}

async fn serve(address: &str) -> anyhow::Result<()> {
    let ledger = Ledger(Arc::new(Database::create("readings.redb")?));
    let billing = NApp::builder("billing").handlers(ledger.into_handlers());
    let billing = billing.listen(address).start().await?;
    println!("billing listens on {}", billing.listen_addresses()[0]);
    tokio::signal::ctrl_c().await?;
    billing.drain(Duration::from_secs(30)).await;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match &Vec::from_iter(env::args())[1..] {
        [mode, address] if mode == "serve" => serve(address).await,
        [mode, address, readings @ ..] if mode == "send" => send(address, readings).await,
        _ => anyhow::bail!("usage: meter serve ADDRESS | meter send ADDRESS [LITRES]..."),
    }
}
