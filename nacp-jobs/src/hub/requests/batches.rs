//! The abilities that add many jobs, count them and read their results (specification, 16.8).

use std::collections::BTreeMap;
use std::ops::Range;

use nacp_link::{Answer, JobAccess, JobAction};
use nacp_proto::{AppId, Headers, Payload, Text};

use super::control::may_manage;
use crate::argument::decode;
use crate::batch::{BatchInfo, JobResult, ResultPage};
use crate::failure::{self, Failure};
use crate::history::{JobQuery, JobRecord};
use crate::hub::catalog::{Group, Job, MAX_PAGE, MAX_SCANNED, Order, Unread};
use crate::hub::deferred::Unserved;
use crate::hub::job::record::Field;
use crate::hub::{Hub, Read};
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::access;
use crate::owner::admission::KEY_IN_USE;
use crate::owner::controls::Operator;
use crate::wire::{Add, Added, AddedKey, MAX_ADDED, encode};

/// A page of results ends at so many jobs or bytes.
const PAGE_JOBS: usize = 256;
const PAGE_BYTES: u64 = 4 << 20;

/// The pages that one app may be waiting for.
const MAX_OPEN_PAGES: usize = 8;

/// A page of results that waits for its values.
#[derive(Debug)]
pub(in crate::hub) struct PageReader {
    pub(in crate::hub) operator: Operator,
    app: AppId,
    page: ResultPage,
}

/// Returns whether an app that names a batch may know how many of its jobs have this name and scope.
fn may_count(io: &Io, app: &AppId, name: &Text, scope: Option<&Text>) -> bool {
    access::may_run(io, app, name) && access::key_scope(io, app, name).as_ref() == scope
}

fn may_list(io: &Io, app: &AppId, name: &str) -> bool {
    let access = JobAccess::new(JobAction::Watch, name, None, None);
    access::allows(io, app, access, false)
}

/// Returns whether an app that names a batch may know of this part of it.
pub(super) fn may_see(io: &Io, app: &AppId, group: &Group) -> bool {
    may_list(io, app, &group.name) || may_count(io, app, &group.name, group.scope.as_ref())
}

