use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use nacp::proto::AppId;
use nacp::{NApp, RequestError};
use serde::de::IgnoredAny;

use super::record::{Message, Record};
use crate::client::numbered::{ABILITY, EVENT};

/// What the keys do.
pub(super) const KEYS: &str = "keys: r sends a request to each app, n emits a notify";

/// Sends a numbered message for each key, so that the user can fill a link's queues by hand.
pub(super) struct Sender<'a> {
    node: &'a NApp,
    sent: u64,
    calls: FuturesUnordered<LocalBoxFuture<'a, Record>>,
}

impl<'a> Sender<'a> {
    pub(super) fn new(node: &'a NApp) -> Self {
        Self {
            node,
            sent: 0,
            calls: FuturesUnordered::new(),
        }
    }

    /// Returns what the key has sent. A request leaves at the next call of [`outcome`](Self::outcome).
    pub(super) fn press(&mut self, key: char) -> Option<Record> {
        let number = self.sent + 1;
        let type_name = match key {
            'n' => {
                // A number can always be encoded.
                let _ = self.node.emit(EVENT, &number);
                "notify"
            }
            'r' => {
                for link in self.node.links() {
                    self.calls
                        .push(call(self.node, link.app, number).boxed_local());
                }
                "request"
            }
            _ => return None,
        };
        self.sent = number;
        let message = message(type_name, number);
        Some(Record::Sent { message })
    }

    /// Waits for a request to end, or returns `None` if none is pending. Cancel safe.
    pub(super) async fn outcome(&mut self) -> Option<Record> {
        self.calls.next().await
    }
}

async fn call(node: &NApp, app: AppId, number: u64) -> Record {
    let result = node.request::<IgnoredAny>(&app, ABILITY, &number).await;
    Record::Outcome {
        app: app.as_str().to_owned(),
        message: message("request", number),
        error: result.as_ref().err().map(reason),
    }
}

fn message(type_name: &str, number: u64) -> Message {
    Message {
        type_name: type_name.to_owned(),
        number: Some(number),
    }
}

/// Prefers the reason code, which `explain` knows.
fn reason(error: &RequestError) -> String {
    let refusal = || error.rejection()?.why.as_deref().map(str::to_owned);
    let undelivered = error.undelivered().map(|it| it.as_str().to_owned());
    undelivered
        .or_else(refusal)
        .unwrap_or_else(|| error.to_string())
}
