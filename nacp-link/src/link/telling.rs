//! Reliable delivery of a job's partial results and status (specification, section 15).

use nacp_proto::{Body, MessageId, Payload, RequestKind, RequestOptions, Text};
use nacp_queue::Rank;

use crate::link::Link;
use crate::link::calls::{Call, Called};
use crate::out::Out;
use crate::report::Reason;
use crate::{Event, Refused, Requested, Tell, Token, Undelivered};

impl Link {
    /// Sends a partial result or status to a job's caller.
    pub(crate) fn tell(
        &mut self,
        request: &MessageId,
        (what, payload): (Tell, &Payload),
        token: Option<Token>,
        out: &mut Out,
    ) -> Result<(), Refused> {
        if !self.knows_additions() {
            return match what {
                Tell::Part => self.process(request, payload, token, out),
                Tell::State => Err(Undelivered::Refused.into()),
            };
        }
        self.served.job(request)?;
        self.accepts_sends()?;
        let options = RequestOptions {
            parent_id: Some(request.clone()),
            ..RequestOptions::default()
        };
        let body = Body::Request {
            kind: RequestKind::Ability,
            target: Some(Text::from_static(what.as_str())),
            payload: payload.clone(),
            options: Some(Box::new(options)),
        };
        let (what, limit) = (Called::Ability, None);
        let call = Call { what, token, limit };
        self.call(body, Rank::Usual, call, out).map(drop)
    }

    /// Handles a partial result or status of a job that we requested.
    pub(super) fn handle_told(&mut self, what: Tell, requested: Requested, out: &mut Out) {
        let of = requested.options.and_then(|options| options.parent_id);
        let call = of.and_then(|of| self.calls.get_mut(&of));
        let call = call.filter(|call| matches!(call.what, Called::Event(_)));
        if let Some(token) = call.and_then(|call| call.token) {
            return out.tell(Event::Told {
                running: requested.running,
                token,
                what,
                payload: requested.payload,
            });
        }
        self.served.end(&requested.id);
        let (kind, reason) = (Some(requested.kind), Reason::HasNoConsumer);
        self.refuse(requested.id, kind, reason, out);
    }
}
