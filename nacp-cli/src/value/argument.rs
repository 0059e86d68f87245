use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use nacp::Payload;
use nacp::transport::deadline::timeout;
use tokio::task::spawn_blocking;

use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::blocking::blocking;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Notes;
use crate::value;
use crate::value::input::{MAX_BYTES, read_text, stdin_file_len};

/// JSON, `@FILE`, or `-` for standard input, which must end within the limit. Without `data` it is the empty map.
pub(crate) async fn argument(
    data: Option<&str>,
    limit: Duration,
    notes: Notes,
    interrupt: &Interrupt,
) -> Result<Payload, Failure> {
    let text = match data {
        None => {
            // Not read: in a loop such as `while read …; done < list`, it belongs to the script.
            if stdin_file_len() > 0 {
                notes.warning("standard input is a file, and is ignored: pass - to read it");
            }
            return Ok(Payload::empty());
        }
        Some("-" | "@-") => {
            let reading = timeout(limit, read(None));
            let reading = async { reading.await.map_err(|_| endless(limit))? };
            interrupt.guard("input", reading).await?
        }
        Some(data) => match data.strip_prefix('@') {
            Some(path) => interrupt.guard("input", read(Some(path))).await?,
            None => {
                reject_option(data)?;
                // `"$(cat FILE)"` keeps a byte order mark.
                data.trim_start_matches('\u{feff}').to_owned()
            }
        },
    };
    value::payload(&text).map_err(|error| match data.filter(|data| is_file_name(data)) {
        Some(file) => Failure::usage("the argument is a file name, not JSON")
            .hint(format!("to read the file, write @{}", escaped(file))),
        // A shell removes the quotes of "text".
        None if data == Some(&text) && !text.trim_start().starts_with(['{', '[', '"']) => {
            Failure::usage(format!("the argument is {error}"))
                .hint(r#"quote a string twice, as in '"text"'"#)
        }
        None => Failure::usage(format!("the argument is {error}")),
    })
}

fn is_file_name(word: &str) -> bool {
    let path = Path::new(word);
    let is_json = path
        .extension()
        .is_some_and(|extension| extension == "json");
    !is_argument(word) && (is_json || path.is_file())
}

/// Whether a text can be meant as an argument.
pub(crate) fn is_argument(text: &str) -> bool {
    let is_json = || {
        value::payload(text)
            .err()
            .is_none_or(|error| error.is_loss())
    };
    text == "-" || text.starts_with('@') || is_json()
}

/// Standard input has not ended in time.
pub(crate) fn endless(limit: Duration) -> Failure {
    let failure = Failure::timed_out(
        "input",
        format!("standard input is still open after {limit:?}"),
    );
    failure.hint("increase --timeout to wait longer")
}

/// Reads a file, or standard input. Either can be a pipe that blocks.
async fn read(path: Option<&str>) -> Result<String, Failure> {
    let file = path.map(str::to_owned);
    let reading = spawn_blocking(move || match file {
        Some(file) => read_text(File::open(file)?, MAX_BYTES),
        None => read_text(blocking(io::stdin()), MAX_BYTES),
    });
    let read = reading.await.unwrap_or_else(|error| Err(error.into()));
    let name = path.unwrap_or("standard input");
    let text = read.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    if text.trim().is_empty() {
        let failure = Failure::usage(format!("{name} is empty"));
        return Err(failure.hint("to send an empty map, write {} or omit the argument"));
    }
    Ok(text)
}

/// Rejects a mistyped option. clap takes it for the argument, which may start with a hyphen.
pub(crate) fn reject_option(word: &str) -> Result<(), Failure> {
    match word.as_bytes() {
        [b'-', next, ..] if !next.is_ascii_digit() => {
            let failure = Failure::usage(format!("unknown option {}", escaped(word)));
            Err(failure.hint("--help lists the options"))
        }
        _ => Ok(()),
    }
}
