//! Finds the route to `APP@ADDRESS`: the app may listen there itself, or be behind the gateway that does.
//!
//! A native gateway refuses a register for another app and reveals its own name. A NASDK gateway drops it silently,
//! so its name must come from the target (`APP@GATEWAY@ADDRESS`) or be the default.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use nacp::connection::{ConnectStage, DialError, Stages, TlsError};
use nacp::transport::deadline::timeout_at;
use nacp::{AppId, ConnectError};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Session;
use crate::client::dial::{Seen, diagnosis};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, INTRODUCE};
use crate::ui::running_time;

const DEFAULT_GATEWAY: &str = "gateway";

/// How long a register may go unacknowledged before a gateway is tried in parallel, unless connecting has shown a
/// slower network.
const SILENCE: Duration = Duration::from_millis(500);

enum Route {
    Direct(AppId),
    Gateway(AppId),
}

impl Session {
    /// Brings the target online, directly or through a gateway, and returns its name.
    ///
    /// # Errors
    ///
    /// The stage that failed, and why.
    pub(crate) async fn register(&self, deadline: Instant) -> Result<AppId, Failure> {
        let registered = self.try_register(deadline).await;
        if let Ok(app) = &registered {
            let gateway = self.node.link(app).and_then(|link| link.gateway);
            let dialled = gateway.unwrap_or_else(|| app.clone());
            self.seen
                .send_modify(|seen| seen.admitted_by = Some(dialled));
        }
        registered
            .map_err(|failure| diagnosis::explain_own_id(failure, self.node.app_id(), &self.seen()))
    }

    async fn try_register(&self, deadline: Instant) -> Result<AppId, Failure> {
        let route = tokio::select! {
            biased;
            route = timeout_at(deadline, self.route()) => route,
            // The node would retry, in case the name belongs to its own dead connection. A new process has none.
            () = self.wait_for(Seen::is_in_use) => return Err(diagnosis::refused("appId-in-use")),
        };
        let registered = match route {
            Ok(Ok(Route::Direct(app))) => Ok(app),
            Ok(Ok(Route::Gateway(gateway))) => self.behind(&gateway, deadline).await,
            Err(_) | Ok(Err(ConnectError::Register(DialError::ResponseTimeout))) => {
                Err(diagnosis::late(&self.seen(), &self.target, self.timeout))
            }
            Ok(Err(error)) => {
                let failure = diagnosis::diagnose(&error, &self.target, &self.seen());
                let is_withheld = self.has_credential && self.target.app.is_none();
                Err(match is_withheld && failure.reason == "unauthorized" {
                    true => failure.hint(format!(
                        "a credential is sent only to a target that names its app: use APP@{}",
                        self.target.address
                    )),
                    false => failure,
                })
            }
        };
        registered.map_err(|failure| match self.seen().proxy {
            Some(_) => failure,
            None => diagnosis::mention_proxy(failure, &self.target, self.has_proxy),
        })
    }

    async fn route(&self) -> Result<Route, ConnectError> {
        self.seen
            .send_modify(|seen| seen.reached(ConnectStage::Dialling));
        let second = Arc::new(watch::Sender::new(Seen::default()));
        let mut direct = pin!(self.dial(self.target.app.as_ref(), &self.seen));
        tokio::select! {
            biased;
            result = &mut direct => {
                second.borrow().cut();
                self.seen.send_modify(|seen| seen.count_connections_of(&second.borrow()));
                match result {
                    Ok(app) => Ok(Route::Direct(app)),
                    Err(error) => self.after_mismatch(error).await,
                }
            }
            result = self.after_silence(&second) => {
                // The pending attempt must end before the same app is introduced through the gateway.
                self.abandon(direct).await;
                let mut second = second.send_replace(Seen::default());
                self.seen.send_modify(|seen| {
                    second.count_connections_of(seen);
                    *seen = second;
                });
                result
            }
        }
    }

    /// Closes each connection of an attempt until the attempt has run out of addresses.
    async fn abandon(&self, mut attempt: impl Future + Unpin) {
        let mut news = self.news();
        loop {
            self.seen().cut();
            tokio::select! {
                _ = &mut attempt => return,
                _ = news.changed() => {}
            }
        }
    }

