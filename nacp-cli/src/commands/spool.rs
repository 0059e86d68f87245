//! Shows the depth and the dead letters of a spool, from its files.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytesize::ByteSize;
use clap::Args;
use nacp::AppId;
use nacp_spool::{
    DeadLetter, Destination, DestinationStatus, OpenError, OpenErrorKind, Snapshot, Status,
    StorageError,
};
use serde::Serialize;

use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::output::{Format, Output, hung, table};
use crate::value::Json;

const EXAMPLES: &str = "\
Examples:
  nacp-cli spool readings.spool                  depth, losses, dead letters
  nacp-cli spool readings.spool --dead-letters   every dead letter
  nacp-cli spool readings.spool -n 0 --json      the counts, for a monitor

A spool is the folder in which an app keeps calls until they are delivered. A
dead letter is a call that no retry can deliver. Evicted and damaged records
are counted since the spool was created.

A record 'of principals' waits until its user is logged in. One with its 'user
unknown' was made before the destination had named the user. After a restart of
the app it runs as no principal, unless the spool is opened with `any_user`.

This takes no lock and changes no file, so it works while the app runs. Records
that were delivered in the last second may still count. CSV has the
destinations, or with --dead-letters the letters. The exit code is 0 whatever
the spool holds, and 8 if it cannot be read.";

const SHOWN_LETTERS: u64 = 10;

/// Show the waiting calls and dead letters of a spool
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct SpoolArgs {
    /// The folder that the app passes to Spool::open
    #[arg(value_name = "PATH")]
    path: PathBuf,

    /// Print only the dead letters, as a stream
    #[arg(long)]
    pub(crate) dead_letters: bool,

    /// List at most this many dead letters [default: 10; with --dead-letters: all]
    #[arg(short = 'n', long, value_name = "N")]
    limit: Option<u64>,
}

#[derive(Serialize)]
struct Report<'a> {
    records: u64,
    bytes: u64,
    dead_letters: u64,
    dead_letter_bytes: u64,
    evicted: u64,
    damaged: u64,
    destinations: Vec<Depth<'a>>,
    letters: Vec<Letter<'a>>,
}

#[derive(Serialize)]
struct Depth<'a> {
    destination: Address<'a>,
    records: u64,
    bytes: u64,
    dead_letters: u64,
    dead_letter_bytes: u64,
    of_principals: u64,
    of_unknown_user: u64,
}

#[derive(Serialize)]
struct Letter<'a> {
    id: String,
    destination: Address<'a>,
    ability: &'a str,
    error: &'a str,
    argument: Json,
}

/// A destination in JSON, where names are not escaped for a terminal.
#[derive(Serialize)]
struct Address<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    app: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ability: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    among: Option<&'a str>,
}

pub(crate) fn run(args: &SpoolArgs, output: &mut Output) -> Result<(), Stop> {
    let mut snapshot = Snapshot::read(&args.path).map_err(|error| open_failure(&error))?;
    if args.dead_letters {
        stream(args, &mut snapshot, output)
    } else {
        report(args, &mut snapshot, output)
    }
}

fn report(args: &SpoolArgs, snapshot: &mut Snapshot, output: &mut Output) -> Result<(), Stop> {
    print_status(snapshot.status(), output)?;
    let (limit, mut kept) = (args.limit.unwrap_or(SHOWN_LETTERS), Vec::new());
    let failure = match output.format() {
        Format::Csv => None,
        Format::Human => list(args, snapshot, limit, output, |letter, _, output| {
            output.human(format_args!("\n{}", block(&letter, output.width())))
        })?,
        Format::Json | Format::Ndjson => list(args, snapshot, limit, output, |letter, _, _| {
            kept.push(letter);
            Ok(())
        })?,
    };
    let report = Report::new(snapshot.status(), &kept);
    output.document("spool", report, failure.as_ref())?;
    failure.map_or(Ok(()), |failure| Err(Stop::Told(failure)))
}