/// Returns whether a job that is withheld from an app counts as denied, so that a partial answer does not pass for a whole one.
pub(super) fn is_countable(io: &Io, app: &AppId, query: &JobQuery, job: &Job) -> bool {
    query.batch.is_some() && may_count(io, app, &job.record.name, job.record.scope.as_ref())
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

impl Hub {
    /// Responds to `NApp.add`.
    pub(in crate::hub) fn add(
        &mut self,
        io: &mut Io,
        app: &AppId,
        (payload, headers): (&Payload, Option<&Headers>),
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
        self.check_options(io, (app, &name), &options)?;
        self.check_name(&name)?;
        let items: Vec<_> = items.take(2 * MAX_ADDED + 1).collect();
        let (jobs, []) = items.as_chunks() else {
            let expected = format!("expected up to {MAX_ADDED} keys, each with an argument");
            return Err(failure::bad_argument(&expected).into());
        };
        if allow_empty && jobs.is_empty() {
            self.add_empty(io, app, &name, &options)?;
        }
        let keys = jobs
            .iter()
            .map_while(|[key, _]| decode::<AddedKey>(key).ok());
        self.catalog
            .require_keys(keys.map(|it| access::scoped(io, app, name.clone(), it.key().clone())))?;
        let mut added = Added::default();
        for (index, [key, argument]) in jobs.iter().enumerate() {
            let keys = decode(key).map_err(Unserved::from);
            let created = keys.and_then(|keys: AddedKey| {
                let key = access::scoped(io, app, name.clone(), keys.key().clone());
                let options = match keys {
                    AddedKey::Alone(_) => &options,
                    AddedKey::Both(_, own) => &options.clone().concurrency_key(own),
                };
                self.check_options(io, (app, &name), options)?;
                self.submit_new(io, (app, headers), key, argument, options)
            });
            match created {
                Ok(Some(_)) => added.created += 1,
                Ok(None) => added.existing += 1,
                Err(Unserved::Refused(refusal)) if refusal.why() == Some(KEY_IN_USE) => {
                    added.conflicts.push(index)
                }
                Err(refusal) if index == 0 => return Err(refusal),
                Err(_) => break,
            }
        }
        Ok(added)
    }

    /// Responds to `NApp.batches`.
    pub(in crate::hub) fn batches(
        &self,
        io: &Io,
        app: &AppId,
        batch: Option<&str>,
    ) -> Vec<BatchInfo> {
        let index = self.catalog.batches();
        let named = batch.into_iter().flat_map(|batch| index.named(batch));
        let named = named.filter(|(group, _)| may_see(io, app, group));
        let names = self
            .catalog
            .names()
            .filter(|name| batch.is_none() && may_list(io, app, name));
        let (mut infos, mut positions) = (Vec::<BatchInfo>::new(), BTreeMap::new());
        for (group, members) in named.chain(index.newest(names).take(MAX_SCANNED)) {
            let position = *positions
                .entry((&group.batch, &group.name))
                .or_insert(infos.len());
            if position == infos.len() {
                infos.push(BatchInfo::new(&group.batch, &group.name));
            }
            let (stages, info) = (&members.stages, &mut infos[position]);
            let oldest = stages.iter().filter_map(|jobs| jobs.first()).min();
            let oldest = oldest.and_then(|id| self.catalog.outline(id));
            let empty_since = members.losses.empty.as_ref().map(|it| it.since);
            info.add(
                stages.each_ref().map(|jobs| jobs.len() as u64),
                oldest.map(|(job, _)| job.since).or(empty_since),
            );
            let [lost, unsuccessful] = members.losses.missing();
            info.lost = info.lost.saturating_add(lost);
            info.lost_unsuccessful = (info.lost_unsuccessful).saturating_add(unsuccessful);
        }
        infos.truncate(MAX_PAGE);
        infos
    }

    /// Returns whether a query's name and its batch are unknown, and so probably mistyped.
    ///
    /// `is_empty` says that the query has found nothing. An app may see its own jobs in a batch that it may not count.
    pub(super) fn unknowns(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
        is_empty: bool,
    ) -> (bool, bool) {
        let is_missing = |batch| is_empty && self.batches(io, app, Some(batch)).is_empty();
        (
            query
                .name
                .as_deref()
                .is_some_and(|name| !self.catalog.has_name(name)),
            query.batch.as_deref().is_some_and(is_missing),
        )
    }

    pub(super) fn check_open_pages(&self, app: &AppId) -> Result<(), Answer> {
        let is_own = |read: &&Read| matches!(read, Read::Page(reader) if reader.app == *app);
        if self.store.reads().filter(is_own).count() < MAX_OPEN_PAGES {
            return Ok(());
        }
        let error = format!("an app may wait for {MAX_OPEN_PAGES} pages of results");
        Err(Failure::new(error).unavailable().answer("limit-reached"))
    }

    /// Responds to `NApp.results` once the values have been read.
    pub(super) fn read_results(
        &mut self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
        operator: Operator,
    ) -> Result<(), Unread> {
        let (now, key) = (self.clock.date(io.now), query.key.as_deref());
        let is_visible = |id| self.allows_with_key(io, app, JobAction::Watch, id, key);
        let found = self.catalog.page(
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
            values.extend(fields.map(|field| (id, record, field)));
            let error = record.error.as_ref().filter(|_| is_finished);
            page.jobs.push(JobResult {
                record: fit_deeper(self.describe(io, id, job)),
                argument: None,
                result: None,
                why: error.map(|error| error.why.to_string()),
            });
        }
        let hidden = found.hidden.iter().filter(|(id, job)| {
            page.next.is_none_or(|next| id.0 < next) && is_countable(io, app, query, job)
        });
        page.denied = hidden.count() as u64;
        // Also in a later page: a batch that has been evicted meanwhile has forgotten its losses.
        let is_empty = page.jobs.is_empty() && page.next.is_none();
        (page.is_unknown_name, page.is_unknown_batch) = self.unknowns(io, app, query, is_empty);
        let parts = query
            .batch
            .iter()
            .flat_map(|it| self.batches(io, app, Some(it)));
        let parts = parts.filter(|it| query.name.as_ref().is_none_or(|name| *name == it.job));
        page.lost = parts.fold(0, |lost, it| lost.saturating_add(it.lost));
        let reader = PageReader {
            operator,
            app: app.clone(),
            page,
        };
        self.store.read_many(values, Read::Page(Box::new(reader)));
        Ok(())
    }
}

impl PageReader {
    pub(in crate::hub) fn respond(mut self, io: &mut Io, values: Vec<Option<Payload>>) {
        let mut values = values.into_iter();
        for job in &mut self.page.jobs {
            (job.argument, job.result) = (values.next().flatten(), values.next().flatten());
            job.why.take_if(|_| job.result.is_none());
        }
        self.operator.respond(io, Answer::ok(encode(&self.page)));
    }
}
