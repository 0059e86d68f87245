//! The interoperability peer for `forever`, watches and spools.
//!
//! It prints its server's address. Then it reads one command per line, and replies with one line.

use std::collections::BTreeMap;
use std::env;
use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::{Result, bail};
use nacp::{AbilityContext, HandlerError, NApp};
use nacp_spool::{CallId, Spool};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::watch;

#[nacp::service(cancel)]
trait Meters {
    async fn tariff(&self) -> Result<watch::Receiver<u32>, HandlerError>;
    async fn report(&self, ctx: AbilityContext, litres: i64) -> Result<(), HandlerError>;
    async fn readings(&self) -> Result<Vec<i64>, HandlerError>;
}

struct Server {
    tariff: watch::Sender<u32>,
    /// By the id of their call, so a repeat under another id would show.
    readings: tokio::sync::Mutex<BTreeMap<String, i64>>,
}

impl Meters for Server {
    async fn tariff(&self) -> Result<watch::Receiver<u32>, HandlerError> {
        Ok(self.tariff.subscribe())
    }

    async fn report(&self, ctx: AbilityContext, litres: i64) -> Result<(), HandlerError> {
        let id = CallId::of(ctx.headers()).ok_or("the call has no id")?;
        if litres < 0 {
            return Err(HandlerError::permanent("negative"));
        }
        self.readings.lock().await.insert(id.to_string(), litres);
        Ok(())
    }

    async fn readings(&self) -> Result<Vec<i64>, HandlerError> {
        let mut readings = Vec::from_iter(self.readings.lock().await.values().copied());
        readings.sort_unstable();
        Ok(readings)
    }
}

async fn serve(address: &str, tariff: u32) -> Result<()> {
    let tariff = watch::Sender::new(tariff);
    let server = Server {
        tariff: tariff.clone(),
        readings: Default::default(),
    };
    let builder = NApp::builder("server").handlers(server.into_handlers());
    let app = builder.listen(address).start().await?;
    reply_to_commands(address, async |command, argument| {
        match command {
            "tariff" => _ = tariff.send_replace(argument.parse()?),
            "drain" => _ = app.drain(Duration::from_secs(600)).await,
            _ => bail!("unknown command: {command}"),
        }
        Ok("ok".to_owned())
    })
    .await
}

async fn measure(address: &str, folder: &str) -> Result<()> {
    let app = NApp::builder("meter").start().await?;
    app.connect(format!("server@{address}")).forever()?;
    let client = MetersClient::new(&app, "server");
    let (spool, mut tariff) = (Spool::open(&app, folder).await?, client.tariff());
    reply_to_commands(address, async |command, argument| {
        Ok(match command {
            "tariff" => tariff.recv().await?.to_string(),
            "report" => {
                spool.send(client.report(argument.parse()?)).await?;
                "ok".to_owned()
            }
            "readings" => {
                spool.wait_empty().await?;
                let (readings, status) = (client.readings().await?, spool.status());
                format!("{readings:?}, {} dead", status.dead_letters)
            }
            _ => bail!("unknown command: {command}"),
        })
    })
    .await
}

async fn reply_to_commands(
    address: &str,
    mut execute: impl AsyncFnMut(&str, &str) -> Result<String>,
) -> Result<()> {
    writeln!(io::stdout(), "{address}")?;
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let (command, argument) = line.split_once(' ').unwrap_or((&line, ""));
        let reply = execute(command, argument).await?;
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    match &Vec::from_iter(env::args())[1..] {
        [role, address, tariff] if role == "server" => serve(address, tariff.parse()?).await,
        [role, address, folder] if role == "meter" => measure(address, folder).await,
        _ => bail!("usage: spool_peer server ADDRESS TARIFF | spool_peer meter ADDRESS FOLDER"),
    }
}
