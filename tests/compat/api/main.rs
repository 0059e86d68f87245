//! The public API of every release since 0.2.0, item by item. The check is that this compiles.

#[rustfmt::skip]
mod released;
mod service;
