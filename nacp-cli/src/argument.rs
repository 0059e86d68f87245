use std::io::{self, Read};
use std::time::Duration;

use nacp::Payload;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::value;

/// More than this is no argument that anybody meant.
const MAX: u64 = 256 << 20;

/// JSON, `@FILE`, or `-` for standard input, which must end within the limit.
pub(crate) async fn argument(
    data: Option<&str>,
    limit: Duration,
    interrupt: &Interrupt,
) -> Result<Payload, Failure> {
    let text = match data {
        None => return Ok(Payload::empty()),
        Some("-" | "@-") => {
            let reading = timeout(limit, read(None));
            let reading = async { reading.await.map_err(|_| endless(limit))? };
            interrupt.guard("input", reading).await?
        }
        Some(data) => match data.strip_prefix('@') {
            Some(path) => interrupt.guard("input", read(Some(path))).await?,
            None => data.to_owned(),
        },
    };
    value::payload(&text).map_err(|error| Failure::usage(format!("the argument is {error}")))
}

/// Whether a text can be meant as an argument.
pub(crate) fn is_argument(text: &str) -> bool {
    text == "-" || text.starts_with('@') || value::payload(text).is_ok()
}

/// Standard input has not ended in time.
pub(crate) fn endless(limit: Duration) -> Failure {
    let failure = Failure::timed_out("input", format!("standard input goes on after {limit:?}"));
    failure.hint("a longer --timeout gives it more time")
}

/// Reads a file, or standard input. Either can be a pipe that blocks.
async fn read(path: Option<&str>) -> Result<String, Failure> {
    let file = path.map(str::to_owned);
    let reading = spawn_blocking(move || match file {
        Some(file) => std::fs::read_to_string(file),
        None => io::read_to_string(io::stdin().lock().take(MAX)),
    });
    let read = reading.await.unwrap_or_else(|error| Err(error.into()));
    let name = path.unwrap_or("standard input");
    read.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))
}
