//! The OpenAPI document. `.ci/openapi` checks it against servers and generators, and nacp-typescript tests its details.

use nacp::jobs::TypedContext;
use nacp::stream::Sender;
use nacp::{HandlerError, JobContext};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A film.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Film {
    frames: u32,
    #[serde(default)]
    title: String,
    poster: bytes::Bytes,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Shelf {
    films: Vec<Film>,
    room: Room,
    notes: Value,
    height: f32,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Room(i32);

/// It has the name of the document's own schema.
#[derive(Debug, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[error("full")]
struct Problem {
    free: u8,
}

/// Keeps films.
#[nacp::service(schema)]
trait Archive {
    /// Sorts a shelf.
    async fn sort(&self, shelf: Shelf) -> Result<Shelf, Problem>;
    async fn scan(&self, ctx: TypedContext<u8>) -> Result<bool, HandlerError>;
    async fn scan_status(&self) -> Result<bool, HandlerError>;
    async fn play(&self, ctx: JobContext, frames: Sender<u8>) -> Result<(), HandlerError>;
}

fn document() -> Value {
    nacp::axum::openapi::<ArchiveClient>("/api")
}

fn keys(object: &Value) -> Vec<&str> {
    let mut keys = Vec::from_iter(object.as_object().unwrap().keys().map(String::as_str));
    keys.sort_unstable();
    keys
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

#[test]
fn each_method_has_its_operations() {
    let document = document();
    let paths = &document["paths"];
    assert_eq!(
        keys(paths),
        [
            "/Archive.play",
            "/Archive.scan",
            "/Archive.scan_status",
            "/Archive.sort",
            "/NApp.jobs"
        ]
    );
    let id = |path: &str, verb: &str| &paths[path][verb]["operationId"];
    assert_eq!(id("/Archive.scan_status", "post"), "Archive_scan_status");
    assert_eq!(id("/Archive.scan", "get"), "Archive_scan_status2");
    assert_eq!(keys(&paths["/Archive.sort"]), ["post"]);
    assert_eq!(keys(&paths["/Archive.play"]), ["get"]);
    assert_eq!(keys(&paths["/Archive.scan"]), ["delete", "get", "post"]);
    assert_eq!(document["tags"][0]["description"], "Keeps films.");
    assert_eq!(
        paths["/Archive.sort"]["post"]["description"],
        "Sorts a shelf."
    );
    let state = &document["components"]["schemas"]["ArchiveScanPending"];
    assert_eq!(state["properties"]["progress"]["maximum"], 255);
}

#[test]
fn a_typed_error_is_the_value_of_its_problem() {
    let document = document();
    let conflict = &document["paths"]["/Archive.sort"]["post"]["responses"]["409"]["content"];
    let problem = &conflict["application/problem+json"]["schema"];
    assert_eq!(*problem, reference("ArchiveSortProblem"));
    let schemas = &document["components"]["schemas"];
    let value = &schemas["ArchiveSortProblem"]["properties"]["value"];
    assert_eq!(*value, reference("Problem2"));
    assert_eq!(keys(&schemas["Problem2"]["properties"]), ["free"]);
}

#[test]
fn a_type_has_a_second_name_only_if_its_forms_differ() {
    let document = document();
    let schemas = &document["components"]["schemas"];
    let names = "AbortAccepted ArchiveScanOutcome ArchiveScanPending ArchiveSortProblem Bytes Film FilmInput Problem Problem2 Room Shelf \
        ShelfInput UnfinishedJob UnfinishedJobs";
    assert_eq!(keys(schemas).join(" "), names);
    let input = &schemas["ShelfInput"]["properties"];
    assert_eq!(input["films"]["items"], reference("FilmInput"));
    assert_eq!(input["room"], reference("Room"));
    assert_eq!(
        schemas["FilmInput"]["required"],
        json!(["frames", "poster"])
    );
}

#[test]
fn a_schema_allows_only_what_the_server_reads() {
    let document = document();
    let schemas = &document["components"]["schemas"];
    assert_eq!(schemas["Film"]["properties"]["frames"]["maximum"], u32::MAX);
    assert_eq!(schemas["Room"]["minimum"], i32::MIN);
    let shelf = &schemas["Shelf"]["properties"];
    assert_eq!(shelf["height"]["maximum"], f64::from(f32::MAX));
    assert_eq!(shelf["notes"], json!({}));
    assert_eq!(schemas["Bytes"]["type"], "array");
}
