//! Prints and follows a job's log.

use std::io::{self, IsTerminal};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget};
use nacp::hub::JobRecord;
use serde::Serialize;
use tokio::time::sleep;

use crate::client::jobs::history::History;
use crate::error::failure::Stop;
use crate::escape::escaped;
use crate::ui::meter::live_text;
use crate::ui::output::Output;

/// Workers send their logs at this interval.
const INTERVAL: Duration = Duration::from_millis(200);

#[derive(Serialize)]
struct Log<'a> {
    text: &'a str,
    /// The line that follows `text` and will be replaced. The last document has it in `text`.
    #[serde(skip_serializing_if = "Option::is_none")]
    redrawn: Option<&'a str>,
    skipped_bytes: u64,
    finished: bool,
}

pub(super) async fn print(
    history: &History<'_>,
    job: &JobRecord,
    output: &mut Output,
) -> Result<(), Stop> {
    let (mut offset, mut redrawn, mut screen) = (0, None, Screen::new(output));
    loop {
        let mut chunk = history
            .request(|| history.session.node.job_log(&history.app, job, offset))
            .await?;
        let is_last = chunk.is_finished || !history.follows;
        let last_line = chunk.redrawn.take_if(|_| is_last);
        chunk.text.extend(last_line.as_deref());
        let log = Log {
            text: &chunk.text,
            redrawn: chunk.redrawn.as_deref(),
            skipped_bytes: chunk.start.saturating_sub(offset),
            finished: chunk.is_finished,
        };
        screen.show(&log, output)?;
        if is_last || !log.text.is_empty() || chunk.redrawn != redrawn {
            output.document("logs", log, None)?;
        }
        if last_line.is_some() {
            output.fragment("\n")?;
        }
        if is_last {
            return Ok(());
        }
        (offset, redrawn) = (chunk.end, chunk.redrawn);
        sleep(INTERVAL).await;
    }
}

/// The human output. Only a terminal gets the redrawn line, because other readers could not remove it again.
struct Screen {
    can_draw: bool,
    is_mid_line: bool,
    redrawn: Option<ProgressBar>,
}

impl Screen {
    fn new(output: &Output) -> Self {
        Self {
            can_draw: output.is_human()
                && output.notes().has_progress()
                && io::stdout().is_terminal()
                && !ProgressDrawTarget::stdout().is_hidden(),
            is_mid_line: false,
            redrawn: None,
        }
    }

    fn show(&mut self, log: &Log<'_>, output: &mut Output) -> io::Result<()> {
        if log.redrawn.is_none() || !log.text.is_empty() || log.skipped_bytes > 0 {
            self.redrawn = None;
        }
        if log.skipped_bytes > 0 {
            output.notes().warning(format_args!(
                "{} bytes of the log were not retained",
                log.skipped_bytes
            ));
        }
        output.fragment(log.text)?;
        if !log.text.is_empty() {
            self.is_mid_line = !log.text.ends_with('\n');
        }
        let Some(line) = log.redrawn.filter(|_| self.can_draw) else {
            return Ok(());
        };
        // Redrawing erases the whole row.
        if std::mem::take(&mut self.is_mid_line) {
            output.fragment("\n")?;
        }
        let line = anstream::adapter::strip_str(line).to_string();
        self.redrawn
            .get_or_insert_with(|| live_text(ProgressDrawTarget::stdout(), "{wide_msg}"))
            .set_message(escaped(line.replace('\t', " ")));
        Ok(())
    }
}
