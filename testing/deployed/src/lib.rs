//! The *deployed setup*, in which promises and figures are checked: a service whose values are structs, TLS, a policy with
//! principals, a header on each request, and bystanders that subscribe, watch and idle. It runs directly or through a gateway.
//!
//! This is a crate of its own, so that the tests of lower layers do not wait for the facade. A fixture panics if its set-up fails.
#![expect(
    clippy::exhaustive_enums,
    clippy::new_without_default,
    clippy::unwrap_used,
    missing_debug_implementations,
    reason = "this is not a published API"
)]

mod authority;
mod bystanders;
mod deployment;
mod sessions;
mod shop;

pub use authority::Authority;
pub use deployment::{Deployment, Route, Tab};
pub use sessions::Sessions;
pub use shop::{Line, Order, Receipt, Shop, ShopClient, Store};

/// Defines the tests `direct` and `gateway` for each named `async fn(Route)`. They run on two threads.
#[macro_export]
macro_rules! on_both_routes {
    ($($(#[$meta:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            $(#[$meta])*
            async fn direct() {
                super::$name($crate::Route::Direct).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            $(#[$meta])*
            async fn gateway() {
                super::$name($crate::Route::Gateway).await;
            }
        }
    )+};
}
