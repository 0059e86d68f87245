//! The deprecated API of 0.1.
#![expect(deprecated, reason = "the subject of these tests")]

use std::num::NonZeroUsize;

use nacp_bus::{EventBus, InsertError, Pattern, Subscriptions};

#[test]
fn patterns_cover_patterns_and_prefixes() {
    let disks = Pattern::parse("disk:*").unwrap();
    for (text, covers, covers_prefix) in [
        ("disk:sda", true, true),
        ("disk:*", true, true),
        ("disk:sda:full", false, true),
        ("disk", false, false),
        ("disks:sda:full", false, false),
        ("*:*", false, false),
    ] {
        let other = Pattern::parse(text).unwrap();
        assert_eq!(disks.covers(&other), covers, "{text}");
        assert_eq!(disks.covers_prefix_of(&other), covers_prefix, "{text}");
        assert_eq!(disks.matches_prefix_of(text), covers_prefix, "{text}");
    }
}

#[test]
fn an_interest_follows_the_listeners() {
    let bus = EventBus::<u32>::new();
    let interest = bus.interest("disk:full");
    assert_eq!((interest.name(), interest.exists()), ("disk:full", false));
    let listener = bus.listen(&Pattern::parse("disk:*").unwrap(), |_| {});
    assert!(interest.exists());
    assert_eq!(interest.emit_with(|| 7).called(), 1);
    bus.off(listener);
    assert!(!interest.exists());
    assert_eq!(interest.emit_with(|| unreachable!()).called(), 0);
}

#[test]
fn subscriptions_are_keyed_and_limited_per_owner() {
    let limit = NonZeroUsize::new(2).unwrap();
    let mut table = Subscriptions::with_limit(limit);
    for (owner, id, value) in [("a", 1, 10), ("a", 2, 20), ("b", 1, 30), ("c", 1, 40)] {
        table.insert(owner, id, value).unwrap();
    }
    assert_eq!(table.insert("a", 1, 0), Err(InsertError::IdInUse(0)));
    assert_eq!(
        table.insert("a", 3, 0),
        Err(InsertError::LimitReached { value: 0, limit })
    );
    assert_eq!((table.get("a", &1), table.count_of("a")), (Some(&10), 2));
    assert_eq!(
        (table.remove("b", &2), table.remove("b", &1)),
        (None, Some(30))
    );
    assert_eq!(table.remove_owner("a").count(), 2);
    assert_eq!((table.len(), table.owner_count()), (1, 1));
    assert_eq!(table.drain().collect::<Vec<_>>(), [40]);
    assert!(table.is_empty());
}
