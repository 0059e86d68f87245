mod exemptions;

use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::Source;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use crate::clock::now;
use crate::sync::mutex::Mutex;
use exemptions::{Claim, Exemptions};

/// The delay before a source's first refusal. It doubles each time, up to [`LONGEST`].
const SHORTEST: Duration = Duration::from_millis(100);
const LONGEST: Duration = Duration::from_secs(5);

/// The time after its last refusal at which a source's penalty is reset.
const FORGOTTEN: Duration = Duration::from_secs(60);

/// The limit on a source's concurrently delayed refusals, including those whose client has left. At
/// the limit, its further registrations wait. [`Exemptions`] neither wait nor count.
const DELAYED: usize = 8;

/// The limit on a source's concurrent registrations that are not exempt. Further ones are asked to retry, or over HTTP wait.
const APPLICANTS: usize = 64;

/// The refusals logged per source and minute, so that unauthenticated peers cannot flood the log.
const MAX_LOGGED: usize = 4;

/// Sources that are remembered.
const MAX_SOURCES: usize = 4096;

/// Slows down credential guessing per source, without delaying other sources.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<HashMap<Source, Arc<Door>>>);

/// The rate limiter of one source.
#[derive(Debug)]
pub(crate) struct Door {
    delayed: Semaphore,
    applicants: Arc<Semaphore>,
    exemptions: Mutex<Exemptions>,
    key: RandomState,
    refused: Mutex<Refused>,
    /// The refusals logged in the last minute.
    logged: Mutex<Vec<(Box<str>, Instant)>>,
}

#[derive(Debug, Clone, Copy)]
struct Refused {
    times: u32,
    last: Instant,
}

impl Refusals {
    /// Returns a source's rate limiter.
    pub(crate) fn door(&self, source: Source) -> Arc<Door> {
        let mut doors = self.0.lock();
        if doors.len() >= MAX_SOURCES && !doors.contains_key(&source) {
            doors.retain(|_, door| Arc::strong_count(door) > 1 || !door.is_forgotten());
            let oldest = doors.iter().min_by_key(|(_, door)| door.refused().last);
            let oldest = oldest.map(|(source, _)| *source);
            if let Some(oldest) = oldest.filter(|_| doors.len() >= MAX_SOURCES) {
                doors.remove(&oldest);
            }
        }
        let door = doors.entry(source).or_insert_with(|| Arc::new(Door::new()));
        Arc::clone(door)
    }
}

impl Door {
    fn new() -> Self {
        let last = Instant::now();
        Self {
            delayed: Semaphore::new(DELAYED),
            applicants: Arc::new(Semaphore::new(APPLICANTS)),
            exemptions: Mutex::default(),
            key: RandomState::new(),
            refused: Mutex::new(Refused { times: 0, last }),
            logged: Mutex::default(),
        }
    }

    pub(crate) fn claim(&self, app: impl Hash, guess: impl Hash) -> Claim {
        let app = self.key.hash_one(app);
        Claim {
            app,
            credential: self.key.hash_one(guess),
            client: app,
        }
    }

    /// Returns the claim of an HTTP request, which has a new app id each time. A script that repeats a revoked token with other keys
    /// or bodies must not use up its source's exemptions.
    #[cfg(feature = "http")]
    pub(crate) fn claim_of_visit(
        &self,
        headers: &nacp_net::HttpHeaders,
        guess: impl Hash,
    ) -> Claim {
        let guess = self.key.hash_one(guess);
        let token = headers
            .get("authorization")
            .or_else(|| headers.get("cookie"));
        let client = token.map_or(guess, |token| self.key.hash_one(token));
        Claim {
            app: guess,
            credential: guess,
            client,
        }
    }

    /// Unless the claim is exempt, waits as long as too many refusals are delayed. Returns `None` if too many others wait, unless it
    /// `queues` behind them.
    pub(crate) async fn enter(self: &Arc<Self>, claim: Claim, queues: bool) -> Option<Entry> {
        let mut permit = None;
        if !self.exemptions.lock().begin(now(), claim) {
            let applicants = Arc::clone(&self.applicants);
            permit = Some(match queues {
                true => applicants.acquire_owned().await.ok()?,
                false => applicants.try_acquire_owned().ok()?,
            });
            // It is never closed.
            drop(self.delayed.acquire().await);
        }
        Some(Entry {
            door: Arc::clone(self),
            claim,
            permit,
        })
    }

