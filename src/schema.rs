//! JSON Schemas in handler declarations.

use nacp_proto::{Entry, Text};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;

use crate::serving::{AbilityHandler, IntoAbility, IntoJob, JobHandler, With};

/// A handler that declares JSON Schemas, returned by [`with_schema`].
#[derive(Debug, Clone)]
pub struct WithSchema<H>(H);

/// Adds the JSON Schemas of a handler's argument and result to its
/// [declaration](crate::NApp::introduce). Both types must implement [`JsonSchema`].
///
/// `nacp-cli` displays the schemas and validates arguments against them. They describe a value as JSON has it, which
/// a handler always accepts.
///
/// ```
/// use nacp::serving::with_schema;
/// use nacp::{HandlerError, NApp, schemars};
///
/// #[derive(serde::Deserialize, schemars::JsonSchema)]
/// struct Sum { a: i64, b: i64 }
///
/// let add = async |sum: Sum| Ok::<_, HandlerError>(sum.a + sum.b);
/// let builder = NApp::builder("calculator").ability("add", with_schema(add));
/// ```
pub const fn with_schema<H>(handler: H) -> WithSchema<H> {
    WithSchema(handler)
}

fn describe<A: JsonSchema, R: JsonSchema>(entry: &mut Entry) {
    entry.argument = Some(schema_of::<A>(SchemaSettings::default().for_deserialize()));
    entry.result = Some(schema_of::<R>(SchemaSettings::default().for_serialize()));
}

fn schema_of<T: JsonSchema>(settings: SchemaSettings) -> Text {
    let schema = settings.into_generator().into_root_schema_for::<T>();
    schema.as_value().to_string().into()
}

impl<Shape, H> IntoAbility<With<Shape>> for WithSchema<H>
where
    H: IntoAbility<Shape>,
    H::Argument: JsonSchema,
    H::Output: JsonSchema,
{
    type Argument = H::Argument;
    type Output = H::Output;

    fn declare(&self, entry: &mut Entry) {
        describe::<H::Argument, H::Output>(entry);
    }

    fn into_ability(self) -> impl AbilityHandler {
        self.0.into_ability()
    }
}

impl<Shape, H> IntoJob<With<Shape>> for WithSchema<H>
where
    H: IntoJob<Shape>,
    H::Argument: JsonSchema,
    H::Output: JsonSchema,
{
    type Argument = H::Argument;
    type Output = H::Output;
    const STREAMING: Option<crate::stream::Streaming> = H::STREAMING;

    fn declare(&self, entry: &mut Entry) {
        describe::<H::Argument, H::Output>(entry);
    }

    fn into_job(self) -> impl JobHandler {
        self.0.into_job()
    }

    #[cfg(feature = "http")]
    fn signature() -> nacp_jobs::http::Signature {
        H::signature()
    }
}
