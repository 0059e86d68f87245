//! A type of each kind that serde and schemars can derive.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, NaiveDate, Utc};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Numbers {
    tiny: i8,
    short: u16,
    signed: i32,
    unsigned: u32,
    long: i64,
    single: f32,
    double: f64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Texts {
    text: String,
    letter: char,
    id: Uuid,
    day: NaiveDate,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Moment {
    at: DateTime<Utc>,
}

/// The server enforces none of these bounds, so a client must not either.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Bounded {
    #[schemars(range(min = 1, max = 500))]
    pages: u32,
    #[schemars(length(max = 2), regex(pattern = "^[a-z]*$"))]
    code: String,
    #[schemars(length(min = 1))]
    tags: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Options {
    note: Option<String>,
    point: Option<Point>,
    paper: Option<Paper>,
    target: Option<Target>,
    #[serde(default)]
    copies: u8,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Lists {
    points: Vec<Point>,
    rows: Vec<Vec<u32>>,
    set: BTreeSet<String>,
    array: [u8; 2],
    bytes: bytes::Bytes,
    pair: (u32, String),
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Maps {
    by_text: BTreeMap<String, Point>,
    by_unsigned: BTreeMap<u32, i16>,
    by_signed: BTreeMap<i64, Point>,
    by_variant: BTreeMap<Side, u8>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Point {
    left: i32,
    top: i32,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Serial(u32);

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Tree {
    name: String,
    children: Vec<Self>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(crate) enum Side {
    Front,
    Back,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Paper {
    /// 210 by 297 mm.
    A4,
    /// 8.5 by 11 inches.
    Letter,
    Legal,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Filter {
    /// Matches every page.
    Any,
    /// Matches no page.
    Nothing,
    Label(String),
    Near(Point),
    Pages {
        first: u32,
        last: u32,
    },
    All(Vec<Self>),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "format", rename_all = "snake_case")]
pub(crate) enum Target {
    /// For printing.
    Pdf {
        paper: Paper,
    },
    Png {
        dpi: u16,
    },
    Jpeg {
        dpi: u16,
    },
    Pixel(Point),
    PlainText,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", content = "with")]
pub(crate) enum Edit {
    Move(Point),
    Rename(String),
    Crop { margin: u8 },
    Undo,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Place {
    Page(u32),
    Heading(String),
    Point(Point),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Size {
    Square { side: u32 },
    Oblong { width: u32, height: u32 },
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Marker {
    name: String,
    #[serde(flatten)]
    point: Point,
    #[serde(flatten)]
    rest: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Export {
    name: String,
    #[serde(flatten)]
    target: Target,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[serde(tag = "type")]
pub(crate) enum Refusal {
    #[error("the plan allows {limit} pages")]
    OverQuota { limit: u32 },
    #[error("the account is closed")]
    Closed,
}

/// It has the only field that the pending state of a job requires.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Stored {
    location: String,
    size: u32,
}

/// It requires nothing, so the pending state of a job fits it too.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Sparse {
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}
