use std::env;

use anyhow::Context as _;
use nacp::NApp;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let target = env::args().nth(1).context("missing target")?;
    let app = NApp::builder("duplex").start().await?;
    app.connect(target).await?;

    let request = app.run("depot", "double", &());
    let (mut input, mut output, _) = request.open::<u32, u64>().await?;
    let send = async {
        for number in 1..=100_000 {
            input.send(number).await?;
        }
        input.close().await
    };
    let receive = async {
        let mut sum = 0;
        while let Some(number) = output.recv().await? {
            sum += number;
        }
        Ok(sum)
    };
    let ((), sum) = tokio::try_join!(send, receive)?;
    println!("the sum is {sum}");
    app.terminate().await;
    Ok(())
}
