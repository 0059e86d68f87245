use std::{fmt, io};

use serde::Serialize;

use super::queues::Queues;
use crate::escape::Escaped;
use crate::ui::output::{Output, Tone};

/// One line of the server's output. Only `--watch` prints those after `Link`.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Record {
    Listening {
        target: String,
        app: String,
        address: String,
    },
    Link {
        app: String,
        state: &'static str,
        resumed: Option<bool>,
        cause: &'static str,
    },
    Queues {
        app: String,
        #[serde(flatten)]
        queues: Queues,
    },
    Warning {
        app: String,
        name: String,
        reason: &'static str,
        message: Option<Message>,
    },
    Sent {
        message: Message,
    },
    Outcome {
        app: String,
        message: Message,
        error: Option<String>,
    },
}

/// The message that a record is about.
#[derive(Debug, Serialize)]
pub(super) struct Message {
    #[serde(rename = "type")]
    pub(super) type_name: String,
    /// Set if a key has sent it.
    pub(super) number: Option<u64>,
}

impl Record {
    pub(super) fn print(&self, output: &mut Output) -> io::Result<()> {
        output.human(self)?;
        self.print_json(output)
    }

    pub(super) fn print_json(&self, output: &mut Output) -> io::Result<()> {
        output.record("serve-event", self)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listening { target, .. } => f.write_str(target),
            Self::Link {
                app,
                state,
                resumed,
                cause,
            } => {
                let resumed = resumed.filter(|it| *it).map_or("", |_| ", resumed");
                write!(f, "{}: {state} ({cause}{resumed})", Escaped(app))
            }
            Self::Queues { app, queues } => write!(f, "{}: {queues}", Escaped(app)),
            Self::Warning {
                app,
                name,
                reason,
                message,
            } => {
                let name = Tone::Doubtful.paint(name);
                write!(f, "{}: {name} {reason}", Escaped(app))?;
                message.iter().try_for_each(|it| write!(f, " ({it})"))
            }
            Self::Sent { message } => write!(f, "sent {message}"),
            Self::Outcome {
                app,
                message,
                error,
            } => match error {
                None => write!(f, "{}: {message} answered", Escaped(app)),
                Some(why) => write!(f, "{}: {message} failed ({})", Escaped(app), Escaped(why)),
            },
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(&self.type_name))?;
        self.number.map_or(Ok(()), |number| write!(f, " {number}"))
    }
}
