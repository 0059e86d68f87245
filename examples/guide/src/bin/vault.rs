use std::env;

use anyhow::Context as _;
use nacp::auth::{Allowed, Certificates, Grants};
use nacp::connection::Tls;
use nacp::{AppId, HandlerError, JobContext, NApp};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = env::args().nth(1).context("missing ADDRESS")?;

    // Every app may read and audit. Only alice may open.
    let basic = Allowed::default().call("read").run("audit");
    let grants = Grants::new(basic.clone());
    grants.set(AppId::new("alice")?, basic.call("open"));
    // The inspector may see all audits, but cannot start or abort one.
    grants.set(AppId::new("inspector")?, Allowed::default().watch("audit"));

    let vault = NApp::builder("vault")
        .tls(Tls::from_folder(".", "vault"))
        .policy(Certificates)
        .rights(grants)
        .listen(address)
        .ability("read", async |(): ()| Ok::<_, HandlerError>("42 coins"))
        .ability("open", async |(): ()| {
            Ok::<_, HandlerError>("the door is open")
        })
        .job("audit", async |ctx: JobContext, (): ()| {
            Ok::<_, HandlerError>(format!("report for {}", ctx.caller()))
        })
        .start()
        .await?;
    println!("vault listens on {}", vault.listen_addresses()[0]);

    tokio::signal::ctrl_c().await?;
    vault.terminate().await;
    Ok(())
}
