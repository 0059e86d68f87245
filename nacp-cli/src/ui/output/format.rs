use clap::ValueEnum;

/// In what form results are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Human,
    /// Indented JSON; streams print one document per line.
    Json,
    /// One JSON document per line.
    #[value(alias = "jsonl")]
    Ndjson,
    /// CSV with a header row.
    Csv,
}
