//! `spool`, on folders that the library has written.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, DirEntry};
use std::time::SystemTime;

use nacp::{AppId, Payload};
use nacp_spool::Overflow;
use serde_json::json;

use crate::every::folder;
use crate::support::run;
use crate::support::spooler::{Spooler, reading};

/// Returns the output of a run that must succeed without a diagnostic.
#[track_caller]
fn shown(path: &str, options: &[&str]) -> String {
    let run = run(&[&["spool", path], options].concat());
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run:?}");
    run.stdout
}

/// Returns the name, time of change and contents of each file.
fn files(path: &str) -> BTreeMap<OsString, (SystemTime, Vec<u8>)> {
    let read = |file: DirEntry| {
        let modified = fs::metadata(file.path()).unwrap().modified().unwrap();
        (file.file_name(), (modified, fs::read(file.path()).unwrap()))
    };
    let entries = fs::read_dir(path).unwrap();
    entries.map(|entry| read(entry.unwrap())).collect()
}

fn bury(path: &str, count: u32) -> Vec<String> {
    let calls = (0..count).map(|it| reading(Some("control"), it));
    Spooler::bury(path, "out of range", calls)
}

#[test]
fn an_empty_spool_has_only_its_totals() {
    let (path, spooler) = (folder(), Spooler::new());
    let _spool = spooler.open(&path, |builder| builder);
    assert_eq!(
        shown(&path, &[]),
        "records       0 (0 B)\ndead letters  0 (0 B)\nevicted       0\ndamaged       0\n"
    );
    assert_eq!(
        run(&["spool", &path, "--json"]).json(),
        json!({
            "schema": "nacp-cli/spool/1", "ok": true, "exit": 0,
            "records": 0, "bytes": 0, "dead_letters": 0, "dead_letter_bytes": 0,
            "evicted": 0, "damaged": 0, "destinations": [], "letters": [],
        })
    );
    let letters = run(&["spool", &path, "--dead-letters"]);
    assert_eq!(
        (letters.code, &*letters.stdout, &*letters.stderr),
        (0, "", "the spool has no dead letters\n")
    );
}

#[test]
fn records_and_dead_letters_are_shown_while_the_spool_is_open() {
    let (path, spooler) = (folder(), Spooler::new());
    let id = &bury(&path, 1)[0];
    let spool = spooler.open(&path, |builder| builder);
    let (control, mut any) = (reading(Some("control"), 1), reading(None, 2));
    any.among = Some(AppId::new("eu").unwrap());
    spooler.send(&spool, [control.clone(), control, any]);
    let expected = format!(
        r#"records       3 (163 B)
dead letters  1 (56 B)
evicted       0
damaged       0
user unknown  3

DESTINATION            RECORDS    DEAD LETTERS
control                2 (112 B)  1 (56 B)
any of eu with report  1 (51 B)   0 (0 B)

ID           {id}
DESTINATION  control
ABILITY      report
ERROR        failed: out of range
ARGUMENT     {{"celsius":0}}
"#
    );
    assert_eq!(shown(&path, &[]), expected);
    assert_eq!(
        shown(&path, &["-o", "csv"]),
        "destination,records,bytes,dead_letters,dead_letter_bytes\ncontrol,2,112,1,56\nany of eu with report,1,51,0,0\n"
    );
    let (control, any) = (
        json!({"app": "control"}),
        json!({"ability": "report", "among": "eu"}),
    );
    assert_eq!(
        run(&["spool", &path, "--json"]).json(),
        json!({
            "schema": "nacp-cli/spool/1", "ok": true, "exit": 0,
            "records": 3, "bytes": 163, "dead_letters": 1, "dead_letter_bytes": 56, "evicted": 0, "damaged": 0,
            "destinations": [
                {"destination": control, "records": 2, "bytes": 112, "dead_letters": 1, "dead_letter_bytes": 56,
                 "of_principals": 0, "of_unknown_user": 2},
                {"destination": any, "records": 1, "bytes": 51, "dead_letters": 0, "dead_letter_bytes": 0,
                 "of_principals": 0, "of_unknown_user": 1},
            ],
            "letters": [{
                "id": id, "destination": control, "ability": "report",
                "error": "failed: out of range", "argument": {"celsius": 0},
            }],
        })
    );
}

#[test]
fn evictions_are_counted() {
    let (path, spooler) = (folder(), Spooler::new());
    let spool = spooler.open(&path, |it| it.max_records(2).overflow(Overflow::Evict));
    spooler.send(&spool, (0..5).map(|it| reading(Some("control"), it)));
    spooler.close(&spool);
    let totals = "records       2 (112 B)\ndead letters  0 (0 B)\nevicted       3\ndamaged       0\nuser unknown  2\n";
    assert_eq!(shown(&path, &[]).split_once("\nDEST").unwrap().0, totals);
}

#[test]
fn ten_letters_are_listed_unless_an_option_asks_for_more() {
    let path = folder();
    let ids = bury(&path, 12);
    let note = |rest| {
        format!("{rest} of 12 dead letters not shown; --dead-letters without -n lists all\n")
    };
    for (options, count, stderr) in [
        (&[][..], 10, note(2)),
        (&["-q"], 10, String::new()),
        (&["-n", "0"], 0, note(12)),
        (&["-n", "12"], 12, String::new()),
        (&["--dead-letters"], 12, String::new()),
        (&["--dead-letters", "-n", "11"], 11, note(1)),
    ] {
        let run = run(&[&["spool", &path], options].concat());
        let listed = run.stdout.lines().filter_map(|it| it.strip_prefix("ID "));
        assert_eq!(Vec::from_iter(listed.map(str::trim)), ids[..count]);
        assert_eq!((run.code, run.stderr), (0, stderr), "{options:?}");
    }
    let report = run(&["spool", &path, "--json"]).json();
    assert_eq!(report["letters"].as_array().unwrap().len(), 10);
    let lines = run(&["spool", &path, "--dead-letters", "--json"]).json_lines();
    let listed = lines.iter().map(|line| line["id"].as_str().unwrap());
    assert_eq!(Vec::from_iter(listed), ids);
}