    /// Tries a gateway if another app answered, or presented its certificate.
    async fn after_mismatch(&self, error: ConnectError) -> Result<Route, ConnectError> {
        let names = if self.target.app.is_none() {
            Vec::new()
        } else if let ConnectError::Register(DialError::ExpectMismatch { found }) = &error {
            vec![found.clone()]
        } else if let Some(TlsError::OtherName) = diagnosis::of_tls(&error) {
            self.gateway_names().collect()
        } else {
            Vec::new()
        };
        for name in names {
            if let Some(result) = self.try_gateway(name, &self.seen).await {
                return result;
            }
        }
        Err(error)
    }

    /// Tries a gateway if the register is not acknowledged. Completes only if one answers.
    async fn after_silence(&self, seen: &Arc<watch::Sender<Seen>>) -> Result<Route, ConnectError> {
        self.wait_for(|seen| seen.connected.is_some()).await;
        let connecting = {
            let seen = self.seen();
            (seen.began.zip(seen.connected.as_ref())).map(|(began, it)| it.at - began)
        };
        let silence = SILENCE.max(2 * connecting.unwrap_or_default());
        running_time::sleep(silence.min(self.timeout / 4)).await;
        let is_silent = self.seen().is_silent();
        if is_silent
            && let Some(name) = self.gateway_names().next()
            && let Some(result) = self.try_gateway(name, seen).await
        {
            return result;
        }
        pending().await
    }

    /// Returns `None` if no app of this name answers at the address.
    async fn try_gateway(
        &self,
        name: AppId,
        seen: &Arc<watch::Sender<Seen>>,
    ) -> Option<Result<Route, ConnectError>> {
        match self.dial(Some(&name), seen).await {
            Ok(_) if self.node.link(&name)?.is_gateway => Some(Ok(Route::Gateway(name))),
            Ok(found) => Some(Err(ConnectError::Register(DialError::ExpectMismatch {
                found,
            }))),
            Err(error @ ConnectError::Register(DialError::Refused { .. })) => Some(Err(error)),
            Err(_) => None,
        }
    }

    /// Returns the names that a gateway in front of the app may have, the most likely first.
    fn gateway_names(&self) -> impl Iterator<Item = AppId> {
        let app = self.target.app.as_ref();
        let named = app.and_then(split).map(|(_, gateway)| gateway);
        let names = named.into_iter().chain(AppId::new(DEFAULT_GATEWAY));
        names.filter(move |name| app.is_some_and(|app| app != name))
    }

    async fn dial(
        &self,
        app: Option<&AppId>,
        seen: &Arc<watch::Sender<Seen>>,
    ) -> Result<AppId, ConnectError> {
        let target = self.expecting(app);
        let (first, second) = (Arc::clone(seen), Arc::clone(seen));
        let stages = Stages::new(move |stage| first.send_modify(|seen| seen.reached(stage)))
            .on_response(move |response| second.send_modify(|seen| seen.responded(&response)));
        let connecting = self.node.connect(target).reconnect(self.reconnect);
        connecting.stages(stages).await
    }

    /// Brings the app online through a connected gateway.
    async fn behind(&self, gateway: &AppId, deadline: Instant) -> Result<AppId, Failure> {
        let introduce = async |app: &AppId| {
            let request = self.node.introduce(app);
            tokio::select! {
                // First, so that each attempt keeps the introductions going.
                biased;
                answer = self.answer(INTRODUCE, deadline, request) => answer.map(|_| app.clone()),
                refusal = self.refused_behind_gateway() => Err(refusal.failure(Exit::Refused, INTRODUCE)),
            }
        };
        let whole = self.target.app.as_ref().unwrap_or(gateway);
        let short = split(whole).and_then(|(app, name)| (name == *gateway).then_some(app));
        if self.node.link(gateway).is_some_and(|link| link.is_native) {
            // App names may contain `@`, so the whole name has priority.
            return match (introduce(whole).await, short) {
                (Err(failure), Some(short)) if failure.reason == "no-route" => {
                    introduce(&short).await
                }
                (result, _) => result,
            };
        }
        let app = short.as_ref().unwrap_or(whole);
        introduce(app).await.map_err(|failure| {
            if Instant::now() < deadline {
                return failure;
            }
            let message = format!(
                "{app} did not answer through {gateway} within {:?}",
                self.timeout
            );
            Failure::timed_out(INTRODUCE, message).hint(
                "check the app's name: a NASDK gateway silently drops messages for unknown apps",
            )
        })
    }
}

/// Splits `APP@GATEWAY`.
pub(super) fn split(name: &AppId) -> Option<(AppId, AppId)> {
    let (app, gateway) = name.as_str().rsplit_once('@')?;
    AppId::new(app).ok().zip(AppId::new(gateway).ok())
}
