use std::fmt::Display;
use std::io;
use std::time::Instant;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use textwrap::core::display_width;

use super::findings::Check;
use super::worker::STEPS;
use crate::ui::output::{Output, Tone, hung};

/// The timeline on standard output, above a progress bar on standard error.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) output: &'a mut Output,
    bar: ProgressBar,
    began: Instant,
}

impl<'a> View<'a> {
    pub(super) fn new(output: &'a mut Output) -> Self {
        Self {
            output,
            bar: ProgressBar::with_draw_target(Some(STEPS.into()), ProgressDrawTarget::hidden()),
            began: Instant::now(),
        }
    }

    pub(super) fn heading(&mut self, text: &str) -> io::Result<()> {
        self.print("", &Tone::Strong.paint(text).to_string())
    }

    pub(super) fn event(&mut self, label: &str, text: impl Display) -> io::Result<()> {
        let time = Tone::Faint.paint(format!("{:4.1} s", self.began.elapsed().as_secs_f64()));
        self.print(&format!("  {time}  {label:<8} "), &text.to_string())
    }

    pub(super) fn show_bar(&self) {
        if let Ok(style) = ProgressStyle::with_template("   {bar:25} {pos:>2}/{len}  {wide_msg}") {
            self.bar.set_style(style);
        }
        if self.output.is_human() && self.output.notes().has_progress() {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
    }

    pub(super) fn update_bar(&self, step: u32, message: String) {
        self.bar.set_position(step.into());
        self.bar.set_message(message);
    }

    pub(super) fn hide_bar(&self) {
        self.bar.finish_and_clear();
    }

    pub(super) fn verdict(&mut self, checks: &[Check]) -> io::Result<()> {
        self.heading("4. Clean up and verify")?;
        for check in checks {
            let word = if check.ok {
                Tone::Good.paint("ok")
            } else {
                Tone::Bad.paint("FAIL")
            };
            self.print(&format!("{word:>8}  "), &check.claim)?;
        }
        if checks.iter().all(|check| check.ok) {
            let verdict = Tone::Good.paint("The job survived a disconnect and a crash.");
            self.print("", &format!("{verdict} Next: nacp-cli --help"))?;
        }
        Ok(())
    }

    fn print(&mut self, prefix: &str, text: &str) -> io::Result<()> {
        let width = self.output.width().saturating_sub(display_width(prefix));
        let lines = hung(prefix, text, width);
        self.bar
            .suspend(|| lines.iter().try_for_each(|line| self.output.word(line)))
    }
}
