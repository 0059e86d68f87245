//! The jobs of a file or a pipe, with their keys.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nacp::Payload;
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;

use super::tables;
use crate::client::job_key;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::blocking::blocking;
use crate::ui::output::Notes;
use crate::value::input::stdin_file;
use crate::value::items::{BadItem, Items, Layout, Place, TableOptions};
use crate::value::template::Template;
use crate::value::{Json, shown};

/// The protocol's limit, for both kinds of key.
const MAX_KEY_BYTES: usize = 256;

/// The keys of a file that are compared before it is submitted, at 24 bytes each. The hub finds later conflicts.
const MAX_COMPARED: usize = 1 << 22;

/// The KiB of arguments that are read ahead. Each job counts as at least one.
const READ_AHEAD: usize = 2048;

const FIELD_NAMES: &str = "a field's name may have only letters, digits, `_` and `-`";

/// The problems that a sequence of values on several lines each causes.
const PRETTY_PRINTED: [&str; 3] = [
    "not JSON: EOF while parsing an object",
    "not JSON: EOF while parsing a list",
    "text follows the end of the array",
];

/// One job to submit.
pub(super) struct Entry {
    pub(super) place: Place,
    pub(super) key: Option<String>,
    pub(super) concurrency_key: Option<String>,
    pub(super) argument: Payload,
}

/// What to read, and how.
pub(super) struct Reading {
    /// `None` for standard input.
    path: Option<PathBuf>,
    layout: Option<Layout>,
    table: TableOptions,
    key: Option<Template>,
    concurrency_key: Option<Template>,
}

/// An open input. A regular file has been checked.
pub(super) struct Source {
    reading: Reading,
    file: File,
    /// Of its jobs, if it has been checked.
    digest: Option<Sha256>,
}

/// The entries of a source, which a thread reads ahead.
pub(super) struct Feed {
    entries: mpsc::UnboundedReceiver<Result<Entry, Failure>>,
    room: Arc<Semaphore>,
}

impl Reading {
    pub(super) fn new(
        path: &Path,
        mut layout: Option<Layout>,
        mut table: TableOptions,
        key: Option<&str>,
        concurrency_key: Option<&str>,
    ) -> Result<Self, Failure> {
        let key = key.map(Template::new);
        if key.as_ref().is_some_and(|key| key.literal().is_some()) {
            let failure = Failure::usage("--job-key would give every job the same key");
            return Err(failure.hint(format!(
                "insert a field, as in '{{path}}', or with --lines '{{line}}'; {FIELD_NAMES}"
            )));
        }
        if table.has_header || table.columns.is_some() || table.has_only_data {
            let named = tables::layout_by_name(path).unwrap_or(Layout::Csv);
            if !layout.get_or_insert(named).is_table() {
                let message = "--header, --columns and --all-rows apply only to a table";
                return Err(Failure::usage(message));
            }
        }
        let concurrency_key = concurrency_key.map(Template::new);
        // A key that names a column fails for any row but the header.
        table.has_header |= (key.iter().chain(&concurrency_key)).any(|it| it.literal().is_none());
        let path = (path != Path::new("-")).then(|| path.to_owned());
        Ok(Self {
            path,
            layout,
            table,
            key,
            concurrency_key,
        })
    }

    pub(super) fn name(&self) -> String {
        let path = self.path.as_ref();
        path.map_or_else(
            || "standard input".into(),
            |it| escaped(it.to_string_lossy()),
        )
    }

    fn unreadable(&self, error: &io::Error) -> Failure {
        Failure::usage(format!("cannot read {}: {error}", self.name()))
    }

    fn next(&self, items: &mut Items<'_>) -> Result<Option<Entry>, Failure> {
        let Some((place, argument)) = items.read().map_err(|bad| self.invalid(&bad))? else {
            return Ok(None);
        };
        let header = items.header().and_then(|(place, _)| place);
        let fill = |template: Option<&Template>, option| {
            let key = template.map(|template| self.fill(template, option, &argument, header));
            let key = key.transpose();
            key.map_err(|problem| self.invalid(&BadItem { place, problem }))
        };
        Ok(Some(Entry {
            place,
            key: fill(self.key.as_ref(), ("--job-key", "key"))?,
            concurrency_key: fill(
                self.concurrency_key.as_ref(),
                ("--concurrency-key", "concurrency key"),
            )?,
            argument,
        }))
    }

