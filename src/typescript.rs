//! Generates a typed TypeScript client from a service's trait (feature `typescript`).

use std::any::TypeId;
use std::marker::PhantomData;

use nacp_typescript::{Service, Shape};
use schemars::JsonSchema;

use crate::Payload;
use crate::service::Untyped;

/// Returns the source of a TypeScript module for the package `nacp/client`. It needs no running app, and always returns the same text.
///
/// ```
/// #[nacp::service(schema)]
/// trait Greeter {
///     /// Says hello.
///     async fn greet(&self, name: String) -> Result<String, nacp::HandlerError>;
/// }
///
/// let source = nacp::typescript::module::<GreeterClient>();
/// assert!(source.contains("greet: nacp.CallMethod<{ name: string }, string, never>;"));
/// ```
///
/// For several services that share their types, pass a tuple of their clients. An item, a progress update or an error whose type lacks
/// [`JsonSchema`] is `unknown`, with a comment that says so.
pub fn module<S: Services>() -> String {
    nacp_typescript::module(&S::services())
}

/// The client of a service with the option `schema`, or a tuple of up to twelve of these. Tuples can be nested.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not describe a service",
    note = "pass the client of a trait with `#[nacp::service(schema)]`, or a tuple of such clients"
)]
pub trait Services {
    #[doc(hidden)]
    fn services() -> Vec<Service>;
}

macro_rules! tuples {
    () => {};
    ($first:ident $($rest:ident)*) => {
        impl<$first: Services, $($rest: Services),*> Services for ($first, $($rest,)*) {
            fn services() -> Vec<Service> {
                [$first::services(), $($rest::services()),*].concat()
            }
        }
        tuples!($($rest)*);
    };
}

tuples!(A B C D E F G H I J K L);

/// What generated code uses.
#[doc(hidden)]
pub mod generated {
    pub use nacp_typescript::{Kind, Method, Service, Shape};

    pub use super::{Probe, WithoutSchema};

    pub fn is_bytes<T: 'static>() -> bool {
        std::any::TypeId::of::<T>() == std::any::TypeId::of::<bytes::Bytes>()
    }
}

/// Finds out whether `T` has a schema, which a service does not require of every type. The inherent method `shape` exists only if it
/// does, and then takes precedence over that of [`WithoutSchema`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Probe<T>(PhantomData<T>);

impl<T> Probe<T> {
    pub const NEW: Self = Self(PhantomData);
}

impl<T: JsonSchema + 'static> Probe<T> {
    pub fn shape(&self, _written: &str) -> Shape {
        Shape::of::<T>()
    }
}

#[doc(hidden)]
pub trait WithoutSchema {
    /// `written` is the type as its method spells it.
    fn shape(&self, written: &str) -> Shape;
}

impl<T: 'static> WithoutSchema for Probe<T> {
    fn shape(&self, written: &str) -> Shape {
        match TypeId::of::<T>() {
            id if id == TypeId::of::<Untyped>() => Shape::NEVER,
            id if id == TypeId::of::<bytes::Bytes>() => Shape::of::<Vec<u8>>(),
            id if id == TypeId::of::<Payload>() => {
                Shape::unknown("the method sends values of any type")
            }
            _ => Shape::unknown(format!("`{written}` does not implement JsonSchema")),
        }
    }
}
