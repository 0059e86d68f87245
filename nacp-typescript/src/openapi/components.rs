//! The named schemas of an OpenAPI document. A type gets a second name only if it has another form in each direction.

use std::collections::{BTreeMap, BTreeSet};

use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::walk::{each_schema, each_schema_of_path};
use super::{bounds, claim, forms, unions, variants};
use crate::schema::{Bytes, Direction, decode_name};
use crate::service::{Shape, Source};

pub(super) const SCHEMAS: &str = "#/components/schemas/";

/// The prefixes of references until the names are final. Of two schemas that want one name, the later in the alphabet gets it.
const INPUT: &str = "#/input/";
const OUTPUT: &str = "#/output/";
const PROTOCOL: &str = "#/protocol/";

pub(super) struct Components {
    inputs: SchemaGenerator,
    outputs: SchemaGenerator,
    /// The schemas that are not of the services' types, by their references.
    protocol: BTreeMap<String, Value>,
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
            protocol: BTreeMap::new(),
        }
    }

    /// Returns the schema of a shape, or `None` if it has no values.
    pub(super) fn add(&mut self, direction: Direction, shape: &Shape) -> Option<Value> {
        let generator = match direction {
            Direction::ToServer => &mut self.inputs,
            Direction::ToClient => &mut self.outputs,
        };
        match &shape.0 {
            Source::Schema(schema) => Some(rewritten(schema(generator).to_value())),
            Source::Bytes => Some(rewritten(bytes())),
            Source::Never => None,
            Source::Unknown { reason } => Some(json!({ "description": reason })),
        }
    }

    /// Names a schema of the protocol, and returns a reference to it. Equal schemas of one name are one component.
    pub(super) fn define(&mut self, name: &str, schema: Value) -> Value {
        let same = |(it, known): &(&String, &Value)| last_segment(it) == name && **known == schema;
        let reference = match self.protocol.iter().find(same) {
            Some((reference, _)) => reference.clone(),
            None => format!("{PROTOCOL}{}/{name}", self.protocol.len()),
        };
        self.protocol.insert(reference.clone(), schema);
        json!({ "$ref": reference })
    }

    /// Returns what a schema refers to, or else the schema itself.
    pub(super) fn resolve(&self, schema: &Value) -> Value {
        let (mut schema, mut seen) = (schema.clone(), BTreeSet::new());
        while let Some(reference) = schema["$ref"].as_str()
            && seen.insert(reference.to_owned())
            && let Some(target) = self.definition(reference)
        {
            schema = target;
        }
        schema
    }

    /// Returns the schemas that the paths need, and gives the references their final names.
    pub(super) fn finish(self, paths: &mut Map<String, Value>) -> Map<String, Value> {
        let used = self.used_by(paths);
        let names = names(&used);
        let mut rename = |schema: &mut Schema| {
            if let Some(name) = reference_of(schema).and_then(|it| names.get(&it)) {
                schema.insert("$ref".into(), format!("{SCHEMAS}{name}").into());
            }
        };
        for item in paths.values_mut() {
            each_schema_of_path(item, &mut rename);
        }
        let mut schemas = Map::new();
        for (reference, mut schema) in used {
            each_schema(&mut schema, &mut rename);
            schemas.insert(names[&reference].clone(), schema);
        }
        variants::name_all(&mut schemas);
        unions::flatten_all(&mut schemas);
        schemas
    }

    fn used_by(&self, paths: &mut Map<String, Value>) -> BTreeMap<String, Value> {
        let (mut used, mut needed) = (BTreeMap::new(), Vec::new());
        for item in paths.values_mut() {
            each_schema_of_path(item, &mut |it| needed.extend(reference_of(it)));
        }
        while let Some(reference) = needed.pop() {
            if !used.contains_key(&reference)
                && let Some(schema) = self.definition(&reference)
            {
                needed.extend(references(&schema));
                used.insert(reference, schema);
            }
        }
        used
    }

    fn definition(&self, reference: &str) -> Option<Value> {
        let generator = match reference.strip_suffix(last_segment(reference))? {
            INPUT => &self.inputs,
            OUTPUT => &self.outputs,
            _ => return self.protocol.get(reference).cloned(),
        };
        let name = decode_name(last_segment(reference));
        generator.definitions().get(&name).cloned().map(rewritten)
    }
}

/// Returns a schema of schemars as the document states it.
fn rewritten(mut value: Value) -> Value {
    each_schema(&mut value, &mut bounds::restate);
    if let Ok(schema) = (&mut value).try_into() {
        forms::simplify(schema);
    }
    value
}

fn bytes() -> Value {
    json!({ "type": "array", "items": { "type": "integer", "format": "uint8" } })
}

/// Returns the component's name for each reference.
fn names(used: &BTreeMap<String, Value>) -> BTreeMap<String, String> {
    let differing = differing(used);
    let mut taken = BTreeSet::new();
    let mut names = BTreeMap::<String, String>::new();
    for reference in used.keys().rev() {
        let twin = names.get(&reference.replacen(INPUT, OUTPUT, 1));
        let name = match twin {
            Some(name) if !differing.contains(reference) => name.clone(),
            Some(name) => claim(&mut taken, &format!("{name}Input")),
            None => claim(&mut taken, last_segment(reference)),
        };
        names.insert(reference.clone(), name);
    }
    names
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

fn last_segment(reference: &str) -> &str {
    reference.rsplit('/').next().unwrap_or_default()
}

fn reference_of(schema: &Schema) -> Option<String> {
    schema.get("$ref")?.as_str().map(str::to_owned)
}

fn references(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    each_schema(&mut schema.clone(), &mut |it| {
        found.extend(reference_of(it))
    });
    found
}
