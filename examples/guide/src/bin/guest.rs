use std::env;

use anyhow::Context as _;
use nacp::NApp;
use nacp::connection::Tls;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing TARGET")?;
    let name = env::args().nth(2).context("missing NAME")?;

    let tls = Tls::from_folder(".", &name);
    let guest = NApp::builder(name).tls(tls).start().await?;
    if let Err(error) = guest.connect(target).await {
        println!("cannot connect: {error}");
        return Ok(());
    }
    for ability in ["read", "open"] {
        match guest.request::<String>("vault", ability, &()).await {
            Ok(answer) => println!("{ability}: {answer}"),
            Err(error) => println!("{ability}: {error}"),
        }
    }
    let mut audit = guest.run("vault", "audit", &()).key("today").await?;
    println!("audit: {}", audit.response::<String>().await?);
    guest.terminate().await;
    Ok(())
}
