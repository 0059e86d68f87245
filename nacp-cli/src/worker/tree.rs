//! Finds and signals all processes of one run.
//!
//! Steps such as `timeout` start their own process group, and others their own session. A run therefore consists of its
//! supervisor's session and everything that descends from it. Only a daemon escapes, by leaving both the session and its parent.
//! Without Linux's `/proc`, a run is the program's group.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;

use rustix::process::{self, Pid, Signal};

/// How often to look again for groups that were created during a scan.
const MAX_SCANS: usize = 8;

/// The processes under one supervisor.
#[derive(Debug)]
pub(super) struct Tree {
    /// Also the id of its session and of its own group.
    supervisor: Pid,
    /// `None` if the supervisor was killed before it reported the id.
    program: Option<Pid>,
    /// Other sessions that have been signalled. They stay in the run when the signal ends their parents.
    adopted: BTreeSet<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stat {
    id: i32,
    parent: i32,
    group: i32,
    session: i32,
}

impl Tree {
    pub(super) const fn new(supervisor: Pid, program: Option<Pid>) -> Self {
        Self {
            supervisor,
            program,
            adopted: BTreeSet::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        let all = scan();
        let exists = |group| process::test_kill_process_group(group).is_ok();
        !self.program_group(&all).is_some_and(exists) && self.members(&all).is_empty()
    }

    /// Sends a signal once to each group.
    pub(super) fn signal(&mut self, signal: Signal) {
        // Processes that a handler starts must not get the signal too.
        let is_final = signal == Signal::KILL || signal == Signal::STOP;
        let mut signalled = BTreeSet::new();
        for _ in 0..if is_final { MAX_SCANS } else { 1 } {
            let all = scan();
            let members = self.members(&all);
            self.adopted = members.iter().map(|member| member.session).collect();
            let groups = members.iter().map(|member| member.group);
            let first = self.program_group(&all).map(Pid::as_raw_pid);
            let mut groups: Vec<_> = first.into_iter().chain(groups).collect();
            groups.retain(|group| signalled.insert(*group));
            if groups.is_empty() {
                return;
            }
            // Parents stop first and continue last: a shell with job control takes a stopped step for a finished one.
            if signal == Signal::CONT {
                groups.reverse();
            }
            // To `kill`, group 1 means every process.
            for group in groups
                .into_iter()
                .filter(|group| *group > 1)
                .filter_map(Pid::from_raw)
            {
                // The group may have just ended.
                let _ = process::kill_process_group(group, signal);
            }
        }
    }

    /// Returns the program's group, unless it has ended and an unrelated process has reused its id. Other groups can outlive it.
    fn program_group(&self, all: &[Stat]) -> Option<Pid> {
        let (supervisor, program) = (self.supervisor.as_raw_pid(), self.program?.as_raw_pid());
        let is_reused = all.iter().any(|stat| {
            stat.group == program && stat.session != supervisor && stat.parent != supervisor
        });
        self.program.filter(|_| !is_reused)
    }

    /// Returns the processes of the run, parents first.
    fn members(&self, all: &[Stat]) -> Vec<Stat> {
        let supervisor = self.supervisor.as_raw_pid();
        let others = all.iter().filter(|stat| stat.id != supervisor);
        let in_session = others.clone().filter(|stat| stat.session == supervisor);
        let in_session: BTreeSet<_> = in_session.map(|stat| stat.id).collect();
        let (mut pending, mut children) = (VecDeque::new(), BTreeMap::<_, Vec<_>>::new());
        for stat in others {
            // The supervisor is the parent of all orphans, unless it has been killed.
            let is_adopted = stat.parent == supervisor && self.adopted.contains(&stat.session);
            if is_adopted || stat.session == supervisor && !in_session.contains(&stat.parent) {
                pending.push_back(*stat);
            } else {
                children.entry(stat.parent).or_default().push(*stat);
            }
        }
        let mut members = Vec::new();
        while let Some(member) = pending.pop_front() {
            pending.extend(children.remove(&member.id).unwrap_or_default());
            members.push(member);
        }
        members.retain(|member| member.group != supervisor);
        members
    }
}

/// Lists all processes, or none if `/proc` is missing or belongs to another PID namespace.
fn scan() -> Vec<Stat> {
    let own = std::process::id().to_string();
    if !cfg!(any(target_os = "linux", target_os = "android"))
        || !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.as_str())
    {
        return Vec::new();
    }
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            let id = entry.file_name().to_str()?.parse().ok()?;
            Stat::parse(id, &fs::read(entry.path().join("stat")).ok()?)
        })
        .collect()
}

impl Stat {
    /// Parses `ID (NAME) STATE PARENT GROUP SESSION …`, in which the name can contain any byte.
    fn parse(id: i32, line: &[u8]) -> Option<Self> {
        let fields = str::from_utf8(line.rsplit(|byte| *byte == b')').next()?).ok()?;
        let mut numbers = fields.split_ascii_whitespace().skip(1);
        let mut next = || numbers.next()?.parse().ok();
        Some(Self {
            id,
            parent: next()?,
            group: next()?,
            session: next()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stat([id, parent, group, session]: [i32; 4]) -> Stat {
        Stat {
            id,
            parent,
            group,
            session,
        }
    }

    #[test]
    fn a_name_cannot_forge_fields() {
        let parsed = Stat::parse(7, b"7 (\xff) S 1 1 1) R 4 5 6 0");
        assert_eq!(parsed, Some(stat([7, 4, 5, 6])));
    }

    #[test]
    fn a_stranger_that_reuses_the_id_of_the_program_is_not_signalled() {
        let program = Pid::from_raw(11).unwrap();
        let tree = Tree::new(Pid::from_raw(10).unwrap(), Some(program));
        assert_eq!(tree.program_group(&[]), Some(program));
        assert_eq!(tree.program_group(&[stat([12, 1, 11, 10])]), Some(program));
        assert_eq!(tree.program_group(&[stat([11, 20, 11, 20])]), None);
    }

    #[test]
    fn a_run_has_its_steps_and_orphans_but_no_daemons_or_strangers() {
        let mut tree = Tree::new(Pid::from_raw(10).unwrap(), Pid::from_raw(11));
        let [worker, supervisor, program] = [[2, 1, 2, 2], [10, 2, 10, 10], [11, 10, 11, 10]];
        let [step, in_own_session] = [[5, 11, 5, 10], [4, 5, 4, 4]];
        let [orphan, daemon, stranger] = [[13, 10, 12, 10], [14, 10, 14, 14], [20, 1, 20, 20]];
        let all = [
            worker,
            in_own_session,
            step,
            supervisor,
            program,
            orphan,
            daemon,
            stranger,
        ]
        .map(stat);
        assert_eq!(
            tree.members(&all),
            [program, orphan, step, in_own_session].map(stat)
        );
        tree.adopted = [14, 20].into();
        assert_eq!(
            tree.members(&all),
            [program, orphan, daemon, step, in_own_session].map(stat)
        );
    }
}
