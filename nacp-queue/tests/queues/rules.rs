//! The rules of an outbox by name, with exact values.

use std::time::Duration;

use crate::{Message, answer, caps, names, notify, now, outbox, signal};
use nacp_queue::{Caps, Load, Outbox, Part, Place, Rank};

/// Submits the next `count` records and has them accepted; returns their places.
fn send(outbox: &mut Outbox<Message>, count: usize) -> Vec<Place> {
    let places: Vec<Place> = (0..count).map_while(|_| outbox.submit()).collect();
    for &place in &places {
        outbox.accept(place, None);
    }
    places
}

fn gone(outbox: &mut Outbox<Message>, message: Message) -> Option<Vec<u64>> {
    let (_, evicted) = outbox.push_evicting(message).ok()?;
    Some(evicted.iter().map(|message| message.name).collect())
}

#[test]
fn a_cut_in_the_middle_of_a_replay_keeps_the_order() {
    let mut outbox = outbox(10, [1, 2, 3, 4, 5].map(signal));
    let places = send(&mut outbox, 4);
    outbox.set_back();
    send(&mut outbox, 2);
    assert_eq!(outbox.remove(places[1]), Some(signal(2)));
    outbox.push(signal(6)).unwrap();
    outbox.set_back();
    assert_eq!(names(&outbox), [1, 3, 4, 5, 6]);
    assert_eq!(outbox.peek().unwrap().record, &signal(1));
}

#[test]
fn droppable_records_go_first_then_the_oldest_but_never_the_arriving_one() {
    let mut outbox = outbox(3, []);
    let mut steps = Vec::new();
    for message in [
        notify(1),
        signal(2),
        notify(3),
        signal(4),
        signal(5),
        signal(6),
        notify(7),
    ] {
        steps.push(gone(&mut outbox, message));
    }
    let nothing = || Some(Vec::new());
    let one = |name| Some(vec![name]);
    let expected = [
        nothing(),
        nothing(),
        nothing(),
        one(1),
        one(3),
        one(2),
        None,
    ];
    assert_eq!(steps, expected);
    assert_eq!(names(&outbox), [4, 5, 6]);
}

#[test]
fn as_many_go_as_the_bytes_need() {
    let mut outbox = Outbox::new(caps(100, 10_000));
    for name in 1..=4 {
        outbox.push(notify(name).sized(1_000)).unwrap();
    }
    assert_eq!(gone(&mut outbox, signal(5).sized(5_000)), Some(vec![]));
    assert_eq!(gone(&mut outbox, signal(6).sized(3_000)), Some(vec![1, 2]));
    assert_eq!(outbox.backlog().bytes, 10_000);
}

#[test]
fn one_record_above_the_cap_is_kept_when_it_is_alone() {
    let mut outbox = Outbox::new(caps(100, 10));
    outbox.push(signal(1).sized(11)).unwrap();
    assert!(!outbox.has_room_for(0));
    assert_eq!(gone(&mut outbox, signal(2).sized(12)), Some(vec![1]));
    assert_eq!(outbox.push(signal(3)).unwrap_err().record, signal(3));
}

#[test]
fn a_backlog_that_is_over_its_caps_does_not_grow() {
    let mut outbox = Outbox::new(caps(3, 60));
    for name in 1..=6 {
        outbox.push(signal(name).sized(10)).unwrap();
        if name <= 3 {
            send(&mut outbox, 1);
        }
    }
    outbox.set_back();
    assert_eq!(outbox.backlog().count, 6, "a cut evicts nothing");
    assert_eq!(gone(&mut outbox, signal(7).sized(10)), Some(vec![1]));
    assert_eq!(gone(&mut outbox, notify(8)), None);
    assert_eq!(gone(&mut outbox, signal(9).sized(11)), Some(vec![2, 3]));
    assert_eq!(names(&outbox), [4, 5, 6, 7, 9]);
}

#[test]
fn exempt_records_are_outside_the_caps() {
    let mut outbox = outbox(1, [answer(1), signal(2), answer(3)]);
    assert_eq!(gone(&mut outbox, signal(4)), Some(vec![2]));
    assert_eq!(gone(&mut outbox, answer(5)), Some(vec![]));
    assert_eq!((outbox.backlog().count, outbox.exempt()), (1, 3));
    send(&mut outbox, 4);
    assert_eq!(outbox.ack_pending().count, 4);
    assert_eq!(outbox.evict_pending(), None);
    outbox.push(signal(6)).unwrap();
    send(&mut outbox, 1);
    assert_eq!(outbox.evict_pending(), Some(signal(4)));
    assert_eq!(names(&outbox), [1, 3, 5, 6]);
}