    fn fill(
        &self,
        template: &Template,
        (option, noun): (&str, &str),
        argument: &Payload,
        header: Option<Place>,
    ) -> Result<String, String> {
        let json = Json::new(argument).to_string();
        let key = template.fill(&json).map_err(|field| match (header, self.layout) {
            (Some(header), _) => format!(
                "no column `{field}`, which {option} needs, in the header on {header}: correct the name, or remove any title above the header"
            ),
            (None, Some(Layout::Lines | Layout::Nul)) => {
                format!("a line has no field `{field}`: write {{line}}")
            }
            (None, _) => format!("no field `{field}`, which {option} needs"),
        })?;
        match key.len() {
            1..=MAX_KEY_BYTES => Ok(key),
            bytes => Err(format!(
                "the {noun} has {bytes} bytes, and must have 1 to {MAX_KEY_BYTES}"
            )),
        }
    }

    fn invalid(&self, BadItem { place, problem }: &BadItem) -> Failure {
        let failure = Failure::usage(format!("{}, {place}: {problem}", self.name()));
        if place.element.is_some() {
            failure
        } else if PRETTY_PRINTED.iter().any(|it| problem.starts_with(it)) {
            failure.hint("each value must be on one line, as `jq -c` writes it")
        } else if problem.starts_with("a NUL character") {
            failure.hint(match self.layout {
                Some(Layout::Csv | Layout::Tsv) => "if it is a workbook, export it as CSV",
                _ => "for a list from `find -print0`, pass -0",
            })
        } else if problem.starts_with("not JSON") {
            failure.hint("each line must be one JSON value; --lines reads lines of text, and --input csv a table")
        } else {
            failure
        }
    }

    /// Opens the input, and settles whether it is a table. A table is always a regular file.
    fn open(&mut self, notes: Notes) -> io::Result<File> {
        let file = self.path.as_ref().map_or_else(stdin_file, File::open)?;
        let named = self.path.as_deref().and_then(tables::layout_by_name);
        match self.layout {
            Some(layout) if layout.is_table() && !is_regular(&file) => {
                return tables::spool(blocking(file));
            }
            None if named.is_some() => {
                if is_regular(&file) && !tables::is_json(&file)? {
                    self.layout = named;
                } else if !is_regular(&file) || file.metadata()?.len() > 0 {
                    let name = self.name();
                    notes.note(format_args!(
                        "{name} is read as JSON; --input csv reads it as a table"
                    ));
                }
            }
            _ => {}
        }
        Ok(file)
    }

    /// Fails if a key names a column that cannot be a placeholder, since the name would stay in every key.
    fn check_columns(&self, items: &Items<'_>) -> Result<(), Failure> {
        let Some((place, names)) = items.header() else {
            return Ok(());
        };
        let place = place.unwrap_or(Place::line(1));
        let templates = || self.key.iter().chain(&self.concurrency_key);
        let is_left = |name: &&str| templates().any(|it| it.leaves(name));
        names.iter().find(is_left).map_or(Ok(()), |name| {
            let problem = format!("the column {name:?} cannot be a placeholder: {FIELD_NAMES}");
            Err(self.invalid(&BadItem { place, problem }))
        })
    }

