//! Stores the agents' readings in `readings.redb`, and serves them `config.json`.

mod table;

use std::fs;
use std::future::ready;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use nacp::auth::{Admission, Applicant};
use nacp::{AbilityContext, HandlerError};
use nacp_fleet::{Config, Control, LinkArgs, Reading, token};
use nacp_spool::CallId;
use tokio::sync::watch;

use crate::table::Table;

#[derive(Parser)]
enum Args {
    /// Serves the agents until SIGTERM.
    Serve {
        address: String,
        /// Also serves the agents behind this gateway, as NAME@ADDRESS. The gateway must authenticate them.
        #[arg(long)]
        gateway: Vec<String>,
        #[command(flatten)]
        link: LinkArgs,
    },
    /// Prints a token for an agent.
    Issue {
        agent: String,
        lifetime: humantime::Duration,
    },
}

struct Server {
    table: Table,
    config: watch::Sender<Config>,
}

impl Control for Server {
    async fn report(&self, ctx: AbilityContext, reading: Reading) -> Result<(), HandlerError> {
        let id = CallId::of(ctx.headers()).ok_or("the call has no id: send it with a spool")?;
        // The response deletes the agent's copy, so it must wait for the sync.
        Ok(self.table.insert(id, ctx.caller(), reading).await?)
    }

    async fn config(&self) -> Result<watch::Receiver<Config>, HandlerError> {
        Ok(self.config.subscribe())
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let secret = fs::read("secret").context("cannot read `secret`")?;
    anyhow::ensure!(secret.len() >= 32, "`secret` must have at least 32 bytes");
    match args {
        Args::Serve {
            address,
            gateway,
            link,
        } => serve(&address, &gateway, link, secret).await?,
        Args::Issue { agent, lifetime } => println!("{}", token::issue(&secret, &agent, *lifetime)),
    }
    Ok(())
}

async fn serve(
    address: &str,
    gateways: &[String],
    link: LinkArgs,
    secret: Vec<u8>,
) -> anyhow::Result<()> {
    #[cfg(unix)]
    let mut stop = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut stop = tokio::signal::windows::ctrl_c()?;

    let (table, writer) = Table::open("readings.redb")?;
    let config = watch::Sender::new(read_config().await.context("cannot read `config.json`")?);
    tokio::spawn(reload(config.clone()));
    let app = (link.builder("control"))
        .policy_with(move |applicant| ready(admit(&secret, &applicant)))
        .handlers(Server { table, config }.into_handlers())
        .listen(address)
        .start()
        .await?;
    nacp_fleet::log(&app);
    for gateway in gateways {
        app.connect(gateway).forever()?;
    }
    println!("listening {}", app.listen_addresses()[0]);

    tokio::select! {
        _ = stop.recv() => drop(app.drain(Duration::from_secs(30)).await),
        // redb must be opened again after a failed write. The agents keep their readings meanwhile.
        result = writer => result??,
    }
    Ok(())
}

fn admit(secret: &[u8], applicant: &Applicant) -> Admission {
    if applicant.gateway.is_some() {
        return Admission::admit();
    }
    let auth = applicant.auth.as_ref();
    let presented = auth.and_then(|auth| auth.decode::<String>().ok());
    match presented.and_then(|it| token::verify(secret, applicant.app.as_str(), &it)) {
        Some(lifetime) => Admission::admit().expires_in(lifetime),
        None => {
            println!("refused {}", applicant.app);
            Admission::refuse()
        }
    }
}

async fn read_config() -> anyhow::Result<Config> {
    let text = tokio::fs::read("config.json").await?;
    Ok(serde_json::from_slice(&text)?)
}

/// Publishes each change of the file, which is also where a restarted server finds the value.
async fn reload(config: watch::Sender<Config>) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        match read_config().await {
            Ok(new) if new != *config.borrow() => _ = config.send_replace(new),
            Ok(_) => {}
            Err(error) => tracing::warn!("cannot reload `config.json`: {error}"),
        }
    }
}
