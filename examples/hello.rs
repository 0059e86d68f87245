//! The smallest service and its client. `.ci/size` weighs this program.
#![expect(clippy::print_stdout, reason = "it prints as a user's program would")]

use nacp::{HandlerError, NApp};

#[nacp::service(cancel)]
trait Sums {
    async fn add(&self, a: u32, b: u32) -> Result<u32, HandlerError>;
}

struct Adder;

impl Sums for Adder {
    async fn add(&self, a: u32, b: u32) -> Result<u32, HandlerError> {
        Ok(a + b)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let server = NApp::builder("server")
        .handlers(Adder.into_handlers())
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let app = NApp::builder("client").start().await?;
    app.connect(server.listen_addrs()[0]).await?;
    println!("{}", SumsClient::new(&app, "server").add(2, 3).await?);
    Ok(())
}
