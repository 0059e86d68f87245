//! The schemas of the services' types.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroI8;

use nacp_typescript::{Kind, Shape};
use schemars::JsonSchema;
use serde_json::{Value, json};

use crate::{document, keys, method, reference};

fn call<T: JsonSchema + 'static>() -> Value {
    let result = Shape::of::<T>();
    document(method(Kind::Call { result }))
}

/// Returns the schema of a type that has no name.
fn inline<T: JsonSchema + 'static>() -> Value {
    call::<T>()["paths"]["/Docs.run"]["post"]["responses"]["200"]["content"]["application/json"]["schema"].take()
}

fn components<T: JsonSchema + 'static>() -> Value {
    call::<T>()["components"]["schemas"].take()
}

fn integer(format: &str, minimum: i64, maximum: u64) -> Value {
    json!({ "type": "integer", "format": format, "minimum": minimum, "maximum": maximum })
}

#[derive(JsonSchema)]
struct Point {
    left: bool,
}

#[derive(JsonSchema)]
#[serde(tag = "format", rename_all = "snake_case")]
enum Target {
    Pixel(Point),
    PlainText,
}

#[test]
fn an_integer_has_its_range_and_a_format_that_holds_it() {
    assert_eq!(inline::<i8>(), integer("int32", -128, 127));
    assert_eq!(inline::<u16>(), integer("int32", 0, 65_535));
    assert_eq!(inline::<u32>(), integer("int64", 0, 4_294_967_295));
    assert_eq!(inline::<NonZeroI8>()["not"], json!({ "const": 0 }));
}

#[test]
fn an_integer_beyond_all_formats_has_the_widest() {
    assert_eq!(inline::<u64>(), integer("int64", 0, u64::MAX));
    assert_eq!(
        inline::<i128>(),
        json!({ "type": "integer", "format": "int64" })
    );
}

#[test]
fn the_bounds_of_attributes_are_not_stated() {
    #[derive(JsonSchema)]
    struct Order {
        #[schemars(range(min = 1, max = 5))]
        pages: u8,
        #[schemars(range(min = 1))]
        price: f64,
        #[schemars(length(min = 1, max = 5), regex(pattern = "^a"), email)]
        owner: String,
        #[schemars(length(equal = 2), inner(length(min = 1)))]
        tags: BTreeSet<String>,
        #[schemars(extend("not" = { "pattern": "^a" }))]
        note: String,
    }
    let expected = json!({
        "pages": integer("int32", 0, 255),
        "price": { "type": "number", "format": "double" },
        "owner": { "type": "string" },
        "tags": { "type": "array", "items": { "type": "string" } },
        "note": { "type": "string" },
    });
    assert_eq!(components::<Order>()["Order"]["properties"], expected);
}

#[test]
fn a_tuple_keeps_its_length() {
    let items = json!([{ "type": "boolean" }, { "type": "string" }]);
    let expected =
        json!({ "type": "array", "prefixItems": items, "items": {}, "minItems": 2, "maxItems": 2 });
    assert_eq!(inline::<(bool, String)>(), expected);
}

#[test]
fn what_only_looks_like_a_schema_is_unchanged() {
    fn lookalike() -> Value {
        json!({ "format": "int32", "pattern": "a", "type": "null", "$ref": "#/output/Settings" })
    }
    #[derive(JsonSchema)]
    struct Settings {
        #[serde(default = "lookalike")]
        #[schemars(example = lookalike())]
        schema: Value,
        minimum: bool,
        pattern: bool,
    }
    let boolean = json!({ "type": "boolean" });
    let schema = json!({ "default": lookalike(), "examples": [lookalike()] });
    let expected = json!({ "schema": schema, "minimum": boolean, "pattern": boolean });
    assert_eq!(components::<Settings>()["Settings"]["properties"], expected);
    let result = Shape::inline::<Settings>();
    let responses =
        &document(method(Kind::Call { result }))["paths"]["/Docs.run"]["post"]["responses"];
    assert_eq!(
        responses["200"]["content"]["application/json"]["schema"]["properties"],
        expected
    );
}

#[test]
fn a_map_with_integer_keys_has_additional_properties() {
    let expected = json!({ "type": "object", "propertyNames": { "pattern": r"^-?\d+$" }, "additionalProperties": reference("Point") });
    assert_eq!(inline::<BTreeMap<i8, Point>>(), expected);
}

