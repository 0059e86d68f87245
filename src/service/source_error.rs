//! Restores the type of a source's error, which `send_from` has boxed. Only generated code uses this.
//!
//! A box can be downcast only to an `Error`, which a method's error need not be. Generated code has the concrete type, so there
//! `Unbox::<T>::unbox` is the inherent function if `T` is one, and that of [`NotAnError`] otherwise.

use std::any::Any;
use std::error::Error;
use std::marker::PhantomData;

use nacp_runtime::{CallError, ServiceError, StreamError};

type Boxed = Box<dyn Error + Send + Sync>;
type Unboxing<T> = fn(Boxed) -> Result<T, Boxed>;

#[derive(Debug)]
pub struct Unbox<T>(PhantomData<T>);

impl<T: Error + 'static> Unbox<T> {
    pub fn unbox(error: Boxed) -> Result<T, Boxed> {
        error.downcast().map(|error| *error)
    }
}

pub trait NotAnError<T> {
    fn unbox(error: Boxed) -> Result<T, Boxed> {
        Err(error)
    }
}

impl<T> NotAnError<T> for Unbox<T> {}

pub fn restore<E: ServiceError>(
    mut error: E,
    own: Unboxing<E::Value>,
    relayed: Unboxing<CallError<E::Value>>,
) -> E {
    if let Some(error) = <dyn Any>::downcast_mut::<CallError<E::Value>>(&mut error)
        && let CallError::Stream(StreamError::Source(source)) = error
    {
        let source = std::mem::replace(source, "".into());
        let typed = own(source).map(CallError::Service).or_else(relayed);
        *error = typed.unwrap_or_else(|source| CallError::Stream(StreamError::Source(source)));
    }
    error
}