#[test]
fn the_span_counts_what_was_acknowledged_in_between() {
    let mut outbox = outbox(10, []);
    for message in [signal(1), notify(2), answer(3), signal(4), signal(5)] {
        outbox.push(message.sized(10)).unwrap();
    }
    let never_sent = outbox.push(signal(6)).unwrap();
    outbox.push(signal(7).sized(10)).unwrap();
    let mut spans = Vec::new();
    let mut places = Vec::new();
    while let Some(next) = outbox.peek() {
        spans.push((next.record.name, next.span.count));
        places.extend(outbox.submit());
        if places.len() == 3 {
            outbox.remove(places[2]);
            outbox.remove(never_sent);
        }
    }
    assert_eq!(spans, [(1, 1), (2, 1), (3, 2), (4, 3), (5, 4), (7, 5)]);

    // The first one was the last that held the others back; a replay keeps the numbers.
    outbox.set_back();
    outbox.remove(places[0]);
    while outbox.peek().unwrap().record.name != 7 {
        outbox.submit();
    }
    let four_to_seven = Load {
        count: 3,
        bytes: 30,
    };
    assert_eq!(outbox.peek().unwrap().span, four_to_seven);
}

#[test]
fn an_acceptance_is_one_of_all_before_it() {
    let mut outbox = outbox(10, [signal(1), notify(2), answer(3), signal(4)]);
    let places: Vec<Place> = std::iter::from_fn(|| outbox.submit()).collect();
    let deadline = now() + Duration::from_secs(10);
    assert_eq!(outbox.remove(places[2]), Some(answer(3)), "an early ACK");
    assert_eq!(outbox.accept(places[2], Some(deadline)), None);
    assert_eq!(outbox.next_deadline(), Some(deadline));
    assert_eq!(outbox.due(deadline), Some((places[0], &signal(1))));
    assert_eq!(outbox.due(deadline - Duration::from_nanos(1)), None);
    let parts = places.iter().map(|&place| outbox.part(place));
    let expected = [
        Some(Part::AckPending),
        Some(Part::InFlight),
        None,
        Some(Part::InFlight),
    ];
    assert!(parts.eq(expected));
    assert_eq!(outbox.accept(places[1], None), Some(notify(2)));
}

#[test]
fn what_was_ever_accepted_is_known_until_it_is_forgotten() {
    let mut outbox = outbox(10, [1, 2, 3, 4].map(signal));
    send(&mut outbox, 2);
    outbox.submit();
    outbox.set_back();
    send(&mut outbox, 1);
    outbox.set_back();
    assert_eq!(outbox.drain_accepted(), [signal(1), signal(2)]);
    send(&mut outbox, 1);
    outbox.set_back();
    outbox.forget_accepted();
    assert_eq!(outbox.drain_accepted(), []);
    assert_eq!(names(&outbox), [3, 4]);
}

#[test]
fn a_place_survives_as_a_number_and_names_one_record() {
    let mut outbox = outbox(10, [signal(1)]);
    let expected = outbox.next_place();
    let place = outbox.push(signal(2)).unwrap();
    assert_eq!(place, expected);
    assert!(place.to_bits() < 1 << Place::BITS);
    let other_bits = 0b101 << Place::BITS;
    assert_eq!(Place::from_bits(place.to_bits() | other_bits), place);
    assert_eq!(outbox.remove(place), Some(signal(2)));
    outbox.push(signal(3)).unwrap();
    assert_eq!(outbox.get(place), None, "its slot is taken by another");
    for bits in [0, 7 << 26, u64::MAX] {
        assert_eq!(
            Outbox::<Message>::new(Caps::NONE).accept(Place::from_bits(bits), None),
            None
        );
    }
}

#[test]
fn a_record_may_change_while_it_is_held() {
    let mut outbox = outbox(10, [signal(1), notify(2)]);
    let place = outbox.submit().unwrap();
    *outbox.get_mut(place).unwrap() = answer(1).sized(u64::MAX);
    assert_eq!((outbox.bytes(), outbox.exempt()), (2, 0));
    assert_eq!(
        outbox.remove(place).map(|message| message.rank),
        Some(Rank::Exempt)
    );
    assert_eq!((outbox.bytes(), names(&outbox)), (1, vec![2]));
}

#[test]
fn what_a_transport_tells_late_counts_as_accepted_but_goes_out_again() {
    let mut outbox = outbox(10, [1, 2, 3].map(signal));
    let first = outbox.submit().unwrap();
    outbox.set_back();
    outbox.accepted_before(first);
    assert_eq!(outbox.peek().unwrap().record, &signal(1));
    assert_eq!(outbox.drain_accepted(), [signal(1)]);
}

#[test]
fn exceeding_one_cap_does_not_lower_the_other() {
    for (caps, bytes, evicted) in [(caps(3, 1000), 500, vec![1]), (caps(100, 30), 0, vec![])] {
        let mut outbox = Outbox::new(caps);
        for name in 1..=4 {
            outbox.push(signal(name).sized(10)).unwrap();
            send(&mut outbox, 1);
        }
        outbox.set_back();
        assert_eq!(gone(&mut outbox, signal(5).sized(bytes)), Some(evicted));
    }
}

#[test]
fn forced_records_exceed_the_caps_until_the_excess_is_evicted() {
    let mut outbox = outbox(2, [signal(1), signal(2)]);
    outbox.force_push(notify(3)).unwrap();
    outbox.force_push(signal(4)).unwrap();
    assert!(outbox.force_push(signal(5).sized(u64::MAX)).is_err());
    let evicted: Vec<_> = std::iter::from_fn(|| outbox.evict_excess()).collect();
    assert_eq!(evicted, [notify(3), signal(1)]);
    assert_eq!(names(&outbox), [2, 4]);
}
