//! The public API of 0.2.0 and what 0.2.1 added, item by item. The check is that this compiles.

#[rustfmt::skip]
mod v0_2;
#[rustfmt::skip]
mod v0_2_1;
