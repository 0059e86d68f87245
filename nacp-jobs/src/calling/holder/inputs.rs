//! What an endpoint needs of its holder.

use std::fmt::Debug;
use std::time::Instant;

use nacp_link::{Event, Login, Refused, Request, StreamId, Token};
use nacp_proto::{AppId, Text};

use super::Holder;
use super::holds::Holds;
use crate::calling::caller::CallerInputs;
use crate::calling::submission::Made;
use crate::ids::HoldId;
use crate::io::Io;

/// Every endpoint routes these. As a trait object, the holder is linked only into the programs that begin a hold.
pub(crate) trait HolderInputs: Debug + Send + Sync {
    /// Returns the holder, for the commands that not every program has.
    fn commands(&mut self) -> &mut Holder;

    fn holds(&self) -> &Holds;

    fn holds_mut(&mut self) -> &mut Holds;

    /// Gives a hold the name that its peer has revealed.
    fn name(&mut self, io: &mut Io, hold: HoldId, app: &AppId);

    fn end(&mut self, io: &mut Io, hold: HoldId);

    /// Returns whether the call is held.
    fn call(
        &mut self,
        io: &mut Io,
        request: &Request,
        token: Token,
        since: Instant,
        made: Made,
    ) -> Result<bool, Refused>;

    fn cancel_call(&mut self, io: &mut Io, token: Token);

    fn subscribe(
        &mut self,
        io: &mut Io,
        to: &AppId,
        pattern: &Text,
        waiter: Token,
        since: Instant,
        login: Login,
    ) -> Result<StreamId, Refused>;

    /// Stops renewing a subscription. Returns its id on the present link.
    fn unsubscribe(&mut self, io: &mut Io, stream: StreamId) -> Option<StreamId>;

    /// Fails what is held for an app, and lets what is under way end with its link.
    fn disconnect(&mut self, io: &mut Io, app: &AppId);

    fn terminate(&mut self, io: &mut Io);

    /// Looks at an event of the node, and gives subscriptions the driver's ids. Returns `true` if the event is the holder's alone.
    fn intercept(&mut self, io: &mut Io, event: &mut Event, unstarted: Option<Token>) -> bool;

    /// Returns whether it must be advanced.
    fn has_due(&self) -> bool;

    fn handle_link(&mut self, io: &mut Io, app: &AppId);

    fn handle_room(&mut self, app: &AppId);

    /// Retries an app's refused requests, or looks for it behind the gateways.
    fn handle_due(&mut self, io: &mut Io, app: &AppId);

    fn handle_expired(&mut self, io: &mut Io, token: Token);

    /// Sends what can leave. The node's events must have been handled, so that all that has returned is in its place.
    fn advance(&mut self, io: &mut Io, caller: Option<&mut (dyn CallerInputs + 'static)>);
}
