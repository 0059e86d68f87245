//! Finds the parts of a machine that could reach all its other parts, or whose fields the others could reach.

use crate::cycles::origin;
use crate::source::Crate;

/// Returns the modules below `hub` that name `Hub`, other than the three that hold its methods.
pub(crate) fn of_hub(source: &Crate) -> Vec<String> {
    naming(source, "hub", "Hub", &["inputs", "requests", "transitions"])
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

/// Returns the types of the hub's and the worker's fields that have a public field.
pub(crate) fn with_public_fields(source: &Crate) -> Vec<String> {
    let of_machine = |(root, owner): (&str, &str)| {
        let root = vec![root.to_owned()];
        let words = source.modules[&root].structs[owner].iter();
        words.filter(move |name| {
            origin(source, &root, std::slice::from_ref(*name))
                .and_then(|module| source.modules[&module].structs.get(*name))
                .is_some_and(|fields| fields.iter().any(|word| word == "pub"))
        })
    };
    let machines = [("hub", "Hub"), ("worker", "Worker")];
    machines.into_iter().flat_map(of_machine).cloned().collect()
}

#[test]
fn a_part_may_have_no_public_field_unlike_a_record() {
    let source = Crate::parse(
        "mod hub {
            use ledger::Ledger;
            pub struct Hub { ledger: Ledger }
            mod ledger { pub struct Ledger { pub(super) jobs: u8 } pub struct Job { pub id: u8 } }
        }
        mod worker {
            use parts::{Runs, Slots};
            pub struct Worker { runs: Runs, slots: Box<Slots> }
            mod parts { pub struct Runs { next: u8 } pub struct Slots(pub u8); }
        }",
    );
    assert_eq!(with_public_fields(&source), ["Ledger", "Slots"]);
}

#[test]
fn a_part_may_not_name_its_owner_by_any_path() {
    let source = Crate::parse(
        "mod hub {
            pub struct Hub;
            mod catalog { mod ids { use crate::hub::Hub; } }
            mod timers { fn f() { Timer::Hub(1); } }
            mod inputs { impl super::Hub {} }
            mod requests { mod control { impl crate::hub::Hub {} } }
            mod transitions { impl super::Hub {} }
            mod ledger { use super::*; fn f(hub: &Hub) {} }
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
        ["hub::catalog::ids", "hub::ledger", "hub::storage"]
    );
    assert_eq!(of_worker(&source), ["worker::slots"]);
}
