//! The TypeScript client of a service.

mod chat;
mod values;

use std::fs;
use std::process::Stdio;

use nacp::NApp;
use nacp::typescript::module;
use tokio::process::Command;

use self::chat::{Chat as _, ChatClient};
use self::values::{Values as _, ValuesClient};
use crate::Outcome;
use crate::route::serve;

#[test]
fn a_service_is_printed_with_its_kinds_types_and_comments() {
    assert_eq!(module::<ChatClient>(), include_str!("typescript/chat.ts"));
}

#[test]
fn a_name_is_split_only_where_the_directions_differ() {
    let source = module::<(ChatClient, ValuesClient)>();
    let names = source
        .lines()
        .filter_map(|line| line.strip_prefix("export ")?.split(' ').nth(1));
    let split: Vec<_> = names
        .filter_map(|name| name.strip_suffix("Input"))
        .collect();
    assert_eq!(split, ["Defaults", "Nested", "Renamed", "Times", "Tree"]);
}

/// `js/test/generated/usage.ts` sends values of the generated types, and `tsc` then checks what has arrived against them.
#[tokio::test]
#[ignore = "needs node"]
async fn the_types_are_true_of_real_values() -> Outcome {
    let app = NApp::builder("chat").admit_everybody();
    let app = app.handlers(chat::Server::default().into_handlers());
    let app = app.handlers(values::Echo.into_handlers()).start().await?;
    let address = serve(&app, |it| it).await;
    let folder = tempfile::tempdir()?;
    let source = module::<(ChatClient, ValuesClient)>();
    fs::write(folder.path().join("client.ts"), &source)?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/js/test/generated/check.js");
    let mut node = Command::new("node");
    node.arg(script)
        .arg(folder.path())
        .arg(format!("http://{address}/api/nacp"));
    let output = node
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{source}\n{errors}");
    assert_eq!(
        String::from_utf8(output.stdout)?,
        "45 values have their types\n"
    );
    Ok(())
}
