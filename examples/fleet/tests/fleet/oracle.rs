//! Compares the files of a finished run with its history.

use std::collections::BTreeMap;
use std::path::Path;

use nacp_fleet::READINGS;
use nacp_spool::{Snapshot, Status};
use redb::{Database, ReadableDatabase as _, ReadableTable as _};

use crate::fleet::{AGENTS, name, number};
use crate::history::{Agent, History};
use crate::mix::Mix;

/// What the programs themselves must have shown of the faults. A killed process is checked by its exit status.
const EFFECTS: [&str; 7] = [
    "agents' links dropped: grace-ended",
    "agents' links dropped: unregistered",
    "server's links dropped: grace-ended",
    "server's links offline: expired",
    "expired tokens refused",
    "records in killed agents' spools",
    "repeats ignored",
];

/// The id of each of an agent's readings.
type Rows = BTreeMap<u64, String>;

pub fn check(folder: &Path, history: &History, mix: &Mix) {
    let table = read_table(folder);
    print_counts(history, &table);
    assert_eq!(history.violations, [""; 0]);
    for (number, (agent, rows)) in history.agents.iter().zip(&table).enumerate() {
        let name = name(number);
        check_rows(&name, agent, rows);
        assert_eq!(agent.speed, Some(history.speed), "{name} is outdated");
        assert_eq!(
            agent.has_compressed,
            mix.kind(number).is_compressed(),
            "the compression of {name}"
        );
        let spool = Snapshot::read(folder.join(format!("{name}.spool"))).unwrap();
        assert_eq!(*spool.status(), Status::default(), "the spool of {name}");
    }
    for effect in EFFECTS {
        let count = history.counts.get(effect);
        assert!(count > Some(&0), "the faults caused no `{effect}`");
    }
}

/// The table's key makes each id unique, so a duplicate would be one reading under two ids.
fn read_table(folder: &Path) -> Vec<Rows> {
    let database = Database::open(folder.join("readings.redb")).unwrap();
    let table = database.begin_read().unwrap().open_table(READINGS).unwrap();
    let mut agents = vec![Rows::new(); AGENTS];
    for (id, row) in table.iter().unwrap().map(Result::unwrap) {
        let (name, litres) = row.value();
        let other = agents[number(name).unwrap()].insert(litres, id.value().to_owned());
        assert_eq!(other, None, "reading {litres} of {name} is stored twice");
    }
    agents
}

fn check_rows(name: &str, agent: &Agent, rows: &Rows) {
    for (litres, id) in &agent.confirmed {
        let stored = rows.get(litres);
        assert_eq!(stored, Some(id), "confirmed reading {litres} of {name}");
    }
    for litres in rows.keys() {
        let is_offered = (1..=agent.offered).contains(litres);
        assert!(is_offered, "reading {litres} of {name} was never offered");
    }
    for litres in &agent.unanswered {
        let is_repeated = agent.ignored.contains(litres);
        assert!(is_repeated, "reading {litres} of {name} left unanswered");
    }
}

fn print_counts(history: &History, table: &[Rows]) {
    let agents = || history.agents.iter();
    let offered: u64 = agents().map(|it| it.offered).sum();
    let confirmed: usize = agents().map(|it| it.confirmed.len()).sum();
    let stored: usize = table.iter().map(Rows::len).sum();
    println!("readings: {offered} offered, {confirmed} confirmed, {stored} stored");
    println!("configurations: {}", history.speed);
    for (what, count) in &history.counts {
        println!("{count:>7}  {what}");
    }
}
