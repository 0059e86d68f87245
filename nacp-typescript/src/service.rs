//! The description of a service, from which its client is printed.

use std::any::TypeId;

use schemars::{JsonSchema, Schema, SchemaGenerator};

/// A group of methods, which becomes one interface and one function.
#[derive(Debug, Clone)]
#[must_use]
pub struct Service {
    pub(crate) name: String,
    pub(crate) docs: String,
    pub(crate) methods: Vec<Method>,
}

impl Service {
    /// Creates a service without methods.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            docs: String::new(),
            methods: Vec::new(),
        }
    }

    /// Sets its doc comment.
    pub fn docs(mut self, text: impl Into<String>) -> Self {
        self.docs = text.into();
        self
    }

    /// Adds a method after the others.
    pub fn method(mut self, method: Method) -> Self {
        self.methods.push(method);
        self
    }
}

/// One method of a [`Service`].
#[derive(Debug, Clone)]
#[must_use]
pub struct Method {
    pub(crate) name: String,
    pub(crate) wire_name: String,
    pub(crate) docs: String,
    pub(crate) is_deprecated: bool,
    pub(crate) is_idempotent: bool,
    pub(crate) has_raw_bytes: bool,
    pub(crate) kind: Kind,
    pub(crate) arguments: Option<Shape>,
    pub(crate) error: Shape,
    pub(crate) statuses: &'static [u16],
}

impl Method {
    /// Creates a method without arguments, and without an error type of its own. `name` is printed in camel case.
    pub fn new(name: impl Into<String>, wire_name: impl Into<String>, kind: Kind) -> Self {
        Self {
            name: name.into(),
            wire_name: wire_name.into(),
            docs: String::new(),
            is_deprecated: false,
            is_idempotent: false,
            has_raw_bytes: false,
            kind,
            arguments: None,
            error: Shape::NEVER,
            statuses: &[409],
        }
    }

    /// Sets the type of its argument.
    pub fn arguments(mut self, shape: Shape) -> Self {
        self.arguments = Some(shape);
        self
    }

    /// Sets the type of its own errors.
    pub fn error(mut self, shape: Shape) -> Self {
        self.error = shape;
        self
    }

    /// Sets the HTTP statuses of its own errors. The default is 409 alone.
    pub const fn statuses(mut self, statuses: &'static [u16]) -> Self {
        self.statuses = statuses;
        self
    }

    /// Sets whether the items of its stream are `bytes::Bytes`, which HTTP carries as a raw body. The default is `false`.
    pub const fn raw_bytes(mut self, has_raw_bytes: bool) -> Self {
        self.has_raw_bytes = has_raw_bytes;
        self
    }

    /// Sets its doc comment.
    pub fn docs(mut self, text: impl Into<String>) -> Self {
        self.docs = text.into();
        self
    }

    /// Lets its client repeat it at another process.
    pub const fn idempotent(mut self) -> Self {
        self.is_idempotent = true;
        self
    }

    /// Marks it as deprecated.
    pub const fn deprecated(mut self) -> Self {
        self.is_deprecated = true;
        self
    }
}

/// How a [`Method`] is called, and the types that it exchanges beside its argument. Those of streams are of single items.
#[derive(Debug, Clone)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields' names say it all")]
pub enum Kind {
    /// A request with one result.
    Call { result: Shape },
    /// A job with progress updates and partial results.
    Job { progress: Shape, result: Shape },
    /// A stream to the server.
    Upload { input: Shape, result: Shape },
    /// A stream to the client.
    Download { output: Shape },
    /// A stream in each direction.
    Duplex { input: Shape, output: Shape },
    /// The newest of a series of values.
    Watch { value: Shape },
}

/// The type of a whole argument, result, item or error.
#[derive(Debug, Clone)]
pub struct Shape(pub(crate) Source);

#[derive(Debug, Clone)]
pub(crate) enum Source {
    Schema(fn(&mut SchemaGenerator) -> Schema),
    Bytes,
    Never,
    Unknown { reason: String },
}

impl Shape {
    /// The type that has no values.
    pub const NEVER: Self = Self(Source::Never);

    /// Returns the type that the schema of `T` describes. A `Vec<u8>` is `nacp.Bytes`, a `Uint8Array`, since nacp sends it as a
    /// byte string unless it is a part of another value.
    pub fn of<T: JsonSchema + 'static>() -> Self {
        if TypeId::of::<T>() == TypeId::of::<Vec<u8>>() {
            return Self(Source::Bytes);
        }
        Self(Source::Schema(SchemaGenerator::subschema_for::<T>))
    }

    /// As [`of`](Self::of), but prints the type in place instead of naming it.
    pub fn inline<T: JsonSchema>() -> Self {
        Self(Source::Schema(T::json_schema))
    }

    /// Returns `unknown`, with a comment that gives the reason.
    pub fn unknown(reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self(Source::Unknown { reason })
    }
}