fn stream(args: &SpoolArgs, snapshot: &mut Snapshot, output: &mut Output) -> Result<(), Stop> {
    output.row(&[&"id", &"destination", &"ability", &"error", &"argument"])?;
    if snapshot.status().dead_letters == 0 {
        output.notes().note("the spool has no dead letters");
    }
    let limit = args.limit.unwrap_or(u64::MAX);
    let failure = list(args, snapshot, limit, output, print_letter)?;
    failure.map_or(Ok(()), |failure| Err(failure.into()))
}

/// Passes up to `limit` letters to `show`, each with its position, and reports how many remain. Returns the failure of a read.
fn list(
    args: &SpoolArgs,
    snapshot: &mut Snapshot,
    limit: u64,
    output: &mut Output,
    mut show: impl FnMut(DeadLetter, u64, &mut Output) -> io::Result<()>,
) -> io::Result<Option<Failure>> {
    let (total, mut listed) = (snapshot.status().dead_letters, 0);
    for (position, letter) in (0..limit).zip(snapshot.dead_letters()) {
        match letter {
            Ok(letter) => show(letter, position, output)?,
            Err(error) => return Ok(Some(read_failure(&args.path, &error))),
        }
        listed += 1;
    }
    let (notes, rest) = (output.notes(), total.saturating_sub(listed));
    if rest > 0 && listed < limit {
        notes.warning(format_args!(
            "{rest} of {total} dead letters could not be listed: damaged, or removed meanwhile"
        ));
    } else if rest > 0 && output.is_human() {
        notes.note(format_args!(
            "{rest} of {total} dead letters not shown; --dead-letters without -n lists all"
        ));
    }
    Ok(None)
}

fn print_status(status: &Status, output: &mut Output) -> io::Result<()> {
    let sized = |count, bytes| format!("{count} ({})", ByteSize(bytes));
    let dead_letters = sized(status.dead_letters, status.dead_letter_bytes);
    let totals = [
        ("records", sized(status.records, status.bytes)),
        ("dead letters", dead_letters),
        ("evicted", status.evicted.to_string()),
        ("damaged", status.damaged.to_string()),
    ];
    let sum = |count: fn(&DestinationStatus) -> u64| status.destinations.iter().map(count).sum();
    let owners: [(_, u64); 2] = [
        ("of principals", sum(|it| it.of_principals)),
        ("user unknown", sum(|it| it.of_unknown_user)),
    ];
    let owners = owners.into_iter().filter(|(_, count)| *count > 0);
    let owners = owners.map(|(name, count)| (name, count.to_string()));
    for (name, value) in totals.into_iter().chain(owners) {
        output.human(format_args!("{name:14}{value}"))?;
    }
    let cells = |it: &DestinationStatus| {
        [
            shown(&it.destination),
            sized(it.records, it.bytes),
            sized(it.dead_letters, it.dead_letter_bytes),
        ]
    };
    let head = ["DESTINATION", "RECORDS", "DEAD LETTERS"];
    let lines = table(head, status.destinations.iter().map(cells), output.width());
    if !lines.is_empty() {
        output.human(format_args!("\n{}", lines.join("\n").trim_end()))?;
    }
    print_rows(&status.destinations, output)
}

fn print_rows(destinations: &[DestinationStatus], output: &mut Output) -> io::Result<()> {
    output.row(&[
        &"destination",
        &"records",
        &"bytes",
        &"dead_letters",
        &"dead_letter_bytes",
    ])?;
    destinations.iter().try_for_each(|it| {
        output.row(&[
            &shown(&it.destination),
            &it.records,
            &it.bytes,
            &it.dead_letters,
            &it.dead_letter_bytes,
        ])
    })
}

