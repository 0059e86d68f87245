use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::time::{Duration, Instant};

use nacp_hub::{HubConfig, HubEndpoint as _, HubIndex, HubSchedule, Recurrence};
use nacp_jobs::{
    BulkAction, Change, Config, Effect, Endpoint, JobPage, JobQuery, JobSelection, wire,
};
use nacp_link::{Answer, Node, Token};
use nacp_proto::{AppId, Payload};

use crate::input::Input;

/// The names of the jobs in the corpus.
const NAMES: [&str; 3] = ["render", "retried", "work"];

/// Shortly after the corpus was recorded.
const DATE: Duration = Duration::from_secs(1_798_230_000);

/// More effects than this from one input are a loop.
const MAX_EFFECTS: usize = 1_000_000;

type Store = BTreeMap<Vec<u8>, Vec<u8>>;

/// A worker starts with any store. A hub refuses a store or serves it, and then finds the same jobs after a restart. The input
/// is keys and values in turn, each after its length in two bytes.
pub fn records(data: &[u8]) {
    let (mut input, mut store) = (Input::new(data), Store::new());
    while !input.is_empty() {
        store.insert(input.bytes().to_vec(), input.bytes().to_vec());
    }
    work(store.clone());
    let has_segments = correct_checksums(&mut store);
    let Some(mut hub) = App::hub(store, data.len() % 4) else {
        return;
    };
    if has_segments {
        // A forged stub can hide a record until the hub has looked for it and restarted.
        hub.keys();
        hub = App::hub(hub.store, 2).unwrap();
    }
    let query = Payload::new(&JobQuery::default()).unwrap();
    for action in [
        BulkAction::Retry,
        BulkAction::Prioritize(1),
        BulkAction::Abort,
        BulkAction::RetryFromStart,
    ] {
        hub.call(wire::RESULTS, &query);
        hub.call(wire::QUEUES, &Payload::null());
        hub.call(wire::BATCHES, &Payload::null());
        let selection = JobSelection::new(&JobQuery::default(), action);
        hub.call(wire::SELECT, &selection.next_request().unwrap());
        hub.wait(Duration::from_secs(40));
    }
    let mut restarted = App::hub(hub.store.clone(), 0).unwrap();
    assert_eq!(restarted.keys(), hub.keys());
    restarted.wait(Duration::from_secs(8 * 86_400));
}

/// Lets the parser see changed segments, unless their key ends in 0xff. Returns whether there are any.
#[expect(deprecated, reason = "the format uses this hash")]
fn correct_checksums(store: &mut Store) -> bool {
    let mut has_segments = false;
    for (key, value) in store.range_mut(b"HN".to_vec()..b"HO".to_vec()) {
        has_segments = true;
        let payload = Payload::from_received(value.clone()).ok();
        if let Some(bytes) = payload.and_then(|it| it.as_byte_string())
            && let Some((contents, _)) = bytes.split_last_chunk::<8>()
            && !key.ends_with(&[0xff])
        {
            let mut hasher = std::hash::SipHasher::new();
            hasher.write(contents);
            let bytes = [contents, &hasher.finish().to_le_bytes()].concat();
            *value = Payload::byte_string(bytes).as_cbor().to_vec();
        }
    }
    has_segments
}

fn work(store: Store) {
    let mut app = App::new(store);
    for name in NAMES {
        app.endpoint.add_handler(app.now, name.into(), Some(2));
    }
    let entries = app.store.clone().into_iter().collect();
    app.endpoint.restore(app.now, entries);
    for seconds in [0, 60, 8 * 86_400] {
        app.endpoint.jobs(app.now);
        app.wait(Duration::from_secs(seconds));
    }
}

/// A hub uses a stored pace or cursor only if it has that rate or schedule.
fn hub_config() -> HubConfig {
    let mut config = HubConfig::new(NAMES);
    let job = config.jobs.last_mut().unwrap();
    job.rate = Some("1/min".parse().unwrap());
    job.rate_per_key = Some("1/h".parse().unwrap());
    let recurrence = Recurrence::every(Duration::from_secs(10)).unwrap();
    config.schedules = vec![HubSchedule::new("s", &job.name, recurrence)];
    config
}

struct App {
    endpoint: Endpoint,
    store: Store,
    now: Instant,
}

impl App {
    #[expect(clippy::disallowed_methods, reason = "an instant has no other source")]
    fn new(store: Store) -> Self {
        let now = Instant::now();
        let config = nacp_link::Config::new(AppId::new("app").unwrap());
        let node = Node::new(config, now, 0.0, [0; 32]).unwrap();
        Self {
            endpoint: Endpoint::new(node, Config::default(), now, DATE),
            store,
            now,
        }
    }

    /// With 0 for `segment_jobs`, it archives no more jobs.
    fn hub(store: Store, segment_jobs: usize) -> Option<Self> {
        let mut index = HubIndex::default();
        if segment_jobs > 0 {
            index.archive_eagerly(segment_jobs, 1);
        }
        let entries = store.range(index.remaining());
        let entries = entries.map(|(key, value)| (key.clone(), value.clone()));
        index.extend(entries.collect()).ok()?;
        let mut app = Self::new(store);
        app.endpoint.start_hub(app.now, DATE, hub_config(), index);
        app.run();
        Some(app)
    }

    fn call(&mut self, ability: &str, argument: &Payload) -> Answer {
        (self.endpoint).call_hub(self.now, ability, argument, Token(1));
        self.run().unwrap()
    }

    /// Returns the idempotency keys of a hub's jobs.
    fn keys(&mut self) -> Vec<Option<String>> {
        let answer = self.call(wire::HISTORY, &Payload::null());
        let page: JobPage = answer.result().unwrap().decode().unwrap();
        page.jobs.into_iter().map(|job| job.key).collect()
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.endpoint.handle_timeout(self.now);
        self.run();
    }

    /// Executes all effects, and returns the answer to a call.
    fn run(&mut self) -> Option<Answer> {
        let (now, mut answered) = (self.now, None);
        for _ in 0..MAX_EFFECTS {
            match self.endpoint.poll_effect(now) {
                None => return answered,
                Some(Effect::Write(changes)) => {
                    self.write(changes);
                    self.endpoint.handle_written(now, Ok(()));
                }
                Some(Effect::HubWrite(changes)) => {
                    self.write(changes);
                    self.endpoint.handle_hub_written(now, Ok(()));
                }
                Some(Effect::HubRead(keys)) => {
                    let values = keys.iter().map(|key| self.store.get(key).cloned());
                    self.endpoint.handle_hub_read(now, Ok(values.collect()));
                }
                Some(Effect::HubRewound) => panic!("the store has lost no write"),
                Some(Effect::Start(start)) => {
                    (self.endpoint).handle_returned(now, start.run, Answer::ok(start.argument));
                }
                Some(Effect::Controlled { answer, .. }) => answered = Some(answer),
                Some(_) => {}
            }
        }
        panic!("the endpoint never comes to rest");
    }

    fn write(&mut self, changes: Vec<Change>) {
        for (key, value) in changes {
            match value {
                Some(value) => self.store.insert(key, value.as_cbor().to_vec()),
                None => self.store.remove(&key),
            };
        }
    }
}
