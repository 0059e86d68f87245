mod pair;
mod strangers;

use std::sync::LazyLock;

use nacp_link::{Interest, MessageReport, NodeInfo};
use nacp_test_support::link::secs;

use crate::input::Input;

use self::pair::Pair;
use self::strangers::Strangers;

/// Checks that hostile peers cannot affect two honest apps or their gateway: the apps observe the
/// same events, every call completes, and no state remains once the peers have expired. The peers
/// may send anything except a register for one of the honest ids.
pub fn node(data: &[u8]) {
    let mut input = Input::new(data);
    let is_behind = input.below(2) == 1;
    let told = play(is_behind, interest(data), &mut input);
    let expected = &ALONE[usize::from(is_behind)];
    assert_eq!(told.0, expected.0, "strangers change what the two are told");
    assert_eq!(told.1, expected.1, "something is left of the strangers");
}

/// The events that the honest apps observed, and each node's final resource usage.
type Told = (Vec<String>, Vec<NodeInfo>);

/// The outcome without hostile peers, for a direct link and through a gateway.
static ALONE: LazyLock<[Told; 2]> = LazyLock::new(|| {
    [false, true].map(|is_behind| play(is_behind, Interest::ALL, &mut Input::new(&[])))
});

/// Reports of ordinary traffic decode and copy every message again, so only one input in four asks for them.
fn interest(data: &[u8]) -> Interest {
    if data.len().is_multiple_of(4) {
        return Interest::ALL;
    }
    let kinds = [
        MessageReport::RouteError,
        MessageReport::AckWarning,
        MessageReport::AckError,
        MessageReport::ResponseError,
        MessageReport::NotifyError,
        MessageReport::BacklogWarning,
        MessageReport::RequestError,
        MessageReport::SignalError,
        MessageReport::SubscribeError,
        MessageReport::MessageError,
        MessageReport::InboundError,
        MessageReport::GatewaySuccess,
        MessageReport::GatewayError,
    ];
    let links = Interest::PEERS
        .union(Interest::APPS)
        .union(Interest::REGISTERS);
    kinds
        .into_iter()
        .map(Interest::message)
        .fold(links, Interest::union)
}

fn play(is_behind: bool, interest: Interest, input: &mut Input<'_>) -> Told {
    let (mut world, mut pair) = Pair::meet(is_behind);
    for site in &mut world.sites {
        site.node.set_interest(interest);
    }
    let mut strangers = Strangers::default();
    while !input.is_empty() {
        let pause = strangers.act(&mut world, input);
        pair.advance(&mut world, pause);
        pair::assert_limits(&world);
    }
    let rest = Pair::LASTS.saturating_sub(world.at());
    pair.advance(&mut world, rest);
    strangers::leave(&mut world);
    world.advance(secs(40));
    for site in &world.sites {
        let mut sent = site.requests.keys().chain(site.streams.keys());
        let open = sent.find(|token| !site.settled.contains_key(token));
        assert_eq!(open, None, "a call of {} never ends", site.node.app_id());
    }
    let info = world.sites.iter().map(|site| site.node.info());
    (pair.told(&world), info.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alone_the_two_hear_everything_once() {
        for (told, _) in &*ALONE {
            let of = |what: &str| {
                let lines = told.iter().filter_map(|line| line.split_once(what));
                lines.map(|(_, rest)| rest).collect::<Vec<_>>()
            };
            let items = ["first, Some(0)", "second, Some(0)", "third, Some(0)"];
            assert_eq!(of(": hears "), items);
            assert_eq!(of(": gets "), items);
            assert_eq!(
                of(" ends "),
                ["ok", "ok done", "ok done", "ok", "delivered"]
            );
        }
    }
}
