//! The value that nacp's server offers to its watches.

use ::nacp::{Builder, HandlerError, JobContext, stream::watched};
use bytes::Bytes;
use tokio::sync::watch::{Receiver, Sender};

/// Adds the handlers that watch and set a value.
pub fn with_value(server: Builder) -> Builder {
    let value = Sender::new(Bytes::new());
    server
        .job("value", watched((value.clone(), subscribe)))
        .ability("set", (value, set))
}

async fn subscribe(
    value: Sender<Bytes>,
    _: JobContext,
    (): (),
) -> Result<Receiver<Bytes>, HandlerError> {
    Ok(value.subscribe())
}

async fn set(value: Sender<Bytes>, new: Bytes) -> Result<(), HandlerError> {
    value.send_replace(new);
    Ok(())
}
