//! Displays an app's declarations.

use std::cell::Cell;

use nacp::monitor::{Decl, Entry};
use nacp::proto::AppId;
use serde::Serialize;
use serde_json::Value;

use crate::error::failure::Stop;
use crate::escape::escaped;
use crate::ui::output::{Output, Tone, hung};

/// A schema may refer to itself: no more parts of one are shown.
const MAX_PARTS: usize = 32;

#[derive(Serialize)]
struct Offers<'a> {
    app: &'a str,
    abilities: Vec<Offer<'a>>,
    jobs: Vec<Offer<'a>>,
}

#[derive(Serialize)]
struct Offer<'a> {
    name: &'a str,
    description: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    argument: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Value>,
}

impl<'a> Offer<'a> {
    fn new(entry: &'a Entry) -> Self {
        let schema = |text: &Option<_>| read(text.as_deref());
        Self {
            name: &entry.name,
            description: &entry.description,
            argument: schema(&entry.argument),
            result: schema(&entry.result),
        }
    }

    /// The name, and what it takes and gives.
    fn signature(&self) -> String {
        let mut signature = escaped(self.name);
        if let Some(argument) = &self.argument {
            signature = format!("{signature} {}", shape(argument));
        }
        if let Some(result) = &self.result {
            signature = format!("{signature} -> {}", shape(result));
        }
        signature
    }
}

/// Shows everything that a peer declares.
pub(crate) fn show(app: &AppId, decl: &Decl, output: &mut Output) -> Result<(), Stop> {
    let offers = Offers {
        app: app.as_str(),
        abilities: decl.abilities.iter().map(Offer::new).collect(),
        jobs: decl.events.iter().map(Offer::new).collect(),
    };
    let width = output.width();
    let mut told = |before: &str, text: &str| {
        let room = width.saturating_sub(before.len());
        let mut lines = hung(before, text, room).into_iter();
        lines.try_for_each(|line| output.human(line))
    };
    for (kind, of_kind) in [("abilities", &offers.abilities), ("jobs", &offers.jobs)] {
        if of_kind.is_empty() {
            told("", &format!("no {kind}"))?;
            continue;
        }
        told("", &Tone::Strong.paint(kind).to_string())?;
        for offer in of_kind {
            told("  ", &offer.signature())?;
            if offer.description != offer.name && !offer.description.is_empty() {
                told("      ", &escaped(offer.description))?;
            }
        }
    }
    output.row(&[&"kind", &"name", &"description"])?;
    for (kind, of_kind) in [("ability", &offers.abilities), ("job", &offers.jobs)] {
        for offer in of_kind {
            output.row(&[&kind, &escaped(offer.name), &escaped(offer.description)])?;
        }
    }
    Ok(output.document("ls", offers, None)?)
}

pub(super) fn read(schema: Option<&str>) -> Option<Value> {
    serde_json::from_str(schema?).ok()
}

/// A schema in short: `{a: number, b?: string}`.
pub(super) fn shape(schema: &Value) -> String {
    let shape = Shape {
        root: schema,
        left: Cell::new(MAX_PARTS),
    };
    escaped(shape.of(schema))
}

struct Shape<'a> {
    root: &'a Value,
    /// How many parts may still be shown.
    left: Cell<usize>,
}

impl Shape<'_> {
    fn of(&self, schema: &Value) -> String {
        let Some(left) = self.left.get().checked_sub(1) else {
            return "…".to_owned();
        };
        self.left.set(left);
        if let Some(path) = schema["$ref"].as_str().and_then(|to| to.strip_prefix('#')) {
            let meant = self.root.pointer(path);
            return meant.map_or_else(|| "any".to_owned(), |schema| self.of(schema));
        }
        if let Some(value) = schema.get("const") {
            return value.to_string();
        }
        if let Some(values) = schema["enum"].as_array() {
            return joined(values.iter().map(Value::to_string), " | ");
        }
        for key in ["anyOf", "oneOf"] {
            if let Some(choices) = schema[key].as_array() {
                return joined(choices.iter().map(|choice| self.of(choice)), " | ");
            }
        }
        if let Some(fields) = schema["properties"].as_object() {
            let required = schema["required"].as_array();
            let is_required = |name: &str| {
                let mut required = required.into_iter().flatten();
                required.any(|other| other.as_str() == Some(name))
            };
            let field = |(name, schema): (&String, &Value)| {
                let mark = if is_required(name) { "" } else { "?" };
                format!("{name}{mark}: {}", self.of(schema))
            };
            return format!("{{{}}}", joined(fields.iter().map(field), ", "));
        }
        if schema.get("items").is_some() {
            return format!("[{}]", self.of(&schema["items"]));
        }
        match &schema["type"] {
            Value::String(one) => one.clone(),
            Value::Array(several) => {
                let names = several.iter().filter_map(Value::as_str);
                joined(names.map(str::to_owned), " | ")
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => "any".to_owned(),
        }
    }
}

/// Joins the parts, truncating a long list.
fn joined(parts: impl Iterator<Item = String>, between: &str) -> String {
    parts.take(MAX_PARTS).collect::<Vec<_>>().join(between)
}

#[cfg(test)]
mod tests {
    use super::shape;
    use serde_json::json;

    #[test]
    fn a_schema_is_shown_in_short() {
        let schema = json!({
            "type": "object",
            "properties": {
                "to": {"$ref": "#/$defs/Place"},
                "note": {"type": ["string", "null"]},
                "sizes": {"type": "array", "items": {"type": "integer"}},
            },
            "required": ["to"],
            "$defs": {"Place": {"enum": ["here", "there"]}},
        });
        assert_eq!(
            shape(&schema),
            r#"{note?: string | null, sizes?: [integer], to: "here" | "there"}"#
        );
        let endless = shape(&json!({"anyOf": [{"$ref": "#"}, {"$ref": "#"}]}));
        assert!(endless.len() < 200, "{endless}");
        assert_eq!(shape(&json!(true)), "any");
    }
}
