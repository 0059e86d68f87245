//! Finds the parts of the runtime's state that could reach all of it.

use std::collections::BTreeSet;

use crate::cycles::origin;
use crate::source::{Crate, Path};

/// These hold no operation of the driver.
const LOWER: [&str; 3] = ["error", "executor", "sync"];

/// Returns the parts that name `Driver` or `State`. The parts are the types of the fields of `State`, the [`LOWER`] modules, and
/// whatever those use.
pub(crate) fn find(source: &Crate) -> Vec<String> {
    let driver = vec!["driver".to_owned()];
    let fields = source.modules[&driver].structs["State"].iter();
    let types = fields.filter(|word| word.starts_with(char::is_uppercase));
    let parts = types.filter_map(|name| origin(source, &driver, std::slice::from_ref(name)));
    let is_lower = |at: &&Path| at.first().is_some_and(|it| LOWER.contains(&it.as_str()));
    let mut pending = Vec::from_iter(parts.chain(source.modules.keys().filter(is_lower).cloned()));
    // The crate's root only re-exports.
    let (mut seen, mut found) = (
        BTreeSet::from([driver.clone(), Path::new()]),
        BTreeSet::new(),
    );
    while let Some(at) = pending.pop() {
        if seen.insert(at.clone()) {
            let paths = source.modules[&at].paths.iter();
            // A variable may have the name of a child module.
            let paths = paths.filter(|path| {
                path.iter().any(|it| it.starts_with(char::is_uppercase)) || path.len() > 1
            });
            let used = Vec::from_iter(paths.filter_map(|path| origin(source, &at, path)));
            found.extend(used.contains(&driver).then(|| at.join("::")));
            pending.extend(used);
        }
    }
    found.into_iter().collect()
}

#[test]
fn a_part_may_name_neither_the_driver_nor_a_handle_to_it() {
    let source = Crate::parse(
        "pub use driver::Driver;
        mod driver { use crate::calling::pending::Pending; pub struct Driver; struct State { pending: Pending } }
        mod executor { mod queue { impl crate::Driver {} } }
        mod calling {
            mod call { use crate::Driver; pub struct Call; }
            mod pending { use super::call::Call; pub struct Pending; }
            mod send { impl crate::Driver {} }
        }",
    );
    assert_eq!(find(&source), ["calling::call", "executor::queue"]);
}
