use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::Source;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::mutex::Mutex;

/// The delay before a source's first refusal. It doubles each time, up to [`LONGEST`].
const SHORTEST: Duration = Duration::from_millis(100);
const LONGEST: Duration = Duration::from_secs(5);

/// The time after its last refusal at which a source's penalty is reset.
const FORGOTTEN: Duration = Duration::from_secs(60);

/// The limit on a source's concurrently delayed refusals, including those whose client has left. At
/// the limit, its further registrations wait.
const DELAYED: usize = 8;

/// The limit on a source's concurrent registrations. Further ones are asked to retry.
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
    /// Returns a source's rate limiter, or `None` if it has too many pending registrations.
    pub(crate) fn door(&self, source: Source) -> Option<Arc<Door>> {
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
        // The table has one, and each applicant.
        (Arc::strong_count(door) <= APPLICANTS).then(|| Arc::clone(door))
    }
}

impl Door {
    fn new() -> Self {
        let last = Instant::now();
        Self {
            delayed: Semaphore::new(DELAYED),
            refused: Mutex::new(Refused { times: 0, last }),
            logged: Mutex::default(),
        }
    }

    /// Waits as long as too many refusals are delayed.
    pub(crate) async fn enter(&self) {
        // It is never closed.
        drop(self.delayed.acquire().await);
    }

    /// Waits for as long as it takes to be refused.
    pub(crate) async fn refuse(&self) {
        let _delayed = self.delayed.acquire().await;
        sleep(self.delay()).await;
    }

    fn delay(&self) -> Duration {
        let now = Instant::now();
        let mut refused = self.refused.lock();
        if now >= refused.last + FORGOTTEN {
            refused.times = 0;
        }
        let delay = SHORTEST * 2_u32.pow(refused.times.min(10));
        refused.times += 1;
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::IpAddr;

    #[tokio::test(start_paused = true)]
    async fn each_refusal_of_a_source_takes_longer_until_a_minute_has_passed() {
        let refusals = Refusals::default();
        let door = |last| {
            let ip = IpAddr::from([10, 0, 0, last]);
            refusals.door(Source::address(ip)).unwrap()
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
        let is_news = |user, what| refusals.door(Source::User(user)).unwrap().is_news(what);
        let logged = ["bob", "bob", "eve", "tls", "ann", "joe"].map(|what| is_news(1, what));
        assert_eq!(logged, [true, false, true, true, true, false]);
        assert!(is_news(2, "bob"));
        tokio::time::advance(FORGOTTEN).await;
        assert!(is_news(1, "joe"));
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_is_judged_while_eight_refusals_of_his_source_are_delayed() {
        let refusals = Arc::new(Refusals::default());
        let eve = Source::User(1);
        for _ in 0..DELAYED {
            let door = refusals.door(eve).unwrap();
            tokio::spawn(async move { door.refuse().await });
        }
        tokio::task::yield_now().await;
        let began = Instant::now();
        refusals.door(Source::User(2)).unwrap().enter().await;
        assert_eq!(began.elapsed(), Duration::ZERO);
        refusals.door(eve).unwrap().enter().await;
        assert_eq!(began.elapsed(), SHORTEST);
        let doors: Vec<_> = std::iter::from_fn(|| refusals.door(eve)).collect();
        assert!(doors.len() < APPLICANTS);
    }

    #[tokio::test(start_paused = true)]
    async fn no_number_of_sources_takes_more_memory() {
        let refusals = Refusals::default();
        for n in 0..MAX_SOURCES as u32 + 16 {
            refusals.door(Source::User(n)).unwrap().delay();
        }
        assert!(refusals.0.lock().len() <= MAX_SOURCES);
    }
}
