//! The public API of 0.2.0, item by item. The check is that this compiles.

#[rustfmt::skip]
mod v0_2;