    /// Reads a whole file, and returns to where it began.
    fn check(&self, mut file: &File) -> Result<Sha256, Failure> {
        let unreadable = |error| self.unreadable(&error);
        let start = file.stream_position().map_err(unreadable)?;
        let mut items = Items::with_options(file, self.layout, &self.table).map_err(unreadable)?;
        self.check_columns(&items)?;
        let (mut digest, hasher, mut keys) = (Sha256::new(), RandomState::new(), Vec::new());
        while let Some(entry) = self.next(&mut items)? {
            digest.update(entry.argument.as_cbor());
            let Some(key) = entry.key else {
                continue;
            };
            digest.update(&key);
            if keys.len() < MAX_COMPARED {
                // As at the hub, the order of an object's members does not matter.
                let argument = hasher.hash_one(shown(&entry.argument));
                let number = entry.place.element.unwrap_or(entry.place.line);
                keys.push((hasher.hash_one(key), number, argument));
            }
        }
        file.seek(SeekFrom::Start(start)).map_err(unreadable)?;
        keys.sort_unstable();
        let groups = keys.chunk_by(|a, b| a.0 == b.0);
        let conflicts = groups.filter_map(|same| {
            let other = same.iter().find(|it| it.2 != same[0].2)?;
            Some((same[0].1, other.1))
        });
        if let Some((first, second)) = conflicts.min() {
            let unit = match items.layout() {
                Layout::Array | Layout::Nul => "elements",
                Layout::Jsonl | Layout::Lines | Layout::Csv | Layout::Tsv => "lines",
            };
            let name = self.name();
            let failure = Failure::usage(format!(
                "{name}, {unit} {first} and {second}: the same key with different arguments"
            ));
            return Err(failure.hint("add a field to --job-key that tells them apart"));
        }
        Ok(digest)
    }
}

impl Source {
    /// Opens the input, and checks all of it if it is a regular file or a table.
    pub(super) async fn open(mut reading: Reading, notes: Notes) -> Result<Self, Failure> {
        let opening = spawn_blocking(move || {
            let file = reading.open(notes);
            let file = file.map_err(|error| reading.unreadable(&error))?;
            let checked = is_regular(&file).then(|| reading.check(&file)).transpose();
            let digest = checked.map_err(|mut failure| {
                failure.message += "; nothing was submitted";
                failure
            })?;
            Ok(Self {
                reading,
                file,
                digest,
            })
        });
        let opened = opening.await;
        opened.map_err(|error| Failure::local("input", error.to_string()))?
    }

    /// Returns a name that is the same for the same jobs in a file, and random for a pipe.
    pub(super) fn batch_name(&self, job: &str) -> String {
        let digits = self.digest.as_ref().map_or_else(job_key::generate, |it| {
            hex::encode(&it.clone().chain_update(job).finalize()[..8])
        });
        format!("batch-{digits}")
    }

    pub(super) fn feed(self, notes: Notes) -> Feed {
        let (sender, entries) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(READ_AHEAD));
        let (shared, runtime) = (Arc::clone(&room), Handle::current());
        // A read from a pipe cannot be cancelled, so it gets a detached thread.
        std::thread::spawn(move || {
            let read = self.read(notes, |entry| {
                let permit = runtime.block_on(shared.acquire_many(weight(&entry)));
                permit.map(|permit| permit.forget()).is_ok() && sender.send(Ok(entry)).is_ok()
            });
            if let Err(failure) = read {
                drop(sender.send(Err(failure)));
            }
        });
        Feed { entries, room }
    }

    /// Passes each entry to `accept`, until that returns `false`.
    fn read(&self, notes: Notes, mut accept: impl FnMut(Entry) -> bool) -> Result<(), Failure> {
        let Reading { layout, table, .. } = &self.reading;
        let items = Items::with_options(blocking(&self.file), *layout, table);
        let mut items = items.map_err(|error| self.reading.unreadable(&error))?;
        if items.is_ambiguous() {
            notes.note("each element of the array is a job; --input jsonl makes the line one job");
        }
        let name = self.reading.name();
        if let Some(warning) = items.warning() {
            notes.warning(format_args!("{name}: {warning}"));
        } else if let Some((Some(place), _)) = items.header() {
            notes.note(format_args!("{name}: {place} is the header"));
        }
        while self.reading.next(&mut items)?.is_some_and(&mut accept) {}
        Ok(())
    }
}

impl Feed {
    /// Waits for entries, and returns all that have been read. None means the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Vec<Result<Entry, Failure>> {
        let mut entries = Vec::new();
        self.entries.recv_many(&mut entries, READ_AHEAD).await;
        let freed: u32 = entries.iter().flatten().map(weight).sum();
        self.room.add_permits(freed as usize);
        entries
    }
}

fn is_regular(file: &File) -> bool {
    file.metadata().is_ok_and(|it| it.is_file())
}

fn weight(entry: &Entry) -> u32 {
    (entry.argument.len() / 1024 + 1).min(READ_AHEAD) as u32
}
