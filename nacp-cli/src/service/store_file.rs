//! The `--store` option of the commands that have no database.

use std::path::Path;

use nacp::store::JobStore;

use crate::error::failure::Failure;
use crate::error::password::is_connection_string;

/// Opens the store of a command that supports only files.
pub(crate) fn open_store_file(path: &Path) -> Result<JobStore, Failure> {
    if is_connection_string(&path.to_string_lossy()) {
        return Err(Failure::usage("the store must be a file name")
            .hint("only `nacp-cli hub` can store jobs in PostgreSQL"));
    }
    JobStore::open(path).map_err(|error| Failure::local("store", error.to_string()))
}
