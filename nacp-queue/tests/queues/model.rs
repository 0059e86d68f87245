//! An outbox against a naive model, after every step of long random sequences.
//!
//! A failure prints its steps; `model.proptest-regressions` keeps its seed, from which it is replayed
//! first the next time.

use std::time::{Duration, Instant};

use nacp_queue::{Caps, Load, Outbox, Part, Place, Rank};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

use crate::Message;

#[derive(Clone, Debug)]
enum Step {
    Push(u64, Rank),
    PushEvicting(u64, Rank),
    Submit,
    /// The acceptance of the oldest record that is not accepted yet.
    Accept,
    /// The acceptance of any record that there ever was.
    AcceptAny(usize),
    RemoveAny(usize),
    SetBack,
    ForgetAccepted,
    DrainAccepted,
    EvictPending,
    /// All records whose name is a multiple of this.
    Extract(u64),
    Drain,
}

fn step() -> impl Strategy<Value = Step> {
    let rank = || {
        prop_oneof![
            1 => Just(Rank::Droppable),
            3 => Just(Rank::Usual),
            1 => Just(Rank::Exempt)
        ]
    };
    let bytes = || prop_oneof![20 => 0..=100_u64, 2 => 101..=400_u64, 1 => Just(u64::MAX)];
    prop_oneof![
        12 => (bytes(), rank()).prop_map(|(bytes, rank)| Step::Push(bytes, rank)),
        12 => (bytes(), rank()).prop_map(|(bytes, rank)| Step::PushEvicting(bytes, rank)),
        20 => Just(Step::Submit),
        14 => Just(Step::Accept),
        2 => any::<usize>().prop_map(Step::AcceptAny),
        12 => any::<usize>().prop_map(Step::RemoveAny),
        3 => Just(Step::SetBack),
        1 => Just(Step::ForgetAccepted),
        1 => Just(Step::DrainAccepted),
        3 => Just(Step::EvictPending),
        1 => (1..5_u64).prop_map(Step::Extract),
        1 => Just(Step::Drain),
    ]
}

fn caps() -> impl Strategy<Value = Caps> {
    let count = prop_oneof![4 => 1..=8_usize, 1 => Just(usize::MAX)];
    let bytes = prop_oneof![4 => 1..=400_u64, 1 => Just(u64::MAX)];
    (count, bytes).prop_map(|(count, bytes)| crate::caps(count, bytes))
}

/// Names count the pushes, and the marks are names.
struct Model {
    caps: Caps,
    held: Vec<Message>,
    /// The place of every record that there ever was, by its name.
    places: Vec<Place>,
    submitted: u64,
    accepted: u64,
    ever_accepted: u64,
    /// All but droppable records that have ever gone out, each once.
    gone_out: Vec<Message>,
    deadlines: Vec<Option<Instant>>,
}

impl Model {
    fn part(&self, message: &Message) -> Part {
        match message.name {
            name if name >= self.submitted => Part::Backlog,
            name if name >= self.accepted || message.rank == Rank::Droppable => Part::InFlight,
            _ => Part::AckPending,
        }
    }

    fn within(&self, part: Part) -> impl Iterator<Item = &Message> {
        self.held.iter().filter(move |m| self.part(m) == part)
    }

    fn oldest(&self, rank: Rank, part: Part) -> Option<u64> {
        let mut records = self.within(part);
        records.find(|m| m.rank == rank).map(|m| m.name)
    }

    /// Count and bytes of what the caps are for.
    fn capped(&self, part: Part) -> (usize, u128) {
        total(self.within(part).filter(|m| m.rank != Rank::Exempt))
    }

    /// Whether one more record would be within caps.
    fn fits(&self, bytes: u64, (most, most_bytes): (usize, u128)) -> bool {
        let (count, sum) = self.capped(Part::Backlog);
        count == 0 || (count < most && sum + u128::from(bytes) <= most_bytes)
    }

    fn limits(&self) -> (usize, u128) {
        (self.caps.count(), u128::from(self.caps.bytes()))
    }

    fn is_over(&self, part: Part) -> bool {
        let (count, bytes) = self.capped(part);
        count > 1 && (count > self.limits().0 || bytes > self.limits().1)
    }

    fn can_count(&self, bytes: u64) -> bool {
        total(&self.held).1 + u128::from(bytes) <= u128::from(u64::MAX)
    }

    fn has_room_for(&self, bytes: u64) -> bool {
        self.can_count(bytes) && self.fits(bytes, self.limits())
    }

    fn push(&mut self, message: Message, place: Place) {
        self.held.push(message);
        self.places.push(place);
        self.deadlines.push(None);
    }