fn print_letter(letter: DeadLetter, position: u64, output: &mut Output) -> io::Result<()> {
    match output.format() {
        Format::Human => {
            let gap = if position == 0 { "" } else { "\n" };
            output.human(format_args!("{gap}{}", block(&letter, output.width())))
        }
        Format::Csv => output.row(&[
            &letter.id,
            &shown(&letter.destination),
            &escaped(&letter.name),
            &escaped(&letter.error),
            &Json::printed(&letter.argument),
        ]),
        Format::Json | Format::Ndjson => output.record("spool-letter", Letter::from(&letter)),
    }
}

/// Formats a letter by itself, because a table would need all of them in memory. The argument is not wrapped, so that it stays JSON.
fn block(letter: &DeadLetter, width: usize) -> String {
    let label = "ERROR        ";
    let room = width.saturating_sub(label.len());
    format!(
        "ID           {}\nDESTINATION  {}\nABILITY      {}\n{}\nARGUMENT     {}",
        letter.id,
        shown(&letter.destination),
        escaped(&letter.name),
        hung(label, &escaped(&letter.error), room).join("\n"),
        Json::printed(&letter.argument),
    )
}

fn shown(destination: &Destination) -> String {
    escaped(destination.to_string())
}

impl<'a> Report<'a> {
    fn new(status: &'a Status, letters: &'a [DeadLetter]) -> Self {
        let depth = |it: &'a DestinationStatus| Depth {
            destination: Address::from(&it.destination),
            records: it.records,
            bytes: it.bytes,
            dead_letters: it.dead_letters,
            dead_letter_bytes: it.dead_letter_bytes,
            of_principals: it.of_principals,
            of_unknown_user: it.of_unknown_user,
        };
        Self {
            records: status.records,
            bytes: status.bytes,
            dead_letters: status.dead_letters,
            dead_letter_bytes: status.dead_letter_bytes,
            evicted: status.evicted,
            damaged: status.damaged,
            destinations: status.destinations.iter().map(depth).collect(),
            letters: letters.iter().map(Letter::from).collect(),
        }
    }
}

impl<'a> From<&'a DeadLetter> for Letter<'a> {
    fn from(letter: &'a DeadLetter) -> Self {
        Self {
            id: letter.id.to_string(),
            destination: Address::from(&letter.destination),
            ability: &letter.name,
            error: &letter.error,
            argument: Json::printed(&letter.argument),
        }
    }
}

impl<'a> From<&'a Destination> for Address<'a> {
    fn from(destination: &'a Destination) -> Self {
        let (ability, among) = if let Destination::Any { name, among, .. } = destination {
            (Some(name.as_str()), among.as_ref())
        } else {
            (None, None)
        };
        Self {
            app: destination.app().map(AppId::as_str),
            ability,
            among: among.map(AppId::as_str),
        }
    }
}

/// The library's own messages advise a program that wants to write there.
fn open_failure(error: &OpenError) -> Failure {
    let path = escaped(error.path().to_string_lossy());
    let failure =
        |reason, fact: &str| Failure::new(Exit::Local, "spool", reason, format!("{path} {fact}"));
    let wrong_path = |fact| {
        failure("not-a-spool", fact).hint("name the folder that the app passes to `Spool::open`")
    };
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others share a remedy")]
    match error.kind() {
        OpenErrorKind::NotASpool if error.path().is_dir() => {
            wrong_path("is a folder, but not a spool")
        }
        OpenErrorKind::NotASpool => wrong_path("is a file, but a spool is a folder"),
        OpenErrorKind::Storage(StorageError::Io(cause)) if cause.kind() == ErrorKind::NotFound => {
            wrong_path("does not exist")
        }
        OpenErrorKind::NewerFormat(format) => {
            let fact = format!("has format {format}, which this release cannot read");
            failure("newer-format", &fact).hint("install a later release of nacp-cli")
        }
        other => read_failure(error.path(), other),
    }
}

fn read_failure(path: &Path, cause: &dyn std::error::Error) -> Failure {
    let message = escaped(format!("cannot read {}: {cause}", path.display()));
    Failure::local("spool", message)
        .hint("check the path and the disk; only the user who runs the app may read its spool")
}
