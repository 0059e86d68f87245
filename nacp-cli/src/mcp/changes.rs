//! Detects when the list of tools may have changed.

use nacp::NApp;
use tokio::sync::watch;

use super::tools::Apps;

/// Returns a channel that is marked whenever a target is first reached, reconnects or changes its handlers.
pub(super) fn watch(node: &NApp, apps: watch::Receiver<Apps>) -> watch::Receiver<()> {
    let (changed, changes) = watch::channel(());
    let (node, mut links) = (node.to_unowned(), node.watch_links());
    let mut arrivals = apps.clone();
    tokio::spawn(async move {
        let mark_if_target = |app| {
            if apps.borrow().reached.contains(&app) {
                changed.send_replace(());
            }
        };
        let reached = async {
            while arrivals.changed().await.is_ok() {
                changed.send_replace(());
            }
        };
        // A restart can change schemas without changing the names that membership lists.
        let reconnected = async {
            while let Some(change) = links.next().await {
                if change.state == nacp::monitor::LinkState::Online {
                    mark_if_target(change.app);
                }
            }
        };
        let redeclared = async {
            let mut members = node.watch_members().await;
            while let Some(change) = members.next().await {
                if let Some(member) = change.member {
                    mark_if_target(member.app);
                }
            }
        };
        tokio::join!(reached, reconnected, redeclared);
    });
    changes
}
