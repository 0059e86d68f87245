//! The server's policy, for apps behind a gateway (specification, 10.2).

use nacp::auth::Applicant;
use nacp::monitor::RequestKind;
use nacp::proto::Instance;
use nacp_test_deployed::{Deployment, Order, Receipt, Route, Sessions};
use nacp_test_support::deadline::within;
use nacp_test_support::hand::request;
use tokio::sync::watch;

use super::{id, scripted};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_app_cannot_take_all_decisions_of_a_slow_policy() {
    let asked = watch::Sender::new(0);
    let count = asked.clone();
    let policy = move |applicant: Applicant| {
        let is_slow = applicant.app == id("mallory/1");
        count.send_modify(|count| *count += u32::from(is_slow));
        async move {
            if is_slow {
                std::future::pending::<()>().await;
            }
            Sessions::default().admit(&applicant)
        }
    };
    let mut site =
        Deployment::start_with(Route::Gateway, |server| server.policy_with(policy)).await;
    let mut hand = scripted(&site, "mallory/1").await;
    let mut native = hand.info.native.unwrap();
    for process in 0..1024_u128 {
        native.instance = Instance(process.to_be_bytes());
        hand.tell(request(
            RequestKind::Ability,
            "NApp.introduce",
            native.to_payload(),
        ));
    }
    // The gateway has relayed all of them when it responds.
    hand.node = id("gateway");
    assert!(hand.is_answered().await);

    let ann = site.tab("ann/1").await;
    let quote = within("a newcomer's call", ann.shop.quote(Order::new(1))).await;
    assert_eq!(quote.unwrap(), Receipt::new("ann", 1));
    site.assert_bystanders_are_served().await;
    let mut asked = asked.subscribe();
    assert_eq!(*asked.wait_for(|count| *count >= 4).await.unwrap(), 4);
}
