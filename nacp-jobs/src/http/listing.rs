//! A user's unfinished jobs, as an HTTP client gets them (specification, 21.3.5).

use nacp_proto::Payload;
use serde::Serialize;

use super::query;
use crate::wire::encode;
use crate::wire::status::{JobInfo, JobState};

#[derive(Serialize)]
struct Listing {
    jobs: Vec<Listed>,
}

#[derive(Serialize)]
struct Listed {
    location: String,
    name: String,
    key: String,
    #[serde(flatten)]
    state: JobState,
}

/// Converts a response to `NApp.jobs`.
pub(super) fn of(jobs: &Payload) -> Payload {
    let jobs = jobs.items().filter_map(|job| job.decode::<JobInfo>().ok());
    let listed = jobs
        .filter(|job| !job.is_of_another_user)
        .filter_map(|job| {
            Some(Listed {
                location: query::location(&job.name, job.key.as_ref()?),
                name: job.name,
                key: job.key?,
                state: job.state,
            })
        });
    let jobs = listed.collect();
    encode(&Listing { jobs })
}
