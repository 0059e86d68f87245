//! Dropped calls between Rust and JavaScript.

use nacp::{AbilityContext, HandlerError};
use serde_json::{Value, json};

use super::{JS, Kind, Pair};
use crate::support::{Heard, Outcome, under_way, until, within};

#[tokio::test]
#[ignore = "needs node"]
async fn each_side_learns_of_the_calls_that_the_other_drops() -> Outcome {
    for kind in [Kind::Tcp, Kind::Relayed] {
        let (started, ended) = (Heard::default(), Heard::default());
        let poll = async |(started, ended): (Heard, Heard), ctx: AbilityContext, n: u32| {
            started.push(n);
            ctx.given_up().await;
            ended.push(n);
            Ok::<_, HandlerError>(())
        };
        let poll = ((started.clone(), ended.clone()), poll);
        let pair = Pair::with(kind, json!({}), |rust| rust.ability("poll", poll)).await;
        let polls_are = async |expected: Value| {
            while pair.call::<Value>("polls", ()).await.unwrap() != expected {}
        };

        let call = under_way(pair.rust.request::<()>(JS, "poll", &()));
        within("the start", polls_are(json!({"started": 1, "ended": []}))).await;
        call.abort();
        let dropped = json!({"started": 1, "ended": ["dropped"]});
        within("the notice", polls_are(dropped)).await;

        pair.call::<Value>("hold", json!({"name": "poll", "count": 300}))
            .await?;
        until("the calls", || started.len() == 300).await;
        assert_eq!(ended.len(), 0);
        pair.call::<Value>("drop", ()).await?;
        until("the notices", || ended.len() == 300).await;
    }
    Ok(())
}
