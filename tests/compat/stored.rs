//! The data that each release has stored opens whole. `README.md` in this directory lists all checks.
#![cfg(test)]

/// Defines a module that gives `check` the ending of each of the two fixtures of a worker or a spool.
macro_rules! test_endings {
    ($module:ident, $check:expr) => {
        mod $module {
            use super::*;

            #[test]
            fn opens_whole_after_a_kill() -> Result<()> {
                $check("killed")
            }

            #[test]
            fn opens_whole_after_a_drain() -> Result<()> {
                $check("drained")
            }
        }
    };
}

/// Defines a module that gives `check` each `Store` that a release's hub has left under this name.
macro_rules! test_hub {
    ($module:ident, $release:literal, $name:literal, killed: $killed:expr, $(drained: $drained:expr,)? database: $database:expr) => {
        mod $module {
            use super::*;

            #[test]
            fn the_file_of_a_killed_hub_opens_whole() -> Result<()> {
                $killed(&Store::file($release, concat!($name, "-killed"))?)
            }

            $(
                #[test]
                fn the_file_of_a_drained_hub_opens_whole() -> Result<()> {
                    $drained(&Store::file($release, concat!($name, "-drained"))?)
                }
            )?

            #[cfg(target_os = "linux")]
            #[test]
            #[ignore = "needs PostgreSQL"]
            fn the_database_of_a_killed_hub_opens_whole() -> Result<()> {
                $database(&Store::database($release, $name)?)
            }
        }
    };
    ($module:ident, $release:literal, $name:literal, $check:expr) => {
        test_hub!($module, $release, $name, killed: $check, drained: $check, database: $check);
    };
}

mod evicted;
mod hub;
mod owners;
mod spool;
mod store;
mod users;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/store");
