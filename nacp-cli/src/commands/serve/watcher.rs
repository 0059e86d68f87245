use std::convert::Infallible;
use std::io;
use std::time::Duration;

use nacp::NApp;
use tokio::time::{MissedTickBehavior, interval};

use super::queues::Sampler;
use super::record::Record;
use super::reports::Reports;
use super::sender::{KEYS, Sender};
use crate::error::failure::{Failure, Stop};
use crate::ui::keys::{Keys, next_key};
use crate::ui::output::Output;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// `serve --watch`: prints what happens to the server's links.
pub(super) struct Watcher<'a> {
    node: &'a NApp,
    reports: Reports,
    sampler: Sampler,
    sender: Sender<'a>,
    /// These wait for the next sample, so that they follow the report that explains them.
    outcomes: Vec<Record>,
}

impl<'a> Watcher<'a> {
    pub(super) fn new(node: &'a NApp) -> Result<Self, Failure> {
        Ok(Self {
            node,
            reports: Reports::listen(node)?,
            sampler: Sampler::default(),
            sender: Sender::new(node),
            outcomes: Vec::new(),
        })
    }

    pub(super) async fn run(mut self, output: &mut Output) -> Result<Infallible, Stop> {
        let mut keys = Keys::listen();
        if keys.is_some() {
            output.notes().note(KEYS);
        }
        let mut samples = interval(SAMPLE_INTERVAL);
        samples.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                // Before the keys, so that each request is queued before the next key is read.
                Some(outcome) = self.sender.outcome() => self.outcomes.push(outcome),
                // Before the reports, because those may never pause.
                _ = samples.tick() => self.sample(output)?,
                record = self.reports.next() => record.ok_or_else(super::ended)?.print(output)?,
                key = next_key(&mut keys) => if let Some(sent) = self.sender.press(key) {
                    sent.print(output)?;
                },
            }
        }
    }

    fn sample(&mut self, output: &mut Output) -> io::Result<()> {
        if let missed @ 1.. = self.reports.take_missed() {
            let notes = output.notes();
            notes.warning(format_args!("{missed} reports came too fast to be shown"));
        }
        for outcome in self.outcomes.drain(..) {
            outcome.print(output)?;
        }
        for (app, queues) in self.sampler.changes(self.node.links()) {
            let app = app.as_str().to_owned();
            Record::Queues { app, queues }.print(output)?;
        }
        Ok(())
    }
}