    fn delay(&self) -> Duration {
        let now = Instant::now();
        let mut refused = self.refused.lock();
        if now >= refused.last + FORGOTTEN {
            refused.times = 0;
        }
        let delay = SHORTEST * 2_u32.pow(refused.times.min(10));
        refused.times = refused.times.saturating_add(1);
        refused.last = now;
        delay.min(LONGEST)
    }

    /// Returns whether to log a refusal: it is new in the last minute, and within the limit.
    pub(crate) fn is_news(&self, what: &str) -> bool {
        let now = Instant::now();
        let mut logged = self.logged.lock();
        logged.retain(|(_, at)| now < *at + FORGOTTEN);
        let is_news = logged.len() < MAX_LOGGED && logged.iter().all(|(known, _)| **known != *what);
        if is_news {
            logged.push((what.into(), now));
        }
        is_news
    }

    fn refused(&self) -> Refused {
        *self.refused.lock()
    }

    fn is_forgotten(&self) -> bool {
        Instant::now() >= self.refused().last + FORGOTTEN
    }
}

/// A registration whose credential may be checked.
pub(crate) struct Entry {
    pub(crate) door: Arc<Door>,
    claim: Claim,
    /// `None` if it is exempt.
    permit: Option<OwnedSemaphorePermit>,
}

impl Entry {
    pub(crate) fn admit(self) {
        self.door.exemptions.lock().checked(self.claim, None);
    }

    /// Waits for as long as it takes to be refused.
    pub(crate) async fn refuse(self) {
        self.door.exemptions.lock().checked(self.claim, Some(now()));
        let _delayed = match self.permit {
            Some(_) => self.door.delayed.acquire().await.ok(),
            None => None,
        };
        sleep(self.door.delay()).await;
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if self.permit.is_none() {
            self.door.exemptions.lock().finish(self.claim);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::IpAddr;

    #[tokio::test(start_paused = true)]
    async fn each_refusal_of_a_source_takes_longer_until_a_minute_has_passed() {
        let refusals = Refusals::default();
        let door = |last| {
            let ip = IpAddr::from([10, 0, 0, last]);
            refusals.door(Source::address(ip))
        };
        let delays = (0..8).map(|_| door(1).delay().as_millis());
        assert!(delays.eq([100, 200, 400, 800, 1600, 3200, 5000, 5000]));
        assert_eq!(door(2).delay().as_millis(), 100);
        tokio::time::advance(FORGOTTEN).await;
        assert_eq!(door(1).delay().as_millis(), 100);
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_told_once_a_minute_and_not_with_many_others() {
        let refusals = Refusals::default();
        let is_news = |user, what| refusals.door(Source::User(user)).is_news(what);
        let logged = ["bob", "bob", "eve", "tls", "ann", "joe"].map(|what| is_news(1, what));
        assert_eq!(logged, [true, false, true, true, true, false]);
        assert!(is_news(2, "bob"));
        tokio::time::advance(FORGOTTEN).await;
        assert!(is_news(1, "joe"));
    }

    #[tokio::test(start_paused = true)]
    async fn no_further_guess_is_checked_while_eight_refusals_of_its_source_are_delayed() {
        let refusals = Refusals::default();
        let [eve, other] = [1, 2].map(|user| refusals.door(Source::User(user)));
        let guess = |credential| Claim {
            app: 0,
            credential,
            client: 0,
        };
        let _exempt = (
            eve.enter(guess(0), false).await,
            other.enter(guess(0), false).await,
        );
        for n in 1..=DELAYED as u64 {
            let door = Arc::clone(&eve);
            tokio::spawn(async move { door.enter(guess(n), false).await.unwrap().refuse().await });
        }
        tokio::task::yield_now().await;
        let began = Instant::now();
        other.enter(guess(9), false).await.unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
        let mut entries = Vec::new();
        while let Some(entry) = eve.enter(guess(9), false).await {
            entries.push(entry);
        }
        assert_eq!(began.elapsed(), SHORTEST);
        assert_eq!(entries.len(), APPLICANTS - (DELAYED - 1));
    }

    #[tokio::test(start_paused = true)]
    async fn no_number_of_sources_takes_more_memory() {
        let refusals = Refusals::default();
        for n in 0..MAX_SOURCES as u32 + 16 {
            refusals.door(Source::User(n)).delay();
        }
        assert!(refusals.0.lock().len() <= MAX_SOURCES);
    }
}
