use nacp_proto::{AppId, Body, Message, MessageId};
use nacp_transport_tcp::{Address, Close, Lane, Listener, Options, connect};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let options = Options::default();
    let listener = Listener::bind(&Address::to_listen_on("[::1]:0")?, options.clone()).await?;
    let address: Address = listener.local_addr().to_string().parse()?;

    let (dialled, accepted) = tokio::join!(connect(&address, &options), listener.accept());
    let (sender, _receiver, writer) = dialled?.split();
    let (_sender, mut receiver, other_writer) = accepted.split();
    tokio::spawn(writer.run(|accepted| println!("the system has taken {accepted:?}")));
    tokio::spawn(other_writer.run(|_| ()));

    let message = Message {
        id: MessageId::new("first")?,
        from: AppId::new("a")?,
        to: AppId::new("b")?,
        time: None,
        body: Body::Unregister,
    };
    sender.queue(Lane::Bulk, message.encode())?;
    sender.flush();

    while let Some(batch) = receiver.recv().await? {
        for inbound in batch.messages.drain(..) {
            println!("{:?}", inbound.decoded);
            sender.close(Close::Flush);
        }
    }
    Ok(())
}
