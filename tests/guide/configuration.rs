//! Compares the tables of `docs/guide/configuration.md` with the defaults in the code.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use nacp::connection::{Config, ConnectStage, MemoryTransport};
use nacp::hub::{HubConfig, HubJob};
use nacp::proto::ReassemblyLimits;
use nacp::transport::Options;
use nacp::{AppId, NApp};

const PAGES: &str = concat!(
    include_str!("../../docs/guide/configuration.md"),
    include_str!("../../docs/protocol.md")
);

/// Returns the first two columns of the table under a heading.
fn table(heading: &str) -> BTreeMap<String, String> {
    let (_, section) = PAGES.split_once(&format!("# {heading}\n")).unwrap();
    let lines = section.lines().skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|')).skip(2);
    rows.map(|row| {
        let mut cells = row.split('|').skip(1).map(debug_form);
        (cells.next().unwrap(), cells.next().unwrap())
    })
    .collect()
}

/// Converts a cell such as `4 GiB` to the form in which `Debug` prints that value.
fn debug_form(cell: &str) -> String {
    let cell = cell.trim().replace(['`', ','], "");
    let Some((number, unit)) = cell.split_once(' ') else {
        return cell.replace("unset", "None").replace("none", "[]");
    };
    let number: u64 = number.parse().unwrap();
    let seconds = |factor: u64| format!("{:?}", Duration::from_secs(number * factor));
    match unit {
        "s" => seconds(1),
        "min" => seconds(60),
        "h" => seconds(3600),
        "days" => seconds(86_400),
        "KiB" => (number << 10).to_string(),
        "MiB" => (number << 20).to_string(),
        "GiB" => (number << 30).to_string(),
        _ => panic!("unknown unit in `{cell}`"),
    }
}

/// Returns a struct's fields through `Debug`, which includes private fields and any that are added later.
fn fields(defaults: &impl Debug, except: &[&str]) -> BTreeMap<String, String> {
    let text = format!("{defaults:#?}");
    let lines: Vec<_> = text.lines().collect();
    let fields = lines.windows(2).filter_map(|pair| {
        let (name, value) = pair[0].strip_prefix("    ")?.split_once(": ")?;
        // The content of an `Option` or a newtype is on the next line.
        let value = if value.ends_with('(') { pair[1] } else { value };
        let is_listed = !name.starts_with(' ') && !except.contains(&name);
        is_listed.then(|| (name.to_owned(), value.trim_matches([' ', ',']).to_owned()))
    });
    fields.collect()
}

#[test]
fn link_options_match() {
    let config = Config::new(AppId::new("app").unwrap());
    let set_by_builder = [
        "admittance",
        "alias",
        "app_id",
        "decl",
        "has_fabric",
        "is_gateway",
        "is_id_generated",
        "longest_backoff",
        "rights",
        "system_memory",
        "user_hash",
    ];
    assert_eq!(table("Links"), fields(&config, &set_by_builder));
}

#[test]
fn job_options_match() {
    assert_eq!(
        table("Jobs"),
        fields(&nacp_jobs::Config::default(), &["max_evicted_keys"])
    );
}

#[test]
fn hub_options_match() {
    assert_eq!(table("Hub"), fields(&HubConfig::default(), &["jobs"]));
    assert_eq!(
        table("Retries and limits"),
        fields(&HubJob::new("job"), &["name", "description"])
    );
}

#[test]
fn the_specification_gives_the_same_defaults() {
    let options = table("Links");
    for (name, default) in table("4.6 Timers and defaults") {
        assert_eq!(options[&name], default, "{name}");
    }
}

#[test]
fn transport_options_match() {
    assert_eq!(
        table("Sockets"),
        fields(
            &Options::default(),
            &["limits", "budget", "has_own_keepalive", "handshake_timeout"]
        )
    );
    assert_eq!(
        table("Reassembly"),
        fields(&ReassemblyLimits::default(), &[])
    );
}

#[tokio::test]
#[cfg_attr(target_pointer_width = "32", ignore = "the table is for 64 bits")]
async fn the_announced_message_size_follows_system_memory() {
    let rows = table("Memory");
    assert_eq!(rows.len(), 4);
    for (memory, expected) in rows {
        let network = MemoryTransport::new();
        let server = NApp::builder("server").transport(network.clone());
        let server = server.config(|config| config.system_memory(memory.parse().ok()));
        let _server = server.listen("here").start().await.unwrap();
        let client = NApp::builder("client").transport(network);
        let client = client.start().await.unwrap();
        let (sender, announced) = std::sync::mpsc::channel();
        let connect = client.connect("server@here").on_stage(move |stage| {
            if let ConnectStage::Answered {
                answer: Ok(info), ..
            } = stage
            {
                sender.send(info.native.unwrap().max_message_bytes).unwrap();
            }
        });
        connect.await.unwrap();
        assert_eq!(
            announced.try_recv().unwrap().to_string(),
            expected,
            "{memory}"
        );
    }
}
