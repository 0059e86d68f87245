//! The `NApp.*` abilities that every endpoint serves (specification, sections 9, 13 and 15).

use std::collections::BTreeMap;

use nacp_link::{Answer, LinkInfo, Node, Requested, Wish};
use nacp_proto::{AppId, Payload};
use serde::Serialize;

use super::Endpoint;
use crate::failure;
use crate::owner::argument::decode;
use crate::owner::controls::Operator;
use crate::service;
use crate::wire::{self, Control, Locate, Supersede, encode};

/// The most links whose round trip one `NApp.links` request has measured.
const MEASURED: usize = 64;

impl Endpoint {
    /// Returns `false` if the ability is not a reserved one.
    pub(super) fn serve_reserved(&mut self, request: &Requested) -> bool {
        let served = match request.target.as_deref().unwrap_or_default() {
            wire::JOBS => Ok(Some(encode(&self.list(&request.from)))),
            wire::HEALTH => Ok(Some(self.serve_health(request))),
            wire::LINKS => {
                self.io.node.apps_mut().measure(self.io.now, MEASURED);
                Ok(Some(encode(&Links::of(&self.io.node))))
            }
            wire::STEER => self.serve_control(request).map(|()| None),
            wire::MEMBERS => self.serve_members(request).map(|()| None),
            wire::LOCATE => self.serve_locate(request),
            wire::SUPERSEDE => self.serve_supersede(request).map(Some),
            wire::DECLARE => self.serve_declare(request).map(Some),
            wire::LEASE => self.serve_lease(request).map(Some),
            wire::REPORT => self.serve_report(request).map(|()| None),
            name if is_for_hub(name) => {
                self.serve_hub(
                    &request.from,
                    name,
                    (
                        &request.payload,
                        request.options.as_ref().map(|options| &options.headers),
                    ),
                    Operator::Remote(request.running.clone()),
                );
                Ok(None)
            }
            _ => return false,
        };
        if let Some(result) = served.transpose() {
            self.io.respond(
                &request.running,
                result.map_or_else(|error| error, Answer::ok),
            );
        }
        true
    }

    fn serve_health(&self, request: &Requested) -> Payload {
        let mut health = self.health();
        if let Some(error) = &mut health.store_error
            && self.io.is_outsider(&request.from)
        {
            *error = failure::withheld(failure::STORE);
        }
        encode(&health)
    }

    fn serve_control(&mut self, request: &Requested) -> Result<(), Answer> {
        let control: Control = request
            .payload
            .decode()
            .map_err(|error| failure::bad_argument(&error))?;
        let operator = Operator::Remote(request.running.clone());
        self.control_as(&request.from, &control, operator);
        Ok(())
    }

    fn serve_members(&mut self, request: &Requested) -> Result<(), Answer> {
        let feed = self
            .feed
            .as_mut()
            .ok_or_else(|| failure::not_found("this app is not a gateway"))?;
        feed.handle_request(
            &mut self.io,
            request.running.clone(),
            request.from.clone(),
            decode(&request.payload)?,
        );
        Ok(())
    }

    fn serve_locate(&mut self, request: &Requested) -> Result<Option<Payload>, Answer> {
        let locate: Locate = decode(&request.payload)?;
        self.check_may_run(request, &locate.name)?;
        if let Some(hub) = self.hub.as_mut().filter(|hub| hub.owns(&locate.name)) {
            hub.locate(&mut self.io, request, locate);
            return Ok(None);
        }
        if let Some(ms) = locate.slot_free_ms.filter(|_| locate.keys.is_empty()) {
            self.worker
                .await_slot(&mut self.io, request, locate.name, ms);
            return Ok(None);
        }
        let located = self.worker.locate(&self.io, &request.from, locate);
        Ok(Some(encode(&located)))
    }

    fn serve_supersede(&mut self, request: &Requested) -> Result<Payload, Answer> {
        let Supersede { name, key } = decode(&request.payload)?;
        self.check_may_run(request, &name)?;
        self.worker
            .supersede(&mut self.io, &request.from, name, key)?;
        Ok(Payload::empty())
    }

    fn serve_lease(&mut self, request: &Requested) -> Result<Payload, Answer> {
        if let Err(refusal) = self.check_may_run(request, wire::ATTEMPT) {
            self.worker.log_refused_hub(&self.io, &request.from);
            return Err(refusal);
        }
        let mut leased =
            self.worker
                .handle_lease(&mut self.io, &request.from, decode(&request.payload)?);
        // Two hubs at one gateway would otherwise take each other for workers.
        leased.is_accepting &=
            self.hub.is_none() || service::prefix_at(&self.io, &request.from).is_some();
        Ok(encode(&leased))
    }

    fn serve_declare(&mut self, request: &Requested) -> Result<Payload, Answer> {
        if !self.io.node.apps_mut().set_peer_decl(
            self.io.now,
            &request.from,
            decode(&request.payload)?,
        ) {
            return Err(Answer::rejected("the declaration exceeds `max_decl_bytes`"));
        }
        self.handle_member(&request.from);
        Ok(Payload::empty())
    }

    fn check_may_run(&self, request: &Requested, name: &str) -> Result<(), Answer> {
        self.io
            .node
            .users()
            .may(&request.from, Wish::Run(name))
            .then_some(())
            .ok_or_else(failure::forbidden)
    }
}

fn is_for_hub(ability: &str) -> bool {
    [
        wire::ENQUEUE,
        wire::HISTORY,
        wire::LOG,
        wire::RETRY,
        wire::QUEUES,
        wire::relay::RELAYED,
    ]
    .contains(&ability)
        || wire::BATCH_ABILITIES.contains(&ability)
}

/// The response to `NApp.links`.
#[derive(Debug, Serialize)]
struct Links {
    links: Vec<Link>,
    /// How often each reason has been reported.
    reported: BTreeMap<&'static str, u64>,
}

impl Links {
    fn of(node: &Node) -> Self {
        Self {
            links: node.links().map(Link::from).collect(),
            reported: node
                .totals()
                .reasons()
                .map(|(reason, count)| (reason.as_str(), count))
                .collect(),
        }
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Link {
    app: AppId,
    state: &'static str,
    /// The gateway that it is reached through.
    #[serde(skip_serializing_if = "Option::is_none")]
    via: Option<AppId>,
    is_gateway: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    round_trip_ms: Option<f64>,
    /// Messages that have not been acknowledged, whether they have gone out or not, and their bytes.
    waiting: usize,
    waiting_bytes: u64,
    messages_in: u64,
    messages_out: u64,
    replayed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes_saved: Option<i64>,
}

impl From<LinkInfo> for Link {
    fn from(link: LinkInfo) -> Self {
        let loads = [link.backlog, link.in_flight, link.ack_pending];
        Self {
            app: link.app,
            state: link.state.as_str(),
            via: link.gateway,
            is_gateway: link.is_gateway,
            round_trip_ms: link.round_trip.map(|time| time.as_secs_f64() * 1000.0),
            waiting: loads.iter().map(|load| load.count).sum(),
            waiting_bytes: loads.iter().map(|load| load.bytes).sum(),
            messages_in: link.messages_in,
            messages_out: link.messages_out,
            replayed: link.replayed,
            bytes_saved: link.bytes_saved,
        }
    }
}