#[test]
fn the_unit_has_no_type_unless_it_makes_a_value_optional() {
    let unit = json!({ "description": "Always `null`." });
    assert_eq!(inline::<()>(), unit);
    assert_eq!(inline::<Vec<()>>()["items"], unit);
    assert_eq!(
        inline::<Option<Point>>(),
        json!({ "anyOf": [reference("Point"), { "type": "null" }] })
    );
}

#[test]
fn documented_unit_variants_are_one_enumeration() {
    /// A size.
    #[derive(JsonSchema)]
    enum Paper {
        Legal,
        /// In Europe.
        A4,
    }
    let expected = json!({ "type": "string", "enum": ["Legal", "A4"], "description": "A size.\n- `A4`: In Europe." });
    assert_eq!(components::<Paper>()["Paper"], expected);
}

#[test]
fn an_externally_tagged_enum_has_named_variants() {
    #[derive(JsonSchema)]
    enum Filter {
        Any,
        /// No page.
        Nothing,
        Near(Point),
    }
    let schemas = components::<Filter>();
    let units = json!({ "type": "string", "enum": ["Any", "Nothing"] });
    assert_eq!(
        schemas["Filter"]["oneOf"],
        json!([units, reference("FilterNear")])
    );
    assert_eq!(
        schemas["FilterNear"]["properties"],
        json!({ "Near": reference("Point") })
    );
}

#[test]
fn an_internally_tagged_enum_has_whole_variants_and_a_discriminator() {
    let schemas = components::<Target>();
    let (pixel, text) = (reference("TargetPixel"), reference("TargetPlainText"));
    let mapping = json!({ "pixel": pixel["$ref"], "plain_text": text["$ref"] });
    let expected = json!({ "oneOf": [pixel, text], "discriminator": { "propertyName": "format", "mapping": mapping } });
    assert_eq!(schemas["Target"], expected);
    let properties =
        json!({ "format": { "type": "string", "const": "pixel" }, "left": { "type": "boolean" } });
    assert_eq!(
        schemas["TargetPixel"],
        json!({ "type": "object", "properties": properties, "required": ["format", "left"] })
    );
}

#[test]
fn an_adjacently_tagged_variant_does_not_take_the_name_of_a_type() {
    #[derive(JsonSchema)]
    struct EditMove(bool);
    #[derive(JsonSchema)]
    #[serde(tag = "kind", content = "with")]
    enum Edit {
        Move(EditMove),
    }
    let schemas = components::<Edit>();
    let mapping = json!({ "Move": reference("EditMove2")["$ref"] });
    assert_eq!(
        schemas["Edit"]["discriminator"],
        json!({ "propertyName": "kind", "mapping": mapping })
    );
    assert_eq!(
        schemas["EditMove2"]["properties"]["with"],
        reference("EditMove")
    );
}

#[test]
fn each_variant_of_a_flattened_enum_has_the_fields_of_its_struct() {
    #[derive(JsonSchema)]
    struct Export {
        name: String,
        #[serde(flatten)]
        target: Target,
    }
    let schemas = components::<Export>();
    assert_eq!(keys(&schemas["Export"]), ["discriminator", "oneOf"]);
    assert_eq!(
        keys(&schemas["ExportPixel"]["properties"]),
        ["format", "left", "name"]
    );
    assert_eq!(
        schemas["ExportPlainText"]["required"],
        json!(["name", "format"])
    );
}

#[test]
fn an_untagged_enum_is_exclusive_only_if_no_value_fits_two_variants() {
    #[derive(JsonSchema)]
    #[serde(untagged)]
    enum Either<A, B> {
        Left(A),
        Right(B),
    }
    assert_eq!(
        keys(&components::<Either<u8, Point>>()["Either"]),
        ["oneOf"]
    );
    assert_eq!(keys(&components::<Either<u8, f64>>()["Either"]), ["anyOf"]);
    assert_eq!(
        keys(&components::<Either<Target, Point>>()["Either"]),
        ["anyOf"]
    );
}

#[test]
fn an_untagged_enum_may_contain_itself() {
    #[derive(JsonSchema)]
    #[serde(untagged)]
    enum Nested {
        Leaf(bool),
        Many(Vec<Self>),
        Same(Box<Self>),
    }
    let (leaf, many) = (
        json!({ "type": "boolean" }),
        json!({ "type": "array", "items": reference("Nested") }),
    );
    assert_eq!(
        components::<Nested>()["Nested"],
        json!({ "anyOf": [leaf, many, reference("Nested")] })
    );
}
