use nacp::{CallError, NApp};
use nacp_spool::{Destination, Spool, Warning};
use serde::Deserialize;

/// The error type of some method.
#[derive(Deserialize)]
enum Problem {
    UnknownMeter,
    DatabaseDown,
}

/// A method's argument is a map of its parameters.
#[derive(Deserialize)]
struct Report {
    litres: i64,
}

async fn fetch_token(to: Destination) -> anyhow::Result<[(&'static str, String); 1]> {
    Ok([("token", format!("a token for {to}"))])
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let app = NApp::builder("meter-7").start().await?;
    app.listen(Warning::EVENT, |event| {
        if let Ok(warning) = event.payload().decode::<Warning>() {
            eprintln!("{}: {}", warning.reason, warning.count);
        }
    })?;
    let spool = Spool::builder(&app, "readings.spool")
        .headers_from(|to| fetch_token(to.clone()))
        .dead_letter_if(|error| {
            let error = CallError::from(error.clone());
            matches!(error, CallError::Service(Problem::UnknownMeter))
        });
    let spool = spool.open().await?;

    let mut letters = spool.dead_letters();
    while let Some(letter) = letters.next().await? {
        let Report { litres } = letter.argument.decode()?;
        println!("{} of {litres}: {}", letter.name, letter.error);
        if litres < 0 {
            spool.delete([letter]).await?;
        } else {
            spool.retry([letter]).await?;
        }
    }
    println!("{} dead letters remain", spool.status().dead_letters);
    Ok(spool.close().await?)
}
