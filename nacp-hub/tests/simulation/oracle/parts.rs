//! Parts and input arrive in order (invariant 7, and 15.3.10). The payload of a part is its true position.

use std::collections::BTreeMap;

use super::{Oracle, require};
use crate::history::{Fact, Reply};

#[derive(Clone, Default)]
struct Reader {
    /// One more than the highest position received.
    end: u64,
    missed: u64,
}

impl Oracle<'_> {
    pub(super) fn check_streams(&self) {
        let mut readers = vec![Reader::default(); self.scenario.calls.len()];
        let mut inputs = BTreeMap::new();
        for entry in self.history {
            match entry.fact {
                Fact::Part {
                    call,
                    step,
                    number,
                    missed,
                    is_repeat,
                } => {
                    let reader = &mut readers[call];
                    let gap = step.saturating_sub(reader.end);
                    require(
                        number == Some(step),
                        "15.7.7 a part has the wrong number",
                        entry,
                    );
                    require(
                        (missed, is_repeat) == (Some(gap), step < reader.end),
                        "15.7.7 a gap or repeat is not reported",
                        entry,
                    );
                    require(
                        !(is_repeat && self.scenario.calls[call].skips_repeats),
                        "15.7.7 a repeat is not skipped",
                        entry,
                    );
                    (reader.end, reader.missed) = (reader.end.max(step + 1), reader.missed + gap);
                }
                Fact::Finished {
                    call,
                    reply: Reply::Ok(run),
                    missed_parts,
                } => {
                    let (work, reader) = (self.work(self.run(run).call), &readers[call]);
                    if work.has_parts {
                        require(
                            missed_parts
                                == Some(reader.missed + work.steps.saturating_sub(reader.end)),
                            "15.7.7 the total of missed parts is wrong",
                            entry,
                        );
                    }
                }
                Fact::Input { run, call, number } => {
                    require(
                        inputs.insert((run, call), number) < Some(number),
                        "15.3.10 input is repeated or reordered",
                        entry,
                    );
                }
                _ => {}
            }
        }
    }
}
