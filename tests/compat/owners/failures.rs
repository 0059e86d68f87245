//! A stored job that fails after the upgrade runs once more when its key is repeated, and no other user gains its new result.

use anyhow::Result;
use nacp::RequestError;

use super::site::{Server, Site, join, run};
use super::{Host, Mode};

const ANNS: (&str, &str) = ("scan", "running-1");
const BOBS: (&str, &str) = ("scan", "running-3");

#[derive(Debug, Clone, Copy, PartialEq)]
enum Joined {
    Nothing,
    Failure,
    /// With the job's argument.
    Success(Host),
}

async fn joined(site: &Site, id: &str, job: (&str, &str)) -> Result<Joined> {
    let caller = site.caller(id).await?;
    let outcome = join(&caller, job).await;
    caller.terminate().await;
    Ok(match outcome {
        Ok(report) => Joined::Success(report.argument),
        Err(RequestError::NotFound(_)) => Joined::Nothing,
        Err(error) if error.remote_error().as_deref() == Some("unreachable host") => {
            Joined::Failure
        }
        Err(error) => return Err(error.into()),
    })
}

async fn both_jobs_fail(site: &mut Site) -> Result<()> {
    site.finish(&[ANNS.1, BOBS.1]).await?;
    for (id, job) in [("ann/laptop", ANNS), ("bob/laptop", BOBS)] {
        assert_eq!(joined(site, id, job).await?, Joined::Failure);
    }
    Ok(())
}

/// Ann repeats her job, and the meter takes Bob's key for an argument of its own. Returns which of the two keys have started.
async fn repeat(site: &mut Site) -> Result<Vec<String>> {
    site.finish(&[]).await?;
    for (id, job, number) in [("ann/laptop", ANNS, 11), ("meter", BOBS, 44)] {
        let (caller, argument) = (site.caller(id).await?, Host::argument(number));
        assert_eq!(run(&caller, job, argument).await?.argument, argument);
        caller.terminate().await;
    }
    let started = site.take_started().into_iter().map(|(key, _)| key);
    let started = started.filter(|key| [ANNS.1, BOBS.1].contains(&key.as_str()));
    Ok(started.collect())
}

async fn bob_gets_a_new_result_only_in_a_scope_that_he_shares(site: &Site) -> Result<()> {
    let [anns, meters] = [11, 44].map(|number| Joined::Success(Host::argument(number)));
    let expected = match site.mode {
        Mode::Open | Mode::Everybody => [anns, meters],
        // A hub revives its submitter's job in place, for the sake of its batches.
        Mode::Policy if site.is_hub => [anns, Joined::Failure],
        Mode::Policy => [Joined::Failure; 2],
        Mode::Private | Mode::Isolated => [Joined::Nothing, Joined::Failure],
    };
    let found = [
        joined(site, "bob/laptop", ANNS).await?,
        joined(site, "bob/laptop", BOBS).await?,
    ];
    assert_eq!(found, expected);
    Ok(())
}

fn check(server: Server<'_>, mode: Mode) -> Result<()> {
    server.serve(mode, both_jobs_fail)?;
    for expected in [&[ANNS.1, BOBS.1][..], &[]] {
        server.serve(mode, async |site| {
            assert_eq!(repeat(site).await?, expected);
            bob_gets_a_new_result_only_in_a_scope_that_he_shares(site).await
        })?;
    }
    Ok(())
}

test_workers!(check);
test_hubs!(check);
