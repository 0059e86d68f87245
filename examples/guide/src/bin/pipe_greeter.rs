use nacp::connection::Channel;
use nacp::monitor::Report;
use nacp::transport::Options;
use nacp::{HandlerError, NApp};
use tokio::io::{join, stdin, stdout};
use tokio::sync::oneshot;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let greeter = NApp::builder("greeter")
        .ability("greet", async |name: String| {
            Ok::<_, HandlerError>(format!("Hello, {name}!"))
        })
        .start()
        .await?;

    // Exit when the only connection closes.
    let (hang_up, hung_up) = oneshot::channel();
    greeter.listen_once(Report::PEER_DISCONNECT, |_| _ = hang_up.send(()))?;

    // The peer is the parent process.
    let channel = Channel::from_io(join(stdin(), stdout()), &Options::default());
    greeter.accept(channel.local());
    hung_up.await?;
    Ok(())
}
