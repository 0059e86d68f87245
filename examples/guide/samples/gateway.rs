//! Two apps call each other through a gateway that admits only known names.

use std::io::Write as _;

use nacp::auth::Allowlist;
use nacp::{AppId, HandlerError, NApp};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let members = Allowlist::new([AppId::new("alice")?, AppId::new("bob")?]);
    let gateway = NApp::builder("gateway")
        .gateway()
        .policy(members)
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let address = gateway.listen_addrs()[0];

    let bob = NApp::builder("bob")
        .ability("greet", async |name: String| {
            Ok::<_, HandlerError>(format!("hello {name}"))
        })
        .start()
        .await?;
    bob.connect(address).await?;

    let alice = NApp::builder("alice").start().await?;
    alice.connect(address).await?;
    let greeting: String = alice.request("bob", "greet", "Alice").await?;

    let mut out = std::io::stdout();
    writeln!(out, "bob says: {greeting}")?;

    let eve = NApp::builder("eve").start().await?;
    match eve.connect(address).await {
        Ok(_) => writeln!(out, "eve was admitted")?,
        Err(error) => writeln!(out, "eve: {error}")?,
    }
    for app in [alice, bob, gateway] {
        app.terminate().await;
    }
    Ok(())
}
