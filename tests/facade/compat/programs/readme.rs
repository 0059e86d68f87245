use nacp::{HandlerError, NApp};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let math = NApp::builder("math")
        .listen("127.0.0.1:0")
        .ability("add", async |(a, b): (i64, i64)| Ok::<_, HandlerError>(a + b))
        .start()
        .await?;

    let client = NApp::builder("client").start().await?;
    client.connect(format!("math@{}", math.listen_addrs()[0])).await?;

    let sum: i64 = client.request("math", "add", &(1, 2)).await?;
    assert_eq!(sum, 3);

    client.terminate().await;
    math.terminate().await;
    Ok(())
}
