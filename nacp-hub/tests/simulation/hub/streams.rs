//! A hub's jobs have no streams (specification, 17.1).

use std::time::Duration;

use nacp_hub::{HubConfig, HubEndpoint as _, HubIndex};
use nacp_jobs::Failure;
use nacp_test_support::stream_peer::StreamPeer;
use nacp_test_support::stream_peer::hand::{Job, assert_refused};

#[test]
fn a_name_that_a_hub_owns_has_no_streams() {
    let peer = &mut StreamPeer::new(|endpoint, now| {
        let config = HubConfig::new(["output", "render"]);
        endpoint.start_hub(now, Duration::ZERO, config, HubIndex::default());
    });
    for name in ["output", "render"] {
        assert_refused(peer, &peer.opening(name, 1, 0), Failure::UNSUPPORTED);
    }
    Job::served(peer).assert_completes(peer);
}