    /// What has to go for this record, or `None` if it is refused.
    fn evict_for(&mut self, message: &Message) -> Option<Vec<Message>> {
        if message.rank == Rank::Exempt {
            return self.can_count(message.bytes).then(Vec::new);
        }
        if self.has_room_for(message.bytes) {
            return Some(Vec::new());
        }
        if message.rank == Rank::Droppable || !self.can_count(message.bytes) {
            return None;
        }
        let (used, caps) = (self.capped(Part::Backlog), self.limits());
        let limits = match self.is_over(Part::Backlog) {
            true => (used.0.max(caps.0), used.1.max(caps.1)),
            false => caps,
        };
        let mut evicted = Vec::new();
        while !self.fits(message.bytes, limits) {
            let oldest = |rank| self.oldest(rank, Part::Backlog);
            let victim = oldest(Rank::Droppable).or_else(|| oldest(Rank::Usual))?;
            evicted.extend(self.remove(victim));
        }
        Some(evicted)
    }

    fn next(&self) -> Option<&Message> {
        self.within(Part::Backlog).next()
    }

    fn span(&self, next: &Message) -> Load {
        let mut out = self.gone_out.clone();
        if next.rank != Rank::Droppable && !out.contains(next) {
            out.push(*next);
        }
        let oldest = self.held.iter().find(|m| m.rank != Rank::Droppable);
        let first = oldest.map_or(u64::MAX, |oldest| oldest.name);
        let spanned = out.iter().filter(|m| (first..=next.name).contains(&m.name));
        let (count, bytes) = total(spanned);
        Load {
            count,
            bytes: bytes as u64,
        }
    }

    fn submit(&mut self) -> Option<Place> {
        let next = *self.next()?;
        if next.rank != Rank::Droppable && !self.gone_out.contains(&next) {
            self.gone_out.push(next);
        }
        self.submitted = next.name + 1;
        Some(self.places[next.name as usize])
    }

    fn accept(&mut self, name: u64, deadline: Option<Instant>) -> Option<Message> {
        if name >= self.submitted {
            return None;
        }
        for newly in self.accepted..=name {
            self.deadlines[newly as usize] = deadline;
        }
        self.accepted = self.accepted.max(name + 1);
        self.ever_accepted = self.ever_accepted.max(self.accepted);
        let accepted = self.held.iter().find(|m| m.name == name)?;
        (accepted.rank == Rank::Droppable).then(|| self.remove(name))?
    }

    fn remove(&mut self, name: u64) -> Option<Message> {
        let at = self.held.iter().position(|m| m.name == name)?;
        Some(self.held.remove(at))
    }

    fn extract(&mut self, goes: impl Fn(&Message) -> bool) -> Vec<Message> {
        self.held.extract_if(.., |m| goes(m)).collect()
    }

    fn due_next(&self) -> Option<(Place, Instant)> {
        let name = self.within(Part::AckPending).next()?.name as usize;
        Some((self.places[name], self.deadlines[name]?))
    }
}

fn total<'a>(messages: impl IntoIterator<Item = &'a Message>) -> (usize, u128) {
    messages
        .into_iter()
        .fold((0, 0), |(count, bytes), message| {
            (count + 1, bytes + u128::from(message.bytes))
        })
}

fn take(step: Step, now: Instant, outbox: &mut Outbox<Message>, model: &mut Model) {
    let name = model.places.len() as u64;
    let any = |at: usize| (at % model.places.len().max(1)) as u64;
    match step {
        Step::Push(bytes, rank) => {
            let message = Message { name, bytes, rank };
            let fits = match rank {
                Rank::Exempt => model.can_count(bytes),
                Rank::Droppable | Rank::Usual => model.has_room_for(bytes),
            };
            let expected = fits.then(|| outbox.next_place());
            assert_eq!(outbox.push(message).ok(), expected);
            if let Some(place) = expected {
                model.push(message, place);
            }
        }
        Step::PushEvicting(bytes, rank) => {
            let message = Message { name, bytes, rank };
            let expected = model.evict_for(&message);
            let next = outbox.next_place();
            match outbox.push_evicting(message) {
                Ok((place, evicted)) => {
                    assert_eq!((place, Some(evicted)), (next, expected));
                    model.push(message, place);
                }
                Err(refused) => assert_eq!((refused.record, None), (message, expected)),
            }
        }
        Step::Submit => assert_eq!(outbox.submit(), model.submit()),
        Step::Accept => accept(model.accepted, now, outbox, model),
        Step::AcceptAny(at) => accept(any(at), now, outbox, model),
        Step::RemoveAny(at) => {
            let name = any(at);
            if let Some(&place) = model.places.get(name as usize) {
                assert_eq!(outbox.remove(place), model.remove(name));
            }
        }
        Step::SetBack => {
            outbox.set_back();
            (model.submitted, model.accepted) = (0, 0);
        }
        Step::ForgetAccepted => {
            outbox.forget_accepted();
            model.ever_accepted = 0;
        }
        Step::DrainAccepted => {
            let mark = model.ever_accepted;
            assert_eq!(outbox.drain_accepted(), model.extract(|m| m.name < mark));
        }
        Step::EvictPending => {
            let oldest = model.oldest(Rank::Usual, Part::AckPending);
            let victim = oldest.filter(|_| model.is_over(Part::AckPending));
            let expected = victim.and_then(|name| model.remove(name));
            assert_eq!(outbox.evict_pending(), expected);
        }
        Step::Extract(of) => {
            let goes = |m: &Message| m.name.is_multiple_of(of);
            assert_eq!(outbox.extract(|_, m| goes(m)), model.extract(goes));
        }
        Step::Drain => assert_eq!(outbox.drain(), model.extract(|_| true)),
    }
}