#[test]
fn a_damaged_letter_is_a_warning_and_hides_no_other() {
    let path = folder();
    let ids = bury(&path, 3);
    let mut files = files(&path).into_iter();
    let is_dead = |name: &OsString| name.to_str().unwrap().ends_with(".dead");
    let (name, (_, mut bytes)) = files.find(|(name, _)| is_dead(name)).unwrap();
    let id = ids[1].parse::<uuid::Uuid>().unwrap().into_bytes();
    let at = bytes.windows(16).position(|it| it == id).unwrap();
    bytes[at] ^= 1;
    fs::write(std::path::Path::new(&path).join(name), bytes).unwrap();
    let run = run(&["spool", &path, "--dead-letters", "--json"]);
    let listed = Vec::from_iter(run.json_lines().into_iter().map(|it| it["id"].clone()));
    assert_eq!(listed, [json!(ids[0]), json!(ids[2])]);
    let warning =
        "warning: 1 of 3 dead letters could not be listed: damaged, or removed meanwhile\n";
    assert_eq!((run.code, &*run.stderr), (0, warning));
}

#[test]
fn text_from_a_server_or_a_caller_cannot_control_a_terminal_or_a_spreadsheet() {
    const HOSTILE: &str = "\u{1b}[2J\nID \u{9b}\u{202e};=1";
    let (path, mut call) = (folder(), reading(Some("control"), 0));
    call.argument = Payload::new(HOSTILE).unwrap();
    let id = &Spooler::bury(&path, HOSTILE, [call])[0];
    let error = r"failed: \u{1b}[2J\nID \u{9b}\u{202e};";
    let argument = r"\u001b[2J\nID \u009b\u202e;";
    assert_eq!(
        shown(&path, &["--dead-letters", "--color", "always"]),
        format!(
            "ID           {id}\nDESTINATION  control\nABILITY      report\nERROR        {error}=1\nARGUMENT     \"{argument}=1\"\n"
        )
    );
    assert_eq!(
        shown(&path, &["--dead-letters", "-o", "csv"]),
        format!(
            "id,destination,ability,error,argument\n{id},control,report,{error}'=1,\"\"\"{argument}'=1\"\"\"\n"
        )
    );
    let line = shown(&path, &["--dead-letters", "--json"]);
    assert!(
        line.trim_end()
            .bytes()
            .all(|it| (b' '..=b'~').contains(&it)),
        "{line}"
    );
    let letter: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!(letter["argument"], HOSTILE);
}

#[test]
fn the_name_of_a_destination_is_escaped_except_in_json() {
    let (path, spooler, mut call) = (folder(), Spooler::new(), reading(None, 0));
    call.name = "a\u{1b}[2J".into();
    let spool = spooler.open(&path, |builder| builder);
    spooler.send(&spool, [call]);
    for options in [&["--color", "always"], &["-o", "csv"]] {
        let text = shown(&path, options);
        assert!(text.contains("\nany app with a\\u{1b}[2J"), "{text}");
    }
    let report = run(&["spool", &path, "--json"]).json();
    let destination = &report["destinations"][0]["destination"];
    assert_eq!(*destination, json!({"ability": "a\u{1b}[2J"}));
}

#[test]
fn a_path_that_is_no_spool_of_this_format_fails_with_a_remedy_and_stays_as_it_is() {
    let (empty, foreign, newer) = (folder(), folder(), folder());
    let (missing, file) = (format!("{empty}/missing"), format!("{foreign}/notes.txt"));
    fs::write(&file, "text").unwrap();
    fs::write(format!("{newer}/nacp-spool-3"), "").unwrap();
    let before = [&empty, &foreign, &newer].map(|path| files(path));
    let wrong = (
        "not-a-spool",
        "name the folder that the app passes to `Spool::open`",
    );
    let old = ("newer-format", "install a later release of nacp-cli");
    for (path, fact, (reason, hint)) in [
        (&missing, "does not exist", wrong),
        (&file, "is a file, but a spool is a folder", wrong),
        (&empty, "is a folder, but not a spool", wrong),
        (&foreign, "is a folder, but not a spool", wrong),
        (&newer, "has format 3, which this release cannot read", old),
    ] {
        let (run, message) = (run(&["spool", path, "--json"]), format!("{path} {fact}"));
        assert_eq!(run.stderr, format!("error: {message}\nhint: {hint}\n"));
        let error = json!({"stage": "spool", "reason": reason, "message": message, "hint": hint});
        assert_eq!((run.code, &run.json()["error"]), (8, &error));
    }
    assert_eq!([&empty, &foreign, &newer].map(|path| files(path)), before);
}

#[test]
fn no_file_changes_even_if_an_open_would_repair_it() {
    let path = folder();
    Spooler::example(&path);
    for (name, (_, bytes)) in files(&path) {
        let file = std::path::Path::new(&path).join(&name);
        if file.extension().is_some() {
            fs::write(file, [&bytes[..], b"a torn end"].concat()).unwrap();
        } else if name == "lock" || name == "reserve" {
            fs::remove_file(file).unwrap();
        }
    }
    let before = files(&path);
    assert!(shown(&path, &[]).starts_with("records       3 (168 B)\ndead letters  1 ("));
    shown(&path, &["--dead-letters"]);
    assert_eq!(files(&path), before);
}
