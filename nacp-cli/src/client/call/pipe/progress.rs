//! What a transfer shows on standard error.

use std::cell::{Cell, RefCell};

use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget};
use nacp::jobs::JobItem;

use crate::escape::harmless;
use crate::ui::meter::live_text;
use crate::ui::output::Notes;
use crate::value::Json;

/// A line in a terminal, with the bytes of each direction and the job's last progress update.
pub(super) struct Progress {
    notes: Notes,
    line: RefCell<Option<ProgressBar>>,
    sent: Cell<u64>,
    received: Cell<u64>,
}

impl Progress {
    pub(super) fn new(notes: Notes) -> Self {
        let line = || live_text(ProgressDrawTarget::stderr(), "{prefix} {wide_msg}");
        Self {
            notes,
            line: RefCell::new(notes.has_progress().then(line)),
            sent: Cell::new(0),
            received: Cell::new(0),
        }
    }

    pub(super) fn add_sent(&self, bytes: usize) {
        self.sent.update(|sent| sent + bytes as u64);
        self.draw();
    }

    pub(super) fn add_received(&self, bytes: usize) {
        self.received.update(|received| received + bytes as u64);
        self.draw();
    }

    pub(super) fn draw(&self) {
        if let Some(line) = &*self.line.borrow() {
            let (sent, received) = (HumanBytes(self.sent.get()), HumanBytes(self.received.get()));
            line.set_prefix(format!("sent {sent}, received {received}"));
        }
    }

    /// Removes the line for good, because it would overwrite the data in the same terminal.
    pub(super) fn hide(&self) {
        if let Some(line) = self.line.take() {
            line.finish_and_clear();
        }
    }

    pub(super) fn show(&self, item: &JobItem) {
        let json = || harmless(Json::answer(&item.payload).to_string());
        if item.is_part {
            self.note(&format!("part: {}", json()));
        } else if let Some(line) = &*self.line.borrow() {
            line.set_message(json());
        }
    }

    /// Prints a status message above the line.
    pub(super) fn note(&self, text: &str) {
        match &*self.line.borrow() {
            Some(line) => line.suspend(|| self.notes.note(text)),
            None => self.notes.note(text),
        }
    }
}
