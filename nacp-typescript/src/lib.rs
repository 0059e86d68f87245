#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod definitions;
mod module;
mod schema;
mod service;
mod text;
mod types;

pub use module::module;
pub use service::{Kind, Method, Service, Shape};
