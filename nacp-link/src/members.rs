use std::collections::BTreeMap;

use hashbrown::HashMap;
use nacp_proto::AppId;
use serde::{Deserialize, Serialize};

/// A gateway's membership log (specification, section 9). A reader receives all online apps first, then the changes.
/// Each app takes one entry, however often it has changed.
///
/// ```
/// use nacp_link::{Members, Seen};
/// use nacp_proto::AppId;
///
/// let mut members = Members::default();
/// let [a, b] = ["a", "b"].map(|name| AppId::new(name).expect("a good name"));
/// members.changed(&a, true);
/// members.changed(&b, true);
/// let all = members.since(Seen::default(), 100);
/// assert_eq!(all.lines, [(a.clone(), true), (b, true)]);
/// members.changed(&a, false);
/// assert_eq!(members.since(all.seen, 100).lines, [(a, false)]);
/// ```
#[derive(Debug)]
pub struct Members {
    /// The number of the last change.
    last: u64,
    /// The last change of each app, and whether it came.
    changes: HashMap<AppId, (u64, bool)>,
    order: BTreeMap<u64, AppId>,
    gone: usize,
    /// Up to which change apps that have gone are forgotten.
    forgotten: u64,
}

/// A reader's cursor in the membership log. The default is the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(clippy::exhaustive_structs, reason = "the two numbers on the wire")]
#[doc(alias("cursor"))]
pub struct Seen {
    /// The last change that the reader has seen.
    pub up_to: u64,
    /// The latest change when the reader began its current series of pages.
    pub began: u64,
}

/// A page of changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MembersPage {
    /// Each app with whether it is online, in the order of their changes.
    pub lines: Vec<(AppId, bool)>,
    /// Whether the reader must discard its list, because this page starts a full one.
    pub is_anew: bool,
    /// Whether there is another page now.
    pub has_more: bool,
    /// The cursor for the next request.
    pub seen: Seen,
}

/// Apps that have gone and are remembered for those who have not heard it.
const MAX_GONE: usize = 20_000;

impl Default for Members {
    fn default() -> Self {
        Self::starting_at(1)
    }
}

impl Members {
    /// Creates a log that starts at `number`. After a restart, a number above all earlier ones makes readers
    /// resynchronise.
    pub fn starting_at(number: u64) -> Self {
        Self {
            last: number,
            changes: HashMap::new(),
            order: BTreeMap::new(),
            gone: 0,
            forgotten: number,
        }
    }

    /// Returns the cursor of a reader that is up to date.
    pub const fn seen(&self) -> Seen {
        Seen {
            up_to: self.last,
            began: self.last,
        }
    }

    /// Records that an app connected, changed its declarations or disconnected.
    pub fn changed(&mut self, app: &AppId, is_online: bool) {
        let before = self.changes.get(app).copied();
        if !is_online && !before.is_some_and(|(_, was_online)| was_online) {
            return;
        }
        self.last += 1;
        if let Some((number, was_online)) = before {
            self.order.remove(&number);
            self.gone -= usize::from(!was_online);
        }
        self.gone += usize::from(!is_online);
        self.order.insert(self.last, app.clone());
        self.changes.insert(app.clone(), (self.last, is_online));
        if self.gone > MAX_GONE {
            self.forget_half();
        }
    }

    /// Returns whether the cursor is up to date.
    pub const fn is_seen(&self, seen: Seen) -> bool {
        seen.up_to == self.last && !self.must_begin(seen)
    }

    /// Returns up to `most` changes after the cursor, oldest first.
    pub fn since(&self, seen: Seen, most: usize) -> MembersPage {
        let is_anew = self.must_begin(seen);
        let (from, began) = if is_anew {
            (0, self.last)
        } else {
            (seen.up_to, seen.began)
        };
        let later = self.order.range(from + 1..);
        let later = later.map(|(number, app)| (*number, app, self.is_online(app)));
        // Who begins need not hear of whoever has gone before.
        let mut later =
            later.filter(|(number, _, is_online)| *is_online || *number > began || !is_anew);
        let page: Vec<_> = later.by_ref().take(most.max(1)).collect();
        let has_more = later.next().is_some();
        let up_to = match page.last() {
            Some((number, ..)) if has_more => *number,
            _ => self.last,
        };
        MembersPage {
            lines: page
                .into_iter()
                .map(|(_, app, is_online)| (app.clone(), is_online))
                .collect(),
            is_anew,
            has_more,
            seen: Seen {
                up_to,
                began: if has_more { began } else { self.last },
            },
        }
    }

