//! The CLI's parsers. It has no library, so their source is compiled here too.
#![expect(dead_code, reason = "the CLI uses more of them")]

#[path = "../../nacp-cli/src/value/bigint.rs"]
mod bigint;
#[path = "../../nacp-cli/src/value/cursor.rs"]
mod cursor;
#[path = "../../nacp-cli/src/value/from_json.rs"]
mod from_json;
#[path = "../../nacp-cli/src/value/items.rs"]
pub(crate) mod items;
#[path = "../../nacp-cli/src/value/syntax.rs"]
mod syntax;
#[path = "../../nacp-cli/src/value/template.rs"]
pub(crate) mod template;
#[path = "../../nacp-cli/src/value/to_json.rs"]
mod to_json;

pub(crate) use from_json::{ValueError, payload};
pub(crate) use to_json::Json;
