//! A type, a closure and an async function are the same kind of policy.

use async_trait::async_trait;
use nacp::auth::{Admission, Applicant, Decision, RegisterPolicy};
use nacp::connection::MemoryTransport;
use nacp::{AbilityContext, Builder, HandlerError, NApp};
use nacp_test_support::heard::Heard;

use crate::support::{Net, Outcome, target};

fn as_ann(_: &Applicant) -> Admission {
    Admission::admit()
        .principal("ann")
        .verified_id()
        .value(7_u8)
}

struct AsAnn;

#[async_trait]
impl RegisterPolicy for AsAnn {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        as_ann(applicant)
    }
}

async fn whoami(ctx: AbilityContext, (): ()) -> Result<(Option<String>, Option<u8>), HandlerError> {
    let principal = ctx
        .user()
        .and_then(|user| user.principal().map(str::to_owned));
    Ok((principal, ctx.extension()))
}

/// Connects the app `a` and an app `b` to a gateway, through which `a` addresses `b` first.
async fn behind_gateway(policy: impl FnOnce(Builder) -> Builder) -> [NApp; 3] {
    let net = Net::Memory(MemoryTransport::new());
    let gateway = net.server("gateway").gateway().start().await.unwrap();
    let a = policy(net.node("a")).ability("whoami", whoami);
    let (a, b) = (
        a.start().await.unwrap(),
        net.node("b").start().await.unwrap(),
    );
    for app in [&a, &b] {
        app.connect(target(&gateway)).await.unwrap();
    }
    a.introduce("b").await.unwrap();
    [a, b, gateway]
}

const POLICIES: [fn(Builder) -> Builder; 3] = [
    |app| app.policy(AsAnn),
    |app| app.policy(as_ann),
    |app| app.policy_with(async |applicant: Applicant| as_ann(&applicant)),
];

#[tokio::test(start_paused = true)]
async fn each_sets_a_principal_and_a_value() -> Outcome {
    for policy in POLICIES {
        let net = Net::Memory(MemoryTransport::new());
        let server = policy(net.server("a"));
        let server = server.ability("whoami", whoami).start().await?;
        let client = net.node("b").start().await?;
        client.connect(target(&server)).await?;
        let found: (String, u8) = client.request("a", "whoami", &()).await?;
        assert_eq!(found, ("ann".to_owned(), 7));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn each_sets_them_for_an_app_that_was_addressed_first() -> Outcome {
    for policy in POLICIES {
        let [_a, b, _gateway] = behind_gateway(policy).await;
        let found: (String, u8) = b.request("a", "whoami", &()).await?;
        assert_eq!(found, ("ann".to_owned(), 7));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_closure_that_returns_a_decision_is_asked_about_such_an_app_too() -> Outcome {
    let asked = Heard::default();
    let heard = asked.clone();
    let refuse = move |_: &Applicant| {
        heard.push(0);
        Decision::Refuse
    };
    let [_a, b, _gateway] = behind_gateway(|app| app.policy(refuse)).await;
    let refusal = b.request::<()>("a", "whoami", &()).await.unwrap_err();
    assert_eq!(refusal.why(), Some("forbidden"));
    assert_ne!(asked.len(), 0);
    Ok(())
}
