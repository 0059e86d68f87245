//! Finds the modules of the runtime that could reach all of the driver's state.

use crate::cycles::origin;
use crate::source::Crate;

/// Returns the modules outside `driver` that name anything in it. The crate's root only re-exports.
pub(crate) fn find(source: &Crate) -> Vec<String> {
    let is_driver = |module: &[String]| module.first().is_some_and(|name| name == "driver");
    let modules = source.modules.iter().filter(|(at, module)| {
        let mut used = module
            .paths
            .iter()
            .filter_map(|path| origin(source, at, path));
        !at.is_empty() && !is_driver(at) && used.any(|to| is_driver(&to))
    });
    modules.map(|(at, _)| at.join("::")).collect()
}

#[test]
fn a_part_may_name_neither_the_driver_nor_a_handle_to_it() {
    let source = Crate::parse(
        "pub use driver::Driver;
        mod driver { pub struct Driver; mod call { use super::Driver; pub struct Call; } }
        mod executor { mod queue { impl crate::Driver {} } }
        mod flush { use crate::executor::queue; }
        mod pending { use crate::driver::call::Call; }",
    );
    assert_eq!(find(&source), ["executor::queue", "pending"]);
}
