//! The promises of the guide and of `SECURITY.md`, with a typed service, TLS, several users, bystanders and a gateway.

mod capacity;
mod compression;
mod guide;
mod keys;
mod memory;
mod methods;
mod refusals;
mod security;
