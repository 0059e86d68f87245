//! Prints every decision, for comparison with `decision.table`.

use super::*;

const LEGEND: &str = "\
What follows when a request has ended. A row is its cause, and in brackets whether it has started a handler. A column is what it was for.
`decision.rs` defines the terms. `.` is Finish, and so is every ending that has no row.

Limits apply afterwards. A held request fails when its time is up, which after a Timeout is at once. Nothing is resent to a named app for a
job whose handle has been dropped, unless it is aborted. A dispatched job that waits to be resent moves after the failover delay.
";

/// Every cause, with what can be known about the start.
const ENDINGS: &[(Cause, &[Started])] = {
    use Started::{Maybe, No, Yes};
    &[
        (Cause::Absent, &[No, Maybe, Yes]),
        (Cause::SessionLost, &[Maybe, Yes]),
        (Cause::Evicted, &[No, Maybe]),
        (Cause::Timeout, &[No, Maybe, Yes]),
        (Cause::Unreachable, &[Maybe]),
        (Cause::SendFailed, &[Maybe]),
        (Cause::Poisoned, &[Maybe]),
        (Cause::Undeliverable, &[No, Maybe, Yes]),
        (Cause::Succeeded, &[Yes]),
        (Cause::Unavailable, &[No, Maybe, Yes]),
        (Cause::Recalled, &[No]),
        (Cause::Declined, &[Yes]),
        (Cause::NotFound, &[Maybe, Yes]),
        (Cause::Expired, &[Maybe, Yes]),
        (Cause::LimitReached, &[Maybe]),
        (Cause::AnswerLost, &[Yes]),
        (Cause::Refused, &[Maybe, Yes]),
        (Cause::BadArgument, &[Maybe]),
        (Cause::Failed, &[Yes]),
        (Cause::Permanent, &[Yes]),
        (Cause::Aborted, &[Maybe, Yes]),
        (Cause::WrongForm, &[Maybe]),
        (Cause::StaleHeaders, &[Maybe]),
    ]
};

fn cell(decision: Decision) -> String {
    match decision {
        Decision::Finish => ".".to_owned(),
        Decision::Hold(Delay::None) => "Hold".to_owned(),
        Decision::Resend(Delay::None) => "Resend".to_owned(),
        Decision::Hold(_) | Decision::Resend(_) | Decision::Move => format!("{decision:?}"),
    }
}

fn line(label: &str, cells: &[String]) -> String {
    let cells: String = cells.iter().map(|cell| format!("{cell:<18}")).collect();
    format!("{label:<26}{cells}").trim_end().to_owned() + "\n"
}

/// The starts of a cause share a row if they make no difference.
fn rows(cause: Cause, starts: &[Started], intents: &[Intent]) -> Vec<(String, Vec<String>)> {
    let cells = |started| {
        let decisions = intents
            .iter()
            .map(|it| decide(*it, Ending { cause, started }));
        decisions.map(cell).collect::<Vec<_>>()
    };
    let row = |alike: &[Started]| match alike.len() == starts.len() {
        true => (format!("{cause:?}"), cells(alike[0])),
        false => (format!("{cause:?} {alike:?}"), cells(alike[0])),
    };
    starts
        .chunk_by(|a, b| cells(*a) == cells(*b))
        .map(row)
        .collect()
}

fn section(title: &str, columns: &[(String, Intent)]) -> String {
    let (heads, intents): (Vec<_>, Vec<_>) = columns.iter().cloned().unzip();
    let mut text = format!("\n{title}\n") + &line("", &heads);
    for (cause, starts) in ENDINGS {
        for (label, cells) in rows(*cause, starts, &intents) {
            if cells.iter().any(|cell| cell != ".") {
                text += &line(&label, &cells);
            }
        }
    }
    text
}

fn jobs(routing: Routing, is_aborted: bool) -> String {
    let columns = [
        (Kind::Stream, Repeat::Unsafe),
        (Kind::Job, Repeat::Unsafe),
        (Kind::Job, Repeat::Idempotent),
        (Kind::Job, Repeat::Keyed),
        (Kind::Job, Repeat::Resubmitted),
    ];
    let columns = columns
        .into_iter()
        .filter(|(_, repeat)| *repeat != Repeat::Idempotent || routing == Routing::Any)
        .map(|(kind, repeat)| {
            let intent = Intent {
                is_aborted,
                ..Intent::new(kind, routing, repeat)
            };
            match kind == Kind::Stream {
                true => ("Stream".to_owned(), intent),
                false => (format!("{repeat:?}"), intent),
            }
        });
    let which = if is_aborted { "Aborted jobs" } else { "Jobs" };
    section(
        &format!("{which}, routing: {routing:?}"),
        &Vec::from_iter(columns),
    )
}

fn others() -> String {
    let columns = [
        ("Call, Held", Kind::Call, Repeat::Unsafe),
        ("Subscription", Kind::Subscription, Repeat::Idempotent),
        ("Watch", Kind::Watch, Repeat::Idempotent),
        (
            "EstablishedWatch",
            Kind::EstablishedWatch,
            Repeat::Idempotent,
        ),
        ("PersistentWatch", Kind::PersistentWatch, Repeat::Idempotent),
    ];
    let columns = columns
        .map(|(head, kind, repeat)| (head.to_owned(), Intent::new(kind, Routing::Held, repeat)));
    section(
        "Calls and subscriptions under forever(), and watches",
        &columns,
    )
}

#[test]
fn the_decisions_are_those_of_the_table() {
    let mut table = LEGEND.to_owned();
    for is_aborted in [false, true] {
        for routing in [Routing::Named, Routing::Held, Routing::Any] {
            table += &jobs(routing, is_aborted);
        }
    }
    table += &others();
    assert!(
        table == include_str!("../decision.table"),
        "decision.table should be:\n{table}"
    );
}
