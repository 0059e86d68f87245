use std::cell::Cell;
use std::io;
use std::time::Duration;

use nacp::AppId;
use nacp::monitor::LinkInfo;
use serde::Serialize;
use textwrap::core::display_width;

use crate::client::dial::Session;
use crate::error::failure::Failure;
use crate::ui::latency::millis;
use crate::ui::output::{Output, Tone, hung};

/// What a stage tests, and the deadline of the whole probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) session: &'a Session,
    pub(super) peer: Option<&'a AppId>,
    pub(super) link: Option<&'a LinkInfo>,
    pub(super) deadline: tokio::time::Instant,
    pub(super) step_began: &'a Cell<tokio::time::Instant>,
}

/// How a stage went.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Ok,
    Warn,
    Fail,
    Skipped,
}

impl Status {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warn => "warn",
            Self::Fail => "FAIL",
            Self::Skipped => "skipped",
        }
    }

    const fn tone(self) -> Tone {
        match self {
            Self::Ok => Tone::Good,
            Self::Warn => Tone::Doubtful,
            Self::Fail => Tone::Bad,
            Self::Skipped => Tone::Faint,
        }
    }
}

/// One stage of the diagnosis.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Stage {
    pub(crate) name: &'static str,
    pub(crate) status: Status,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<String>,
    /// Whether its warning is only advice on speed, which no monitor should raise an alert for.
    #[serde(skip)]
    pub(crate) is_advice: bool,
}

impl Stage {
    pub(super) fn ok(
        name: &'static str,
        took: Option<Duration>,
        detail: impl Into<String>,
    ) -> Self {
        Self {
            name,
            status: Status::Ok,
            ms: took.map(millis),
            detail: Some(detail.into()).filter(|detail| !detail.is_empty()),
            hint: None,
            is_advice: false,
        }
    }

    /// The stage went through, and something about it is not as it should be.
    #[must_use]
    pub(super) fn warn(mut self, hint: impl Into<String>) -> Self {
        self.status = Status::Warn;
        self.hint = Some(hint.into());
        self
    }

    #[must_use]
    pub(super) fn advise(mut self, hint: impl Into<String>) -> Self {
        self.is_advice = true;
        self.warn(hint)
    }

    pub(crate) fn hint(&self) -> &str {
        self.hint.as_deref().unwrap_or_default()
    }

    pub(super) fn failed(failure: &Failure, took: Option<Duration>) -> Self {
        Self {
            name: failure.stage,
            status: Status::Fail,
            ms: took.map(millis),
            detail: Some(failure.message.clone()),
            hint: failure.hint.clone(),
            is_advice: false,
        }
    }

    fn skipped(name: &'static str) -> Self {
        Self {
            name,
            status: Status::Skipped,
            ms: None,
            detail: None,
            hint: None,
            is_advice: false,
        }
    }
}

/// The stages so far, each shown as it ends.
#[derive(Debug)]
pub(super) struct Stages {
    /// What there is to go through, in order.
    plan: Vec<&'static str>,
    /// Whether people see each.
    is_told: bool,
    pub(super) done: Vec<Stage>,
}

impl Stages {
    pub(super) const fn new(plan: Vec<&'static str>, is_told: bool) -> Self {
        Self {
            plan,
            is_told,
            done: Vec::new(),
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.done.iter().any(|stage| stage.name == name)
    }

    pub(super) fn push(&mut self, stage: Stage, output: &mut Output) -> io::Result<()> {
        show(&stage, self.is_told, output)?;
        self.done.push(stage);
        Ok(())
    }

    /// Everything that was not reached.
    pub(super) fn skip_rest(&mut self, output: &mut Output) -> io::Result<()> {
        for name in self.plan.clone() {
            if !self.has(name) {
                self.push(Stage::skipped(name), output)?;
            }
        }
        Ok(())
    }
}

/// Prints one stage. The cause of a failure is printed when the command ends.
fn show(stage: &Stage, is_told: bool, output: &mut Output) -> io::Result<()> {
    let ms = stage.ms.map_or_default(|ms| ms.to_string());
    let detail = stage.detail.as_deref().unwrap_or_default();
    let word = stage.status.word();
    output.row(&[
        &stage.name,
        &word.to_lowercase(),
        &ms,
        &detail.replace('\n', "; "),
        &stage.hint(),
    ])?;
    if !is_told || stage.status == Status::Skipped {
        return Ok(());
    }
    let time = stage.ms.map_or_default(|ms| format!("{ms:.1} ms"));
    let word = stage.status.tone().paint(format!("{word:<4}"));
    let before = format!("  {:<10}  {word} {time:>10}  ", stage.name);
    let told = match stage.status {
        Status::Ok => detail.to_owned(),
        Status::Warn => format!("{detail}\n{}", stage.hint()),
        Status::Fail | Status::Skipped => String::new(),
    };
    let room = output.width().saturating_sub(display_width(&before));
    for line in hung(&before, &told, room) {
        output.word(line)?;
    }
    Ok(())
}
