//! The abilities that add many jobs and read their results (specification, 16.8).

use std::ops::Range;

use nacp_jobs::failure::KEY_IN_USE;
use nacp_jobs::failure::{self, Failure};
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_jobs::owner::argument::decode;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::wire::{Add, Added, AddedKey, MAX_ADDED};
use nacp_jobs::{JobQuery, JobRecord};
use nacp_jobs::{JobResult, ResultPage};
use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Headers, Payload};

use super::{options, queries};
use crate::catalog::{Order, Unread};
use crate::deferred::Unserved;
use crate::hub::Hub;
use crate::job::record::Field;
use crate::ledger::Ledger;
use crate::pending::{PageReader, Read};
use crate::rights::{is_countable, may_manage};

/// A page of results ends at so many jobs or bytes.
const PAGE_JOBS: usize = 256;
const PAGE_BYTES: u64 = 4 << 20;

/// The pages that one app may be waiting for.
const MAX_OPEN_PAGES: usize = 8;

impl Hub {
    /// Responds to `NApp.add`.
    pub(super) fn add_jobs(
        &mut self,
        io: &mut Io,
        app: &AppId,
        payload: &Payload,
        headers: Option<&Headers>,
    ) -> Result<Added, Unserved> {
        let mut items = payload.items();
        let Add {
            name,
            options,
            allow_empty,
        } = decode(&items.next().unwrap_or_default())?;
        if !access::may_run(io, app, &name) {
            return Err(failure::forbidden().into());
        }
        options::check_options(io, &self.ledger, app, &name, &options)?;
        self.ledger.check_name(&name)?;
        let items: Vec<_> = items.take(2 * MAX_ADDED + 1).collect();
        let (jobs, []) = items.as_chunks() else {
            let expected = format!("expected up to {MAX_ADDED} keys, each with an argument");
            return Err(failure::bad_argument(&expected).into());
        };
        if allow_empty && jobs.is_empty() {
            self.add_empty_batch(io, app, &name, &options)?;
        }
        let keys = jobs
            .iter()
            .map_while(|[key, _]| decode::<AddedKey>(key).ok());
        self.ledger.catalog().require_keys(
            io,
            app,
            keys.map(|it| access::scoped(io, app, name.clone(), it.key().clone())),
        )?;
        let mut added = Added::default();
        for (index, [key, argument]) in jobs.iter().enumerate() {
            let keys = decode(key).map_err(Unserved::from);
            let created = keys.and_then(|keys: AddedKey| {
                let key = access::scoped(io, app, name.clone(), keys.key().clone());
                let options = match keys {
                    AddedKey::Alone(_) => &options,
                    AddedKey::Both(_, own) => &options.clone().concurrency_key(own),
                };
                options::check_options(io, &self.ledger, app, &name, options)?;
                self.submit_new(io, app, headers, key, argument, options)
            });
            match created {
                Ok(Some(_)) => added.created += 1,
                Ok(None) => added.existing += 1,
                Err(Unserved::Refused(refusal)) if is_conflict(&refusal) => {
                    added.conflicts.push(index)
                }
                Err(refusal) if index == 0 => return Err(refusal),
                Err(_) => break,
            }
        }
        Ok(added)
    }

    /// Responds to `NApp.results` once the values have been read.
    pub(super) fn read_results(
        &mut self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
        operator: Operator,
    ) -> Result<(), Unread> {
        let (now, key) = (self.ledger.clock().date(io.now), query.key.as_deref());
        let is_visible = |id| self.allows_with_key(io, app, JobAction::Watch, id, key);
        let found = self.ledger.catalog().page(
            query,
            now,
            results_window(query),
            Order::OldestFirst,
            is_visible,
        )?;
        let (mut page, mut values, mut bytes) = (ResultPage::default(), Vec::new(), 0);
        page.next = found.next.map(|id| id.0);
        for (id, job) in found.visible {
            let (record, is_finished) = (&job.record, job.stage().is_finished());
            let has_argument = may_manage(io, app, record);
            let fields = [
                (Field::Argument, has_argument),
                (Field::Result, is_finished),
            ];
            let fields = fields.map(|(field, is_read)| is_read.then_some(field));
            bytes += fields
                .iter()
                .flatten()
                .map(|it| record.size(*it))
                .sum::<u64>();
            if !page.jobs.is_empty() && bytes > PAGE_BYTES {
                page.next = Some(id.0);
                break;
            }
            values.extend(fields.map(|field| (id, field)));
            let error = record.error.as_ref().filter(|_| is_finished);
            page.jobs.push(JobResult {
                record: fit_deeper(self.describe_job(io, app, id, job)),
                argument: None,
                result: None,
                why: error.map(|error| error.why.to_string()),
                _more: (),
            });
        }
        let hidden = found.hidden.iter().filter(|(id, job)| {
            page.next.is_none_or(|next| id.0 < next) && is_countable(io, app, query, job)
        });
        page.denied = hidden.count() as u64;
        // Also in a later page: a batch that has been evicted meanwhile has forgotten its losses.
        let is_empty = page.jobs.is_empty() && page.next.is_none();
        (page.is_unknown_name, page.is_unknown_batch) =
            queries::unknowns(io, &self.ledger, app, query, is_empty);
        let parts = query
            .batch
            .iter()
            .flat_map(|it| queries::batch_infos(io, &self.ledger, app, Some(it)));
        let parts = parts.filter(|it| query.name.as_ref().is_none_or(|name| *name == it.job));
        page.lost = parts.fold(0, |lost, it| lost.saturating_add(it.lost));
        let reader = PageReader {
            operator,
            app: app.clone(),
            is_outsider: io.is_outsider(app),
            page,
        };
        self.ledger.read_page(&values, reader);
        Ok(())
    }
}

/// An evicted key counts too: its argument cannot be compared, and the batch would lack its result.
fn is_conflict(refusal: &Answer) -> bool {
    refusal.why() == Some(KEY_IN_USE) || Failure::read(refusal.payload()).is(Failure::EXPIRED)
}

/// A page of results nests a record one level deeper than the lists for which its progress was checked.
fn fit_deeper(mut record: JobRecord) -> JobRecord {
    record
        .progress
        .take_if(|update| Payload::new(&[[[[&*update]]]]).is_err());
    record
}

/// Returns the job numbers that a page of results may have, and its size.
fn results_window(query: &JobQuery) -> (Range<JobId>, usize) {
    let range = JobId(query.cursor.unwrap_or(0))..JobId(u64::MAX);
    (range, query.limit.unwrap_or(PAGE_JOBS).clamp(1, PAGE_JOBS))
}

pub(super) fn check_open_pages(ledger: &Ledger, app: &AppId) -> Result<(), Answer> {
    let is_own = |read: &&Read| matches!(read, Read::Page(reader) if reader.app == *app);
    if ledger.store().reads().filter(is_own).count() < MAX_OPEN_PAGES {
        return Ok(());
    }
    let error = format!("an app may wait for {MAX_OPEN_PAGES} pages of results");
    Err(Failure::new(error).unavailable().answer("limit-reached"))
}
