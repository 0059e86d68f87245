//! Lists an app's handlers, or a gateway's apps.

use clap::Args;
use nacp::monitor::{Decl, Entry, Member};
use nacp::proto::AppId;
use serde::Serialize;

use crate::client::dial::{Plan, Session};
use crate::client::offers;
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Output, table};

const EXAMPLES: &str = "\
Examples:
  nacp-cli ls                        the handlers of the test server
  nacp-cli ls host:7420              the apps behind a gateway
  nacp-cli ls weather@host:7420      the handlers of a specific app

An app behind a gateway is reached at the gateway's address: APP@host:7420.";

/// List what an app offers, or the apps at a gateway
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct LsArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

const HEAD: [&str; 3] = ["APP", "ABILITIES", "JOBS"];

#[derive(Serialize)]
struct Listed<'a> {
    gateway: &'a str,
    apps: Vec<Listing>,
}

#[derive(Serialize)]
struct Listing {
    app: String,
    abilities: Vec<String>,
    jobs: Vec<String>,
}

impl From<Member> for Listing {
    fn from(member: Member) -> Self {
        let names = |entries: Vec<Entry>| entries.into_iter().map(|entry| entry.name.to_string());
        Self {
            app: member.app.as_str().to_owned(),
            abilities: names(member.decl.abilities).collect(),
            jobs: names(member.decl.events).collect(),
        }
    }
}

impl Listing {
    /// In the order of [`HEAD`].
    fn cells(&self) -> [String; 3] {
        let all = |names: &[String]| escaped(names.join(", "));
        [escaped(&self.app), all(&self.abilities), all(&self.jobs)]
    }
}

/// What there is to list.
enum Found {
    Offers(AppId, Decl),
    Apps(AppId, Vec<Member>),
}

pub(crate) async fn run(
    args: LsArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let finding = Session::once("ls", &plan, interrupt, async |session| {
        find(session, &plan).await
    });
    match finding.await? {
        Found::Offers(app, decl) => offers::show(&app, &decl, output),
        Found::Apps(gateway, members) => show(&gateway, members, output),
    }
}

async fn find(session: &Session, plan: &Plan) -> Result<Found, Failure> {
    let deadline = plan.deadline();
    let app = session.connect(deadline).await?;
    let link = session.node.link(&app);
    if !link.is_some_and(|link| link.is_gateway && link.is_native) {
        let decl = session.answer("ls", deadline, session.node.introduce(&app));
        return Ok(Found::Offers(app.clone(), decl.await?));
    }
    let members = async { Ok(session.node.members().await) };
    let mut members = session.answer("ls", deadline, members).await?;
    members.retain(|member| member.app != app);
    Ok(Found::Apps(app, members))
}

fn show(gateway: &AppId, members: Vec<Member>, output: &mut Output) -> Result<(), Stop> {
    let apps: Vec<_> = members.into_iter().map(Listing::from).collect();
    output.row(&[&"app", &"abilities", &"jobs"])?;
    for app in &apps {
        let [name, abilities, jobs] = app.cells();
        output.row(&[&name, &abilities, &jobs])?;
    }
    if apps.is_empty() {
        let notes = output.notes();
        notes.note(format_args!("no other apps are connected to {gateway}"));
    }
    for line in table(HEAD, apps.iter().map(Listing::cells), output.width()) {
        output.human(line)?;
    }
    let gateway = gateway.as_str();
    Ok(output.document("ls", Listed { gateway, apps }, None)?)
}
