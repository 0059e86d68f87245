//! Puts a driver together with its first handlers and its metrics.

use std::sync::Arc;

use nacp_jobs::Endpoint;

use crate::clock::now;
use crate::driver::Driver;
use crate::driver::options::Options;
use crate::handler::registration::{Registration, register};
use crate::serving::table::Handlers;

impl Driver {
    /// Starts the tasks of an endpoint. Its declaration should list `handlers`, whose names must be distinct.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime with timers enabled.
    pub fn start(
        mut endpoint: Endpoint,
        handlers: Vec<Registration>,
        options: Options,
    ) -> Arc<Self> {
        endpoint.node_mut().enable_fast_path();
        endpoint.report_starts();
        let (mut table, middleware) = (Handlers::new(), &options.middleware);
        register(&mut table, &mut endpoint, now(), handlers, middleware);
        let driver = Self::launch(endpoint, table, options);
        #[cfg(feature = "metrics")]
        driver.spawn(crate::monitor::metrics::publish(Arc::clone(&driver)));
        driver
    }
}
