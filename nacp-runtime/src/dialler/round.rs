//! The order in which the addresses of a target are tried (specification, 4.1.6).

use std::time::Instant;

use nacp_net::Target;

use super::rests::Rests;

/// One pass over the addresses that are not resting. The one that is being tried, or was tried last, is the target's first.
#[derive(Debug, Default)]
pub(crate) struct Round {
    passed: usize,
}

/// The attempt at one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Turn {
    /// The last has no limit of its own.
    pub(crate) is_last: bool,
}

impl Round {
    /// Makes the next address the target's first. Returns `None` at the end of the round.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        target: &mut Target,
        rests: &Rests,
    ) -> Option<Turn> {
        let (addresses, tried) = (target.addresses(), usize::from(self.passed > 0));
        let untried = addresses.len().saturating_sub(self.passed);
        let remaining = addresses.iter().skip(tried).take(untried);
        let mut is_usable = remaining.map(|address| !rests.is_resting(now, address));
        let skipped = is_usable.position(|it| it)?;
        let is_last = !is_usable.any(|it| it);
        self.passed += skipped + 1;
        target.rotate(tried + skipped);
        Some(Turn { is_last })
    }
}

/// Moves on to any other address, given a number from 0 to 1. Apps that have lost one must not all move to the same next one.
pub(crate) fn spread(target: &mut Target, random: f64) {
    let others = target.addresses().len() - 1;
    target.rotate(1 + (random * others as f64) as usize);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    /// Returns the address of each turn, in brackets if it has no limit.
    fn turns(resting: &[&str]) -> String {
        let mut target: Target = "app@a:1,b:1,c:1,d:1".parse().unwrap();
        let (mut round, mut rests) = (Round::default(), Rests::default());
        for host in resting {
            rests.handle_refused_password(&format!("{host}:1"));
        }
        let mut turns = String::new();
        while let Some(turn) = round.next(now(), &mut target, &rests) {
            let host = &target.address()[..1];
            turns += &match turn.is_last {
                true => format!("[{host}]"),
                false => host.into(),
            };
        }
        turns
    }

    #[test]
    fn each_address_that_is_not_resting_is_tried_once_and_the_last_without_a_limit() {
        assert_eq!(turns(&[]), "abc[d]");
        assert_eq!(turns(&["a", "c"]), "b[d]");
        assert_eq!(turns(&["c", "d"]), "a[b]");
        assert_eq!(turns(&["a", "b", "c", "d"]), "");
    }
}
