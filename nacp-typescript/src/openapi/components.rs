//! The named schemas of an OpenAPI document. A type gets a second name only if it has another form in each direction.

use std::collections::{BTreeMap, BTreeSet};

use schemars::generate::SchemaSettings;
use schemars::transform::{ReplaceBoolSchemas, Transform as _};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::schema::{Bytes, Direction, decode_name};
use crate::service::{Shape, Source};
use crate::text::claim_numbered;

const SCHEMAS: &str = "#/components/schemas/";
const PROBLEM: &str = "Problem";

/// The prefixes of references until the names are final.
const INPUT: &str = "#/input/";
const OUTPUT: &str = "#/output/";

pub(super) struct Components {
    inputs: SchemaGenerator,
    outputs: SchemaGenerator,
}

pub(super) fn problem_reference() -> Value {
    json!({ "$ref": format!("{SCHEMAS}{PROBLEM}") })
}

impl Components {
    pub(super) fn new() -> Self {
        let generator = |settings: SchemaSettings, prefix: &'static str| {
            let settings = settings.with(|it| it.definitions_path = prefix.into());
            let mut generator = settings.into_generator();
            // The schema of `bytes::Bytes` also allows a string, which nacp refuses.
            drop(generator.subschema_for::<Bytes>());
            generator.definitions_mut().insert("Bytes".into(), bytes());
            generator
        };
        Self {
            inputs: generator(SchemaSettings::draft2020_12().for_deserialize(), INPUT),
            outputs: generator(SchemaSettings::draft2020_12().for_serialize(), OUTPUT),
        }
    }

    /// Returns the schema of a shape, or `None` if it has no values.
    pub(super) fn add(&mut self, direction: Direction, shape: &Shape) -> Option<Value> {
        let generator = match direction {
            Direction::ToServer => &mut self.inputs,
            Direction::ToClient => &mut self.outputs,
        };
        match &shape.0 {
            Source::Schema(schema) => Some(without_booleans(schema(generator))),
            Source::Bytes => Some(bytes()),
            Source::Never => None,
            Source::Unknown { reason } => Some(json!({ "description": reason })),
        }
    }

    /// Adds the schemas that a document needs, and gives the references their final names.
    pub(super) fn finish(self, document: &mut Value, problem: Value) {
        let mut used = BTreeMap::new();
        let mut needed = references(document);
        while let Some(reference) = needed.pop() {
            if !used.contains_key(&reference)
                && let Some(schema) = self.definition(&reference)
            {
                needed.extend(references(schema));
                used.insert(
                    reference,
                    Schema::try_from(schema.clone()).map_or_else(|_| json!({}), without_booleans),
                );
            }
        }
        let names = names(&used);
        let mut schemas = Map::from_iter([(PROBLEM.to_owned(), problem)]);
        schemas.extend(
            used.into_iter()
                .map(|(it, schema)| (names[&it].clone(), schema)),
        );
        document["components"] = json!({ "schemas": schemas });
        visit(document, &mut |schema| {
            bound_number(schema);
            if let Some(name) = reference_of(schema).and_then(|it| names.get(it)) {
                schema.insert("$ref".into(), format!("{SCHEMAS}{name}").into());
            }
        });
    }

    fn definition(&self, reference: &str) -> Option<&Value> {
        let (generator, name) = match reference.strip_prefix(INPUT) {
            Some(name) => (&self.inputs, name),
            None => (&self.outputs, reference.strip_prefix(OUTPUT)?),
        };
        generator.definitions().get(&decode_name(name))
    }
}

/// Few generators read `true` as a schema.
fn without_booleans(mut schema: Schema) -> Value {
    let mut replace = ReplaceBoolSchemas::default();
    replace.skip_additional_properties = true;
    replace.transform(&mut schema);
    schema.to_value()
}

fn bytes() -> Value {
    json!({ "type": "array", "items": { "type": "integer", "minimum": 0, "maximum": 255 } })
}

/// Returns the component's name for each reference.
fn names(used: &BTreeMap<String, Value>) -> BTreeMap<String, String> {
    let differing = differing(used);
    let mut taken = BTreeSet::from([PROBLEM.to_owned()]);
    let mut names = BTreeMap::<String, String>::new();
    // Outputs come first, and keep the plain name.
    for reference in used.keys().rev() {
        let twin = names.get(&reference.replacen(INPUT, OUTPUT, 1));
        let name = match twin {
            Some(name) if !differing.contains(reference) => name.clone(),
            Some(name) => claim(&mut taken, &format!("{name}Input")),
            None => claim(&mut taken, reference.rsplit('/').next().unwrap_or_default()),
        };
        names.insert(reference.clone(), name);
    }
    names
}

/// Returns a free name with only the characters that OpenAPI allows.
pub(super) fn claim(taken: &mut BTreeSet<String>, wanted: &str) -> String {
    let plain = wanted.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    claim_numbered(taken, &plain)
}

/// Returns the inputs that have another form as outputs, or that contain such a type.
fn differing(used: &BTreeMap<String, Value>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    loop {
        let known = found.len();
        for (reference, input) in used.iter().filter(|(it, _)| it.starts_with(INPUT)) {
            let output = used.get(&reference.replacen(INPUT, OUTPUT, 1));
            if output.map(Value::to_string) != Some(input.to_string().replace(INPUT, OUTPUT))
                || references(input).iter().any(|it| found.contains(it))
            {
                found.insert(reference.clone());
            }
        }
        if found.len() == known {
            return found;
        }
    }
}

/// schemars gives a wide integer and an `f32` only a `format`, which validators ignore.
fn bound_number(schema: &mut Map<String, Value>) {
    let (minimum, maximum) = match schema.get("format").and_then(Value::as_str) {
        Some("int32") => (json!(i32::MIN), json!(i32::MAX)),
        Some("uint32") => (json!(0), json!(u32::MAX)),
        Some("int64" | "int") => (json!(i64::MIN), json!(i64::MAX)),
        Some("uint64" | "uint") => (json!(0), json!(u64::MAX)),
        Some("float") => (json!(f64::from(f32::MIN)), json!(f64::from(f32::MAX))),
        _ => return,
    };
    schema.entry("minimum").or_insert(minimum);
    schema.entry("maximum").or_insert(maximum);
}

fn reference_of(schema: &Map<String, Value>) -> Option<&str> {
    schema.get("$ref")?.as_str()
}

fn references(value: &Value) -> Vec<String> {
    let mut found = Vec::new();
    visit(&mut value.clone(), &mut |it| {
        found.extend(reference_of(it).map(str::to_owned));
    });
    found
}

/// Calls a function for each object in a value.
fn visit(value: &mut Value, each: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Object(object) => {
            each(object);
            object.values_mut().for_each(|it| visit(it, each));
        }
        Value::Array(items) => items.iter_mut().for_each(|it| visit(it, each)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
