//! Renders a transition function for comparison with its checked-in table.

use std::fmt::Debug;

/// Lists every transition that is reachable from `first`. Inputs that are not listed have no effect.
pub fn render<S: Copy + PartialEq + Debug, I: Copy + Debug>(
    first: S,
    inputs: &[I],
    on: impl Fn(S, I) -> Option<S>,
) -> String {
    let (mut states, mut table, mut index) = (vec![first], String::new(), 0);
    while let Some(state) = states.get(index).copied() {
        for input in inputs {
            let Some(next) = on(state, *input) else {
                continue;
            };
            let (state, input) = (format!("{state:?}"), format!("{input:?}"));
            table += &format!("{state:<21} {input:<11} -> {next:?}\n");
            if !states.contains(&next) {
                states.push(next);
            }
        }
        index += 1;
    }
    table
}
