use std::collections::BTreeMap;
use std::sync::Arc;

use nacp::Payload;
use nacp::monitor::Entry;
use nacp::proto::AppId;
use rmcp::model::{CallToolResult, ContentBlock, JsonObject, Tool};
use serde_json::Value;

use super::schema::{self, Passing};
use crate::value;

/// The apps that are offered.
#[derive(Debug, Clone)]
pub(super) struct Apps {
    /// Those that have been reached.
    pub(super) reached: Vec<AppId>,
    targets: usize,
    waiting: usize,
}

/// Something that an app offers, as a tool.
#[derive(Debug, Clone)]
pub(super) struct Offered {
    pub(super) app: AppId,
    pub(super) name: String,
    pub(super) is_job: bool,
    pub(super) has_output_schema: bool,
    passing: Passing,
}

/// The longest name that clients take.
const MAX_NAME: usize = 64;

/// The part of a name that no numeric suffix displaces. Names that share it are numbered together.
const MAX_STEM: usize = MAX_NAME - "_4294967295".len();

impl Apps {
    pub(super) const fn new(targets: usize) -> Self {
        Self {
            reached: Vec::new(),
            targets,
            waiting: targets,
        }
    }

    /// One is there, or will never be.
    pub(super) fn came(&mut self, app: Option<AppId>) {
        self.waiting = self.waiting.saturating_sub(1);
        self.reached.extend(app);
    }

    pub(super) const fn are_complete(&self) -> bool {
        self.waiting == 0
    }

    /// Whether tools need the name of their app: also while the others are away, for a tool keeps its name.
    pub(super) const fn are_many(&self) -> bool {
        self.targets > 1
    }
}

impl Offered {
    /// The tool for an entry of an app's declaration. Tools of several apps have their app's name before them.
    pub(super) fn new(
        app: &AppId,
        entry: &Entry,
        is_job: bool,
        is_one_of_many: bool,
    ) -> (Tool, Self) {
        let name = if is_one_of_many {
            format!("{app}_{}", entry.name)
        } else {
            entry.name.to_string()
        };
        let (input, passing) = schema::input(entry.argument.as_deref());
        let tool = Tool::new(
            allowed(&name),
            entry.description.to_string(),
            Arc::new(input),
        );
        let gives = schema::output(entry.result.as_deref());
        let tool = match gives {
            Some(schema) => tool.with_raw_output_schema(Arc::new(schema)),
            None => tool,
        };
        let offered = Self {
            app: app.clone(),
            name: entry.name.to_string(),
            is_job,
            has_output_schema: tool.output_schema.is_some(),
            passing,
        };
        (tool, offered)
    }

    /// What the app is to get for the arguments of a call.
    pub(super) fn argument(&self, arguments: Option<JsonObject>) -> Result<Payload, String> {
        let arguments = arguments.unwrap_or_default();
        if let Some(Value::String(why)) = arguments.get(super::transport::REFUSED) {
            return Err(format!("the arguments are {why}"));
        }
        let argument = self.passing.argument(arguments)?;
        value::payload(&argument.to_string()).map_err(|error| error.to_string())
    }
}

/// All tools by their names; of two that would have the same, the second gets a number.
pub(super) fn named(offers: Vec<(Tool, Offered)>) -> (Vec<Tool>, BTreeMap<String, Offered>) {
    let mut known = BTreeMap::new();
    let mut numbers = BTreeMap::new();
    let tools = offers.into_iter().map(|(mut tool, offered)| {
        let mut name = tool.name.to_string();
        while known.contains_key(&name) {
            let stem = format!("{:.MAX_STEM$}", tool.name);
            let number = numbers.entry(stem).or_insert(1_u32);
            *number += 1;
            let suffix = format!("_{number}");
            name = format!("{:.*}{suffix}", MAX_NAME - suffix.len(), tool.name);
        }
        known.insert(name.clone(), offered);
        tool.name = name.into();
        tool
    });
    let tools = tools.collect();
    (tools, known)
}

/// What an app has answered, as a result: text for the assistant, and the value itself for programs.
pub(super) fn result(payload: &Payload, has_output_schema: bool) -> CallToolResult {
    let mut value = value::shown_answer(payload);
    if has_output_schema {
        bytes_to_arrays(&mut value);
    }
    if value.is_object() {
        return CallToolResult::structured(value);
    }
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    CallToolResult::success(vec![ContentBlock::text(text)])
}

