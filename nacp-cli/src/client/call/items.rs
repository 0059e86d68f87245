//! Counts and prints a job's progress updates and partial results.

use std::io::{self, IsTerminal};
use std::time::Instant;

use indicatif::{ProgressBar, ProgressDrawTarget};
use nacp::Payload;
use nacp::jobs::JobItem;
use serde::Serialize;

use super::Mode;
use crate::escape::harmless;
use crate::ui::meter::{Meter, live_text};
use crate::ui::missed::Missed;
use crate::ui::output::{Format, Notes, Output};
use crate::value::{self, Json};

const BAR_WIDTH: usize = 24;

/// The counts of the items before the response.
#[derive(Debug, Default, Serialize)]
pub(super) struct Items {
    #[serde(rename = "item_count")]
    pub(super) count: u64,
    pub(super) missed: Missed,
    /// Parts of the result that did not arrive; null if unknown.
    pub(super) missed_parts: Option<u64>,
}

impl Items {
    /// Completes the counts after the response, and warns of missing parts.
    pub(super) fn finish(&mut self, missed_parts: Option<u64>, notes: Notes) {
        self.missed_parts = missed_parts;
        if let Some(missed @ 1..) = missed_parts {
            notes.warning(format_args!(
                "the output is incomplete; missing parts: {missed}"
            ));
        }
        if self.count == 0 {
            // Losses are only counted when a later item arrives.
            self.missed.add(None);
        }
    }
}

#[derive(Serialize)]
struct Item {
    item: Json,
    missed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    part_number: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    repeat: bool,
}

/// Prints items as lines, or in a terminal as a progress bar.
pub(super) struct View {
    prints_progress: bool,
    can_draw: bool,
    meter: Meter,
    bar: Option<ProgressBar>,
}

impl View {
    pub(super) fn new(mode: Mode, output: &Output) -> Self {
        let prints_progress = mode == Mode::Follow;
        // A script that reads the updates must get all of them.
        let is_piped = prints_progress && !io::stdout().is_terminal();
        let can_draw = output.is_human()
            && output.notes().has_progress()
            && !is_piped
            && !ProgressDrawTarget::stderr().is_hidden();
        Self {
            prints_progress,
            can_draw,
            meter: Meter::default(),
            bar: None,
        }
    }

    /// Restarts the estimate, so that time spent paused or queued does not count.
    pub(super) fn reset_eta(&mut self) {
        self.meter = Meter::default();
    }

    /// Hides the bar while `print` runs.
    pub(super) fn above<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    pub(super) fn show(
        &mut self,
        item: &JobItem,
        items: &mut Items,
        output: &mut Output,
    ) -> io::Result<()> {
        items.count += 1;
        items.missed.add(item.missed);
        if !item.is_part && (self.draw(&item.payload) || !self.prints_progress) {
            return Ok(());
        }
        self.above(|| print(item, output))
    }

    fn draw(&mut self, update: &Payload) -> bool {
        if self.can_draw
            && let Some(text) =
                self.meter
                    .render(&value::shown_answer(update), Instant::now(), BAR_WIDTH)
        {
            let bar = self
                .bar
                .get_or_insert_with(|| live_text(ProgressDrawTarget::stderr(), "{wide_msg}"));
            bar.set_message(harmless(text));
            return true;
        }
        false
    }
}

fn print(item: &JobItem, output: &mut Output) -> io::Result<()> {
    if let Some(missed @ 1..) = item.missed {
        output
            .notes()
            .note(format_args!("{missed} items are missing here"));
    }
    if let Some(number) = item.part_number.filter(|_| item.is_repeat) {
        output.notes().warning(format_args!(
            "part {number} is repeated, because the job restarted"
        ));
    }
    let shown = Json::answer(&item.payload);
    match output.format() {
        Format::Human => output.human(shown),
        Format::Ndjson => {
            let missed = item.missed;
            output.record(
                "call-item",
                Item {
                    item: shown,
                    part_number: item.part_number,
                    repeat: item.is_repeat,
                    missed,
                },
            )
        }
        Format::Json | Format::Csv => Ok(()),
    }
}
