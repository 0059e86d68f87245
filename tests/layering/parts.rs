//! Finds the parts of a machine that could reach all its other parts.

use crate::cycles::origin;
use crate::source::Crate;

/// Returns the modules below `hub` that name `Hub`.
pub(crate) fn of_hub(source: &Crate) -> Vec<String> {
    naming(source, "hub", "Hub", &[])
}

/// Returns the modules below `worker` that name `Worker`, other than the two that continue its routing.
pub(crate) fn of_worker(source: &Crate) -> Vec<String> {
    naming(source, "worker", "Worker", &["inputs", "transition"])
}

fn naming(source: &Crate, root: &str, owner: &str, routing: &[&str]) -> Vec<String> {
    let machine = &source.modules[&vec![root.to_owned()]];
    assert!(machine.definitions.contains(owner), "{owner} has moved");
    let parts = source.modules.iter().filter(|(at, _)| match &at[..] {
        [first, part, ..] => first == root && !routing.contains(&part.as_str()),
        _ => false,
    });
    let found = parts.filter(|(at, module)| {
        module.paths.iter().any(|path| {
            let end = path.iter().position(|name| name == owner);
            end.and_then(|end| origin(source, at, &path[..=end]))
                .is_some_and(|module| module == [root])
        })
    });
    found.map(|(at, _)| at.join("::")).collect()
}

#[test]
fn a_part_may_not_name_its_owner_by_any_path() {
    let source = Crate::parse(
        "mod hub {
            pub struct Hub;
            mod catalog { mod ids { use crate::hub::Hub; } }
            mod timers { fn f() { Timer::Hub(1); } }
            mod requests { use super::*; fn f(hub: &Hub) {} }
            mod storage { impl super::Hub {} }
        }
        mod worker {
            pub struct Worker;
            mod inputs { impl super::Worker {} }
            mod slots { fn f() { super::Worker::new(); } }
        }",
    );
    assert_eq!(
        of_hub(&source),
        ["hub::catalog::ids", "hub::requests", "hub::storage"]
    );
    assert_eq!(of_worker(&source), ["worker::slots"]);
}