pub(super) fn failed(why: impl ToString) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(why.to_string())])
}

/// Schemas describe bytes as an array of numbers, and clients validate results against them.
fn bytes_to_arrays(value: &mut Value) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(bytes_to_arrays);
    } else if let Value::Object(fields) = value {
        let digits = fields.get("$bytes").filter(|_| fields.len() == 1);
        match digits.and_then(|digits| hex::decode(digits.as_str()?).ok()) {
            Some(bytes) => *value = bytes.into(),
            None => fields.values_mut().for_each(bytes_to_arrays),
        }
    }
}

/// A name with what clients take alone.
fn allowed(name: &str) -> String {
    let is_plain = |letter: &char| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-');
    let name = if name.is_empty() { "_" } else { name };
    let letters = name.chars().take(MAX_NAME);
    letters
        .map(|letter| if is_plain(&letter) { letter } else { '_' })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn entry(name: &str, argument: &Value) -> Entry {
        Entry {
            name: name.into(),
            argument: Some(argument.to_string().into()),
            ..Entry::default()
        }
    }

    #[test]
    fn an_argument_that_is_no_object_is_a_property_of_one() {
        let app = AppId::new("a").unwrap();
        let list = json!({ "type": "array", "items": { "$ref": "#/$defs/N" }, "$defs": { "N": { "type": "number" } } });
        let (tool, offered) = Offered::new(&app, &entry("sum", &list), false, false);
        assert_eq!(
            Value::Object((*tool.input_schema).clone()),
            json!({
                "type": "object",
                "properties": { "argument": { "type": "array", "items": { "$ref": "#/$defs/N" } } },
                "required": ["argument"],
                "$defs": { "N": { "type": "number" } },
            })
        );
        let Value::Object(arguments) = json!({ "argument": [1, 2] }) else {
            unreachable!("it is written as an object")
        };
        let argument = offered.argument(Some(arguments)).unwrap();
        assert_eq!(argument.decode::<[u32; 2]>().unwrap(), [1, 2]);
    }

    #[test]
    fn an_argument_that_may_be_left_out_is_what_it_is_if_it_is_given() {
        let app = AppId::new("a").unwrap();
        let fail = json!({ "type": "object", "properties": { "error": { "type": "string" } } });
        let schema = json!({ "anyOf": [{ "$ref": "#/$defs/Fail" }, { "type": "null" }], "$defs": { "Fail": fail } });
        let (tool, offered) = Offered::new(&app, &entry("fail", &schema), false, false);
        assert_eq!(tool.input_schema["properties"], fail["properties"]);
        assert_eq!(offered.passing, Passing::Object);
    }

    #[test]
    fn numbered_names_stay_within_the_limit() {
        let app = AppId::new("a").unwrap();
        let offer = |n| {
            Offered::new(
                &app,
                &entry(&format!("{n:x>70}"), &Value::Null),
                false,
                false,
            )
        };
        let (tools, known) = named((0..12).map(offer).collect());
        assert_eq!(known.len(), 12);
        assert!(tools.iter().all(|tool| tool.name.len() == 64));
    }

    #[test]
    fn bytes_are_an_array_only_under_an_output_schema() {
        let payload = value::payload(r#"{"a": [{"$bytes": "01ff"}]}"#).unwrap();
        let content = |has_schema| result(&payload, has_schema).structured_content.unwrap();
        assert_eq!(content(true), json!({ "a": [[1, 255]] }));
        assert_eq!(content(false), json!({ "a": [{ "$bytes": "01ff" }] }));
    }

    #[test]
    fn names_are_such_as_clients_take_and_each_is_there_once() {
        let app = AppId::new("a b").unwrap();
        let none = json!({ "type": "object" });
        let offers =
            ["x:y", "x.y", "z"].map(|name| Offered::new(&app, &entry(name, &none), false, true));
        let (tools, known) = named(offers.into());
        let names: Vec<_> = tools.iter().map(|tool| &*tool.name).collect();
        assert_eq!(names, ["a_b_x_y", "a_b_x_y_2", "a_b_z"]);
        assert_eq!(known["a_b_x_y_2"].name, "x.y");
    }
}
