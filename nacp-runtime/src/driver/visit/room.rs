//! Buffers and converts the bodies of a visit within its link's limits (specification, 21.1.4 and 21.1.5).

use std::num::NonZero;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use nacp_jobs::http::{Problem, json};
use nacp_proto::{AppId, Charge, Payload};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::CHUNK;
use crate::driver::Driver;

/// More conversions at once would finish no sooner, and would take the cores from the runtime's threads.
static CONVERSIONS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, NonZero::get)));

/// The memory of one body, in either direction.
pub(super) struct Room {
    pub(super) driver: Arc<Driver>,
    pub(super) app: AppId,
    pub(super) charge: Charge,
    /// The most bytes of each form.
    pub(super) limit: u64,
}

impl Room {
    /// Fails if a request's body may not have so many bytes.
    pub(super) fn check_body(&self, bytes: u64) -> Result<(), Problem> {
        self.check_size(bytes)?;
        self.check_memory(bytes)
    }

    /// Converts a body that is charged. The returned charge is that of the argument.
    pub(super) async fn read(mut self, body: Vec<u8>) -> Result<(Payload, Charge), Problem> {
        convert(body.len(), move || {
            let argument = json::read(&body, &mut |bytes| {
                let both = body.len() as u64 + bytes;
                self.check_size(bytes)?;
                self.check_memory(both)?;
                self.charge.resize(both);
                Ok(())
            })?;
            self.charge.resize(argument.len() as u64);
            Ok((argument, self.charge))
        })
        .await
    }

    /// Converts what a response carries. `may_refuse`: the client can ask for it again, if memory is short now.
    pub(super) async fn write(
        mut self,
        payload: Payload,
        may_refuse: bool,
    ) -> Result<Vec<u8>, Problem> {
        convert(payload.len(), move || {
            json::write(&payload, &mut |bytes| {
                if bytes > self.limit {
                    let why = format!("its JSON has more than {} bytes", self.limit);
                    return Err(Problem::answer_lost(why));
                }
                if may_refuse {
                    self.check_memory(bytes)?;
                }
                self.charge.resize(bytes);
                Ok(())
            })
        })
        .await
    }

    fn check_size(&self, bytes: u64) -> Result<(), Problem> {
        match bytes > self.limit {
            true => Err(Problem::too_large(bytes, self.limit)),
            false => Ok(()),
        }
    }

    /// Fails if the user is at its limit, and cannot hold `total` bytes in place of those that are charged.
    fn check_memory(&self, total: u64) -> Result<(), Problem> {
        // Small requests must work at the limit too.
        if total <= CHUNK as u64 {
            return Ok(());
        }
        let uncharged = total.saturating_sub(self.charge.bytes());
        let shortage = self
            .driver
            .lock()
            .node()
            .memory_shortage(&self.app, uncharged);
        shortage.map_or(Ok(()), |why| Err(Problem::unavailable(why)))
    }
}

/// Runs the conversion of so many bytes. A large one can take seconds, for which it must not hold a thread of the runtime.
async fn convert<T: Send + 'static>(
    bytes: usize,
    conversion: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    if bytes <= CHUNK {
        return conversion();
    }
    let permit = CONVERSIONS.acquire().await;
    let converted = spawn_blocking(move || {
        let _permit = permit;
        conversion()
    });
    let cancelled = |why| Problem::new(500, "peer-gone", format!("the server has stopped: {why}"));
    converted.await.map_err(cancelled)?
}
