//! The mistakes in a set of handlers.

use thiserror::Error;

/// An error returned by [`NApp::add_handlers`](crate::NApp::add_handlers).
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InvalidHandlers {
    /// A name is taken.
    #[error(transparent)]
    Duplicate(#[from] DuplicateHandler),
    /// An option would have no effect, or affect another handler.
    #[error(transparent)]
    Misplaced(#[from] MisplacedOption),
}

/// Two handlers have the same name, or a handler has a reserved name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("duplicate handler for the {kind} `{name}`")]
#[non_exhaustive]
pub struct DuplicateHandler {
    /// `ability` or `job`.
    pub kind: &'static str,
    /// The conflicting name.
    pub name: String,
}

/// An option such as `at_most` does not follow a handler to which it applies.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{option}` follows {follows}: call it directly after registering {needs}")]
pub struct MisplacedOption {
    /// The name of the method.
    pub option: &'static str,
    pub(super) follows: String,
    pub(super) needs: &'static str,
}