fn accept(name: u64, now: Instant, outbox: &mut Outbox<Message>, model: &mut Model) {
    if let Some(&place) = model.places.get(name as usize) {
        // Each has another limit, and some have none.
        let deadline = (!name.is_multiple_of(4)).then(|| now + Duration::from_secs(name));
        assert_eq!(outbox.accept(place, deadline), model.accept(name, deadline));
    }
}

fn compare(now: Instant, outbox: &Outbox<Message>, model: &Model) {
    let place = |message: &Message| model.places[message.name as usize];
    let held: Vec<_> = model.held.iter().map(|m| (place(m), m)).collect();
    assert_eq!(outbox.iter().collect::<Vec<_>>(), held);
    for (name, &place) in (0..).zip(&model.places) {
        let message = model.held.iter().find(|m| m.name == name);
        assert_eq!(outbox.get(place), message);
        assert_eq!(outbox.part(place), message.map(|m| model.part(m)));
    }
    let next = outbox
        .peek()
        .map(|next| (next.place, next.record, next.span));
    let expected = model.next().map(|m| (place(m), m, model.span(m)));
    assert_eq!(next, expected);
    for bytes in [0, 1, 50, 400] {
        assert_eq!(outbox.has_room_for(bytes), model.has_room_for(bytes));
    }
    compare_deadlines(now, outbox, model);
    compare_books(outbox, model);
}

fn compare_deadlines(now: Instant, outbox: &Outbox<Message>, model: &Model) {
    let due_next = model.due_next();
    assert_eq!(
        outbox.next_deadline(),
        due_next.map(|(_, deadline)| deadline)
    );
    let now = now + Duration::from_secs(20);
    let due = due_next.filter(|&(_, deadline)| deadline <= now);
    assert_eq!(
        outbox.due(now).map(|(place, _)| place),
        due.map(|(place, _)| place)
    );
}

fn compare_books(outbox: &Outbox<Message>, model: &Model) {
    let (backlog, in_flight, pending) =
        (outbox.backlog(), outbox.in_flight(), outbox.ack_pending());
    let books = |count, bytes| (count, u128::from(bytes));
    let waiting = outbox.load(Part::Backlog);
    assert_eq!(
        books(waiting.count, waiting.bytes),
        total(model.within(Part::Backlog))
    );
    assert_eq!(
        books(backlog.count, backlog.bytes),
        model.capped(Part::Backlog)
    );
    assert_eq!(
        books(in_flight.count, in_flight.bytes),
        total(model.within(Part::InFlight))
    );
    assert_eq!(
        books(pending.count, pending.bytes),
        total(model.within(Part::AckPending))
    );
    assert_eq!(books(outbox.len(), outbox.bytes()), total(&model.held));
    assert_eq!(outbox.is_empty(), model.held.is_empty());
    let exempt = model.held.iter().filter(|m| m.rank == Rank::Exempt);
    assert_eq!(outbox.exempt(), exempt.count());
}

fn config() -> ProptestConfig {
    let regressions = FileFailurePersistence::Direct("tests/queues/model.proptest-regressions");
    ProptestConfig {
        cases: 300,
        failure_persistence: Some(Box::new(regressions)),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn an_outbox_does_what_the_model_does(caps in caps(), steps in vec(step(), 1..120)) {
        let now = crate::now();
        let mut outbox = Outbox::new(caps);
        let mut model = Model {
            caps,
            held: Vec::new(),
            places: Vec::new(),
            submitted: 0,
            accepted: 0,
            ever_accepted: 0,
            gone_out: Vec::new(),
            deadlines: Vec::new(),
        };
        for step in steps {
            take(step, now, &mut outbox, &mut model);
            compare(now, &outbox, &model);
        }
    }
}
