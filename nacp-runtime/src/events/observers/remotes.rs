//! What remote apps listen for on our bus.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hashbrown::HashMap;
use nacp_bus::{Key, Matcher, Pattern, escape_segment};
use nacp_link::{SubscriptionId, hears_requests};
use nacp_proto::AppId;

/// The subscriptions, indexed so that no lookup visits one that it does not concern.
#[derive(Debug, Default)]
pub(crate) struct Remotes {
    all: Matcher<SubscriptionId>,
    /// The same, with the subscriber as the first segment of each pattern.
    by_app: Matcher<SubscriptionId>,
    /// Those that can receive the events of a request.
    of_requests: Matcher<()>,
    keys: HashMap<SubscriptionId, Keys>,
    audience: Arc<Audience>,
    /// Saves an allocation for each lookup in `by_app`.
    scratch: String,
}

/// A subscription's entries.
#[derive(Debug)]
struct Keys {
    all: Key,
    by_app: Key,
    of_requests: Option<Key>,
}

/// Whether there are subscriptions, for callers that do not hold the lock.
#[derive(Debug, Default)]
pub(crate) struct Audience {
    has_any: AtomicBool,
    hears_requests: AtomicBool,
}

impl Audience {
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Acquire)
    }

    pub(crate) fn hears_requests(&self) -> bool {
        self.hears_requests.load(Ordering::Acquire)
    }
}

impl Remotes {
    pub(crate) fn new(audience: &Arc<Audience>) -> Self {
        Self {
            audience: Arc::clone(audience),
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, subscription: SubscriptionId, app: &AppId, text: &str) {
        // The node has checked the length.
        let parse = |text| Pattern::parse_within(text, usize::MAX);
        let own = within_app(&mut self.scratch, app, text);
        let (Ok(pattern), Ok(own)) = (parse(text), parse(own)) else {
            return;
        };
        let keys = Keys {
            all: self.all.insert(&pattern, subscription.clone()),
            by_app: self.by_app.insert(&own, subscription.clone()),
            of_requests: hears_requests(text).then(|| self.of_requests.insert(&pattern, ())),
        };
        self.keys.insert(subscription, keys);
        self.publish();
    }

    pub(crate) fn remove(&mut self, subscription: &SubscriptionId) {
        let Some(keys) = self.keys.remove(subscription) else {
            return;
        };
        self.all.remove(keys.all);
        self.by_app.remove(keys.by_app);
        if let Some(key) = keys.of_requests {
            self.of_requests.remove(key);
        }
        self.publish();
    }

    fn publish(&self) {
        let Audience {
            has_any,
            hears_requests,
        } = &*self.audience;
        has_any.store(!self.all.is_empty(), Ordering::Release);
        hears_requests.store(!self.of_requests.is_empty(), Ordering::Release);
    }

    /// Returns whether a subscription can receive `name`, which is an event of a request.
    pub(crate) fn hears_request(&self, name: &str) -> bool {
        self.of_requests.has_match(name)
    }

    /// Calls `hit` with each subscription that an event hits. Returns how many there were.
    pub(crate) fn each_hit(&self, name: &str, hit: impl FnMut(&SubscriptionId)) -> usize {
        visit(&self.all, name, hit)
    }

    /// As [`each_hit`](Self::each_hit), for the subscriptions of one app.
    pub(crate) fn each_hit_of(
        &mut self,
        app: &AppId,
        name: &str,
        hit: impl FnMut(&SubscriptionId),
    ) -> usize {
        visit(&self.by_app, within_app(&mut self.scratch, app, name), hit)
    }
}

/// Puts the app before a name or a pattern.
fn within_app<'a>(scratch: &'a mut String, app: &AppId, name: &str) -> &'a str {
    scratch.clear();
    scratch.extend([&*escape_segment(app.as_str()), ":", name]);
    scratch
}

fn visit(
    subscriptions: &Matcher<SubscriptionId>,
    name: &str,
    mut hit: impl FnMut(&SubscriptionId),
) -> usize {
    let mut hits = 0;
    subscriptions.for_each_match(name, |_, subscription| {
        hits += 1;
        hit(subscription);
    });
    hits
}
