//! A store whose records fill several pages, which are decoded in parallel.

use std::ops::RangeInclusive;

use ciborium::Value;
use nacp::store::JobStorage as _;

use crate::cluster::{Cluster, Outcome};

/// More pages of 16,384 than are decoded at once, and part of another.
const JOBS: u64 = 82_000;

pub(crate) fn set(entry: &mut Value, field: &str, value: impl Into<Value>) {
    let mut fields = entry.as_map_mut().unwrap().iter_mut();
    let (_, old) = fields.find(|it| it.0.as_text() == Some(field)).unwrap();
    *old = value.into();
}

pub(crate) fn change(key: Vec<u8>, entry: &Value) -> nacp::store::Change {
    let mut bytes = Vec::new();
    ciborium::into_writer(entry, &mut bytes).unwrap();
    (key, Some(bytes))
}

pub(crate) fn record_key(number: u64) -> Vec<u8> {
    [b"HR", &number.to_be_bytes()[..]].concat()
}

/// Adds jobs whose keys are their numbers to a stopped hub's store, which is much quicker than submitting them.
pub(crate) async fn copy_record(
    cluster: &Cluster,
    original: u64,
    name: &str,
    numbers: RangeInclusive<u64>,
) {
    let [mut record, mut meta]: [Value; 2] = [record_key(original), b"HM".to_vec()]
        .map(|key| ciborium::from_reader(&*cluster.database.get(&key).unwrap()).unwrap());
    set(&mut meta, "lastJob", *numbers.end());
    set(&mut record, "name", name);
    let copies = numbers.map(|number| {
        set(&mut record, "key", number.to_string());
        set(&mut record, "id", number.to_string());
        change(record_key(number), &record)
    });
    let meta = change(b"HM".to_vec(), &meta);
    let changes = copies.chain([meta]).collect();
    cluster.database.open().write(changes).await.unwrap();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn every_job_of_a_large_store_is_loaded_once_and_in_order() -> Outcome {
    Cluster::test(false, async |cluster| {
        let caller = cluster.start().await;
        caller.enqueue("hub", "work", "1", "1").await?;
        cluster.crash("hub").await;
        copy_record(cluster, 1, "work", 2..=JOBS).await;
        let hub = cluster.hub().await;
        let queues = hub.queues("hub").await?;
        assert_eq!(queues.iter().map(|it| it.queued).sum::<u64>(), JOBS);
        for number in [1, 16_383, 16_384, 65_536, 81_920, JOBS] {
            let record = cluster.record(&number.to_string()).await;
            assert_eq!(record.place, Some(number));
        }
        Ok(())
    })
    .await
}
