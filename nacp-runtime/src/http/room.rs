//! Buffers and converts the bodies of a visit within its link's limits (specification, 21.1.4 and 21.1.5).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use nacp_jobs::http::{Check, Problem, json};
use nacp_link::Consumer;
use nacp_proto::{AppId, Charge, Payload};
use tokio_util::sync::CancellationToken;

use super::CHUNK;
use super::turns::TURNS;
use crate::driver::Driver;

/// The memory of one body, in either direction.
pub(super) struct Room {
    driver: Arc<Driver>,
    app: AppId,
    charge: Charge,
    /// The most bytes of each form.
    limit: u64,
    /// Cancelled when the future of a running conversion is dropped.
    abandoned: CancellationToken,
}

impl Room {
    pub(super) fn new(driver: &Arc<Driver>, app: &AppId, charge: Charge, limit: u64) -> Self {
        Self {
            driver: Arc::clone(driver),
            app: app.clone(),
            charge,
            limit,
            abandoned: CancellationToken::new(),
        }
    }

    /// Fails if a request's body may not have so many bytes.
    pub(super) fn check_body(&self, bytes: u64) -> Result<(), Problem> {
        check_size(bytes, self.limit)?;
        self.check_memory(bytes)
    }

    /// Charges a request's body, if it may have so many bytes.
    pub(super) fn grow_body(&mut self, bytes: u64) -> Result<(), Problem> {
        self.check_body(bytes)?;
        self.resize(bytes)
    }

    /// Converts a body that is charged, and checks the argument. The returned charge is that of the argument.
    pub(super) async fn read(
        self,
        body: Vec<u8>,
        check: Option<Check>,
    ) -> Result<(Payload, Charge), Problem> {
        self.convert(body.len(), move |mut room| {
            let argument = json::read(&body, &mut |bytes| {
                let both = body.len() as u64 + bytes;
                check_size(bytes, room.limit)?;
                room.check_memory(both)?;
                room.resize(both)
            })?;
            // A panic is left to the handler, which reports it.
            let checked =
                check.and_then(|check| catch_unwind(AssertUnwindSafe(|| check(&argument))).ok());
            if let Some(Err(why)) = checked {
                return Err(Problem::bad_argument(&why));
            }
            room.charge.resize(argument.len() as u64);
            Ok((argument, room.charge))
        })
        .await
    }

    /// Charges a payload that a response needs, if the user has room for it. The returned charge is that of the payload.
    pub(super) fn pin(mut self, payload: &Payload) -> Result<Charge, Problem> {
        let bytes = payload.len() as u64;
        self.check_answer(bytes)?;
        self.check_memory(bytes)?;
        self.resize(bytes)?;
        Ok(self.charge)
    }

    /// Converts what a response carries. `may_refuse`: the client can ask for it again, if memory is short now.
    pub(super) async fn write(
        self,
        payload: Payload,
        may_refuse: bool,
    ) -> Result<Vec<u8>, Problem> {
        self.convert(payload.len(), move |mut room| {
            json::write(&payload, &mut |bytes| {
                room.check_answer(bytes)?;
                match room.check_memory(bytes) {
                    Err(shortage) if may_refuse => return Err(shortage),
                    // The node evicts only when it is driven, and a quiet server has no other input.
                    Err(_) => room.driver.drive(|_, _| {}),
                    Ok(()) => {}
                }
                room.resize(bytes)
            })
        })
        .await
    }

    /// Runs the conversion of so many bytes. A large one can take seconds, for which it must not hold a thread of the runtime.
    async fn convert<T: Send + 'static>(
        self,
        bytes: usize,
        conversion: impl FnOnce(Self) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        if bytes <= CHUNK {
            return conversion(self);
        }
        let consumer = self.driver.lock().node().memory().consumer_of(&self.app);
        // A link that has ended by a shutdown still delivers its response.
        let consumer = consumer.unwrap_or_else(|| Consumer::Named(self.app.clone()));
        let converted = TURNS.run(&consumer, self.abandoned.clone(), move || conversion(self));
        let cancelled =
            |why| Problem::new(500, "peer-gone", format!("the server has stopped: {why}"));
        converted.await.map_err(cancelled)?
    }

    fn resize(&mut self, bytes: u64) -> Result<(), Problem> {
        if self.abandoned.is_cancelled() {
            return Err(Problem::unavailable("the client has left"));
        }
        self.charge.resize(bytes);
        Ok(())
    }

    fn check_answer(&self, bytes: u64) -> Result<(), Problem> {
        match bytes > self.limit {
            true => Err(Problem::answer_lost(format!(
                "it has more than {} bytes",
                self.limit
            ))),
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
            .memory()
            .shortage(&self.app, uncharged);
        shortage.map_or(Ok(()), |why| Err(Problem::unavailable(why)))
    }
}

/// Fails if a request has more than `limit` bytes, in any of its forms.
pub(super) fn check_size(bytes: u64, limit: u64) -> Result<(), Problem> {
    match bytes > limit {
        true => Err(Problem::too_large(bytes, limit)),
        false => Ok(()),
    }
}