    const fn must_begin(&self, seen: Seen) -> bool {
        seen.up_to == 0 || seen.began < self.forgotten || seen.up_to > self.last
    }

    fn is_online(&self, app: &AppId) -> bool {
        self.changes
            .get(app)
            .is_some_and(|(_, is_online)| *is_online)
    }

    /// Forgets half of those who have gone, the oldest first.
    fn forget_half(&mut self) {
        let gone = self.order.iter().filter(|(_, app)| !self.is_online(app));
        let gone: Vec<_> = gone.take(MAX_GONE / 2).map(|(number, _)| *number).collect();
        for number in gone {
            if let Some(app) = self.order.remove(&number) {
                self.changes.remove(&app);
            }
            self.forgotten = number;
            self.gone -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn app(n: usize) -> AppId {
        AppId::new(format!("app-{n}")).unwrap()
    }

    /// A reader that maintains its own member list.
    #[derive(Default)]
    struct Reader {
        seen: Seen,
        online: BTreeSet<AppId>,
        lines: usize,
    }

    impl Reader {
        /// Reads a page. `true` if there is another.
        fn read(&mut self, members: &Members, most: usize) -> bool {
            let page = members.since(self.seen, most);
            if page.is_anew {
                self.online.clear();
            }
            self.lines += page.lines.len();
            for (app, is_online) in page.lines {
                if is_online {
                    self.online.insert(app);
                } else {
                    self.online.remove(&app);
                }
            }
            self.seen = page.seen;
            page.has_more
        }

        fn read_all(&mut self, members: &Members) {
            while self.read(members, 100) {}
            assert!(members.is_seen(self.seen));
            assert!(self.online.iter().eq(online(members).iter()));
        }
    }

    fn online(members: &Members) -> BTreeSet<AppId> {
        let online = members
            .changes
            .iter()
            .filter(|(_, (_, is_online))| *is_online);
        online.map(|(app, _)| app.clone()).collect()
    }

    #[test]
    fn ten_thousand_apps_that_come_back_cost_each_reader_ten_thousand_lines() {
        let mut members = Members::default();
        let mut reader = Reader::default();
        for n in 0..10_000 {
            members.changed(&app(n), true);
            if n % 7 == 0 {
                reader.read(&members, 100);
            }
        }
        reader.read_all(&members);
        assert_eq!(reader.lines, 10_000);
    }

    #[test]
    fn an_app_that_comes_and_goes_costs_one_line() {
        let mut members = Members::default();
        members.changed(&app(0), true);
        let mut reader = Reader::default();
        reader.read_all(&members);
        for _ in 0..100 {
            members.changed(&app(1), true);
            members.changed(&app(1), false);
        }
        reader.read_all(&members);
        assert_eq!(reader.lines, 2);
    }

    #[test]
    fn whoever_has_missed_what_is_forgotten_begins_anew_and_who_begins_late_does_not_begin_for_ever()
     {
        let mut members = Members::default();
        members.changed(&app(0), true);
        members.changed(&app(1), true);
        let mut old = Reader::default();
        old.read_all(&members);
        members.changed(&app(1), false);
        for n in 2..=MAX_GONE + 2 {
            members.changed(&app(n), true);
            members.changed(&app(n), false);
        }
        assert!(members.forgotten > 0 && members.gone <= MAX_GONE);
        assert!(members.since(old.seen, 10).is_anew);
        old.read_all(&members);
        // Its first page ends before what is forgotten.
        members.changed(&app(0), false);
        members.changed(&app(0), true);
        let mut new = Reader::default();
        assert!(!new.read(&members, 1));
        new.read_all(&members);
        assert_eq!(new.lines, 1);
    }

    #[test]
    fn any_course_of_changes_and_pages_ends_with_the_same_list() {
        for seed in 0..200_u64 {
            let mut state = seed;
            let mut next = |below: u64| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                (state >> 33) % below
            };
            let (mut members, mut reader) = (Members::default(), Reader::default());
            for _ in 0..200 {
                members.changed(&app(next(20) as usize), next(2) == 0);
                if next(5) == 0 {
                    reader.read(&members, 1 + next(4) as usize);
                }
            }
            while reader.read(&members, 3) {}
            assert_eq!(reader.online, online(&members), "seed {seed}");
        }
    }
}
