//! The unread events of this app's subscriptions.

use std::sync::Arc;

use hashbrown::HashMap;
use nacp_link::{StreamEnd, StreamId};
use nacp_proto::{AppId, Payload, Text};

use crate::events::observers::notices::{Notice, Notices, Overflow};
use crate::sync::queue::{ItemQueue, Pushed};

pub(crate) type Subscriptions = HashMap<StreamId, Arc<Subscribed>>;

/// The publisher, the name and the value of an event.
pub(crate) type Published = (AppId, Text, Payload);

#[derive(Debug)]
pub(crate) struct Subscribed {
    pub(crate) app: AppId,
    pub(crate) pattern: Text,
    /// Each with the number of its arrival at this app.
    pub(crate) events: ItemQueue<(u64, Published), StreamEnd>,
}

impl Subscribed {
    pub(crate) fn push(
        &self,
        event: (u64, Published),
        missed: Option<u64>,
        notices: &mut Notices,
    ) -> Pushed {
        let pushed = self.events.push(event, missed);
        if let Some(dropped) = pushed.overflowed {
            notices.push(Notice::Overflow(Overflow {
                app: self.app.clone(),
                sub_id: Text::default(),
                name: self.pattern.clone(),
                dropped,
            }));
        }
        pushed
    }
}
