//! `Builder::inspect_hub_store` refuses what a start would, and disturbs no hub.

use nacp::hub::{HubConfig, JobOptions, StoreFormat};
use nacp::store::{HubStorage, JobStorage as _};
use nacp::{NApp, StartError};

use crate::cluster::{Cluster, Outcome, add};
use crate::loading::{change, record_key, set};

async fn inspect(storage: impl HubStorage) -> Result<Option<u32>, StartError> {
    let builder = NApp::builder("hub").hub(storage, HubConfig::new(["work"]));
    Ok(builder.inspect_hub_store().await?.map(StoreFormat::number))
}

#[tokio::test(start_paused = true)]
async fn an_inspection_returns_the_format_beside_an_active_hub() -> Outcome {
    Cluster::test(false, async |cluster| {
        assert_eq!(inspect(cluster.database.standby()).await?, None);
        let caller = cluster.start().await;
        add(&caller, "a", JobOptions::default()).await?;
        assert_eq!(inspect(cluster.database.standby()).await?, Some(7));
        Ok(())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn an_inspection_refuses_a_store_with_the_error_of_a_start() -> Outcome {
    Cluster::test(false, async |cluster| {
        add(&cluster.start().await, "k", JobOptions::default()).await?;
        cluster.crash("hub").await;
        let database = &cluster.database;
        let mut meta: ciborium::Value = ciborium::from_reader(&*database.get(b"HM").unwrap())?;
        set(&mut meta, "format", 99_u32);
        let record = database.get(&record_key(1));
        for (entry, cause) in [
            (change(b"HM".to_vec(), &meta), "has hub format 99"),
            (
                (b"HU".to_vec(), Some(vec![0])),
                "a worker's jobs or other data",
            ),
            (
                (record_key(1 << 40), record),
                "metadata is missing or damaged",
            ),
        ] {
            let restore = database.back_up();
            database.open().write(vec![entry]).await.unwrap();
            let error = inspect(database.standby()).await.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
            let hub = NApp::builder("hub").hub(database.open(), cluster.config.clone());
            assert_eq!(hub.start().await.unwrap_err().to_string(), error);
            restore();
        }
        Ok(())
    })
    .await
}

#[cfg(unix)]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_inspection_of_postgres_leaves_the_active_hub_alone() -> Outcome {
    let server = nacp_test_support::postgres::Server::new().await;
    let url = server.url();
    let connect = async || nacp::store::PostgresStore::connect(&url).await.unwrap();
    assert_eq!(inspect(connect().await).await?, None);
    let hub = NApp::builder("hub").hub(connect().await, HubConfig::new(["work"]));
    let hub = hub.start().await?;
    let mut jobs = hub.submitter("hub", "work", JobOptions::default().batch("june"));
    jobs.push(None, "before").await?;
    jobs.flush().await?;
    assert_eq!(inspect(connect().await).await?, Some(7));
    jobs.push(None, "after").await?;
    assert_eq!(jobs.flush().await?.total(), 2);
    Ok(())
}
