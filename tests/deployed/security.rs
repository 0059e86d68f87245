//! The rows of `SECURITY.md` whose outcome a typed service, a second user or a gateway could change.

#[path = "../facade/isolation.rs"]
mod isolation;
mod logs;
mod policy;
mod rights;

use nacp::connection::Channel;
use nacp::transport::Options;
use nacp::{AppId, Payload};
use nacp_test_deployed::{Deployment, Sessions};
use nacp_test_support::hand::Hand;

fn id(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

/// Registers a scripted app of a user at the server or its gateway, in memory. Its messages go to the server.
async fn scripted(site: &Deployment, app: &str) -> Hand {
    let listener = site.gateway.as_ref().unwrap_or(&site.server);
    let (near, far) = tokio::io::duplex(64 << 10);
    listener.accept(Channel::from_io(far, &Options::default()));
    let mut hand = Hand::over(app, listener.app_id().as_str(), near);
    hand.auth = Payload::new(&Sessions::token(app)).ok();
    hand.register().await.unwrap();
    hand.node = id("shop");
    hand
}
