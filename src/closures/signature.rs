//! Splits the check of a handler into steps, so that the compiler names the one that fails.
//!
//! It explains an unmet bound only if a single impl could apply. So `IntoAbility` and `IntoJob` have one for all functions.

#![expect(unnameable_types, reason = "the traits are sealed")]

use std::marker::PhantomData;

use nacp_jobs::Streaming;

use crate::{AbilityContext, JobContext};

/// Marks the signature of a wrapped closure, such as a `(state, closure)` pair, for type inference.
#[derive(Debug)]
pub struct With<Shape>(PhantomData<Shape>);

/// A function, or a pair of state and function.
///
/// `Marker` is `fn(Shape)`. With a bare `Shape`, another crate's `impl<S> IntoAbility<S> for Wrapper` would overlap with ours.
pub trait Function<Marker> {
    type Parameters;
    type Output;

    fn invoke(&self, parameters: Self::Parameters) -> Self::Output;
}

// `F::Output` in place of `R` makes the compiler infer the parameters before it checks them.
macro_rules! function {
    ($($value:ident: $type:ident),*) => {
        impl<F: Fn($($type),*) -> R, R, $($type),*> Function<fn(($($type,)*))> for F {
            type Parameters = ($($type,)*);
            type Output = F::Output;

            #[inline]
            fn invoke(&self, ($($value,)*): Self::Parameters) -> R {
                self($($value),*)
            }
        }

        impl<S: Clone, F: Fn(S, $($type),*) -> R, R, $($type),*> Function<fn(With<($($type,)*)>)> for (S, F) {
            type Parameters = ($($type,)*);
            type Output = F::Output;

            #[inline]
            fn invoke(&self, ($($value,)*): Self::Parameters) -> R {
                self.1(self.0.clone(), $($value),*)
            }
        }
    };
}

function!();
function!(a: A);
function!(a: A, b: B);
function!(a: A, b: B, c: C);
function!(a: A, b: B, c: C, d: D);

/// A shape that a handler with this context may have.
#[diagnostic::on_unimplemented(
    message = "a handler cannot take the parameters `{Self}`",
    label = "expected `({Context}, A)`; only an ability may omit the context",
    note = "take exactly one argument: a tuple or a struct for several values, `(): ()` for none"
)]
pub trait Parameters<Context> {
    type Argument;
    type Tuple;
    const STREAMING: Option<Streaming> = None;

    fn assemble(ctx: Context, argument: Self::Argument) -> Self::Tuple;

    /// Returns whether it has one stream, whose items are `Bytes`.
    fn has_raw_stream() -> bool {
        false
    }
}

/// Implements `Parameters` for a tuple whose argument is `A`.
macro_rules! parameters {
    (<$($item:ident),*> $tuple:ty, $streaming:expr, |$ctx:ident: $context:ty, $argument:ident| $body:expr) => {
        #[diagnostic::do_not_recommend]
        impl<A, $($item: 'static),*> Parameters<$context> for $tuple {
            type Argument = A;
            type Tuple = Self;
            const STREAMING: Option<Streaming> = $streaming;

            #[inline]
            fn assemble($ctx: $context, $argument: A) -> Self {
                $body
            }

            fn has_raw_stream() -> bool {
                let items: &[std::any::TypeId] = &[$(std::any::TypeId::of::<$item>()),*];
                items == [std::any::TypeId::of::<bytes::Bytes>()]
            }
        }
    };
}
pub(crate) use parameters;

parameters!(<> (A,), None, |_ctx: AbilityContext, argument| (argument,));
parameters!(<> (AbilityContext, A), None, |ctx: AbilityContext, argument| (ctx, argument));
parameters!(<> (JobContext, A), None, |ctx: JobContext, argument| (ctx, argument));

impl<C, P: Parameters<C>> Parameters<C> for With<P> {
    type Argument = P::Argument;
    type Tuple = P::Tuple;
    const STREAMING: Option<Streaming> = P::STREAMING;

    #[inline]
    fn assemble(ctx: C, argument: P::Argument) -> P::Tuple {
        P::assemble(ctx, argument)
    }

    fn has_raw_stream() -> bool {
        P::has_raw_stream()
    }
}

/// Nothing implements this. It gives a method an error of its own.
#[diagnostic::on_unimplemented(
    message = "a handler cannot take `&self` or another reference, here `{Self}`",
    note = "pass `(state, handler)`, or use `#[nacp::service]`"
)]
pub trait Owned {}

macro_rules! method {
    ($($type:ident),+) => {
        impl<'a, C, T: ?Sized, $($type),+> Parameters<C> for (&'a T, $($type),+) where &'a T: Owned {
            type Argument = Self;
            type Tuple = Self;

            fn assemble(_: C, argument: Self) -> Self {
                argument
            }
        }
    };
}

method!(A);
method!(A, B);
