//! Work that several callers have stored under each mode of access keeps its owners and its values.
//! `programs/write_owners.rs` defines the contents.

use std::net::IpAddr;

use anyhow::Result;
use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::{Builder, NApp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Gives `check` each worker's store, with its mode.
macro_rules! test_workers {
    ($check:ident) => {
        fn at_worker(mode: Mode, ending: &str) -> Result<()> {
            let name = format!("owners-worker-{}-{ending}", mode.name());
            let file = crate::store::StoreFile::unpack("0.2.7", &name)?;
            $check(Server::Worker(&file), mode)
        }

        test_endings!(open_worker, |it| at_worker(Mode::Open, it));
        test_endings!(everybody_worker, |it| at_worker(Mode::Everybody, it));
        test_endings!(policy_worker, |it| at_worker(Mode::Policy, it));
        test_endings!(private_worker, |it| at_worker(Mode::Private, it));
        test_endings!(isolated_worker, |it| at_worker(Mode::Isolated, it));
    };
}

/// Gives `check` each hub's store, with its mode. The release refuses to start a hub that isolates its users.
macro_rules! test_hubs {
    ($check:ident) => {
        use crate::hub::Store;

        fn at_hub(mode: Mode) -> impl Fn(&Store) -> Result<()> {
            move |store| $check(Server::Hub(store), mode)
        }

        test_hub!(open_hub, "0.2.7", "owners-hub-open", at_hub(Mode::Open));
        test_hub!(
            everybody_hub,
            "0.2.7",
            "owners-hub-open",
            at_hub(Mode::Everybody)
        );
        test_hub!(
            policy_hub,
            "0.2.7",
            "owners-hub-policy",
            at_hub(Mode::Policy)
        );
        test_hub!(
            private_hub,
            "0.2.7",
            "owners-hub-private",
            at_hub(Mode::Private)
        );
    };
}

mod batches;
mod calls;
mod failures;
mod fixture;
mod jobs;
mod site;

/// How the server of 0.2.7 has kept its callers apart.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    /// It has no policy.
    Open,
    /// It admits everybody, and so has stored the same as `Open`.
    Everybody,
    /// Its policy gives the apps of Ann and Bob their principals.
    Policy,
    /// Each app also has private keys, which the apps under `backend` share.
    Private,
    /// It has the policy, and isolates its users.
    Isolated,
}

impl Mode {
    /// Returns the mode in the names of its fixtures.
    const fn name(self) -> &'static str {
        match self {
            Self::Open | Self::Everybody => "open",
            Self::Policy => "policy",
            Self::Private => "private",
            Self::Isolated => "isolated",
        }
    }

    /// Returns that server, after the steps of the upgrade.
    fn server(self) -> Result<Builder> {
        let builder = NApp::builder("server").listen("127.0.0.1:0");
        Ok(match self {
            Self::Open => builder,
            Self::Everybody => builder.admit_everybody(),
            Self::Policy | Self::Isolated => builder.policy_with(admit),
            Self::Private => builder.policy_with(admit).rights(self.grants()?),
        })
    }

    fn grants(self) -> Result<Grants> {
        let caller = Allowed::default().call("*").run("*");
        let grants = Grants::new(caller.clone());
        grants.set("worker".parse()?, Allowed::default().offer("*"));
        grants.set("operator".parse()?, Allowed::default().steer("*"));
        if self == Self::Private {
            grants.set("backend/*".parse()?, caller.shared_jobs());
        }
        Ok(grants)
    }
}

async fn admit(applicant: Applicant) -> Admission {
    match applicant.app.as_str().split_once('/') {
        Some((person @ ("ann" | "bob"), _)) => Admission::admit().principal(person),
        _ => Admission::admit(),
    }
}

async fn connected(builder: Builder, server: &NApp) -> Result<NApp> {
    let app = builder.start().await?;
    app.connect(server.listen_addrs()[0]).await?;
    Ok(app)
}

/// The binary form of both fields differs from their readable one.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Host {
    id: Uuid,
    address: IpAddr,
}

impl Host {
    fn argument(number: u8) -> Self {
        let id = format!("67e55044-10b1-426f-9247-bb680e5fe0{number:02x}");
        Self::parse(&id, &format!("192.0.2.{number}"))
    }

    fn checkpoint(submitter: u8) -> Self {
        let id = format!("a1a2a3a4-b1b2-41c2-91d2-d3d4d5d6d7{submitter:02x}");
        Self::parse(&id, &format!("2001:db8::{submitter}"))
    }

    fn parse(id: &str, address: &str) -> Self {
        let (id, address) = (id.parse().unwrap(), address.parse().unwrap());
        Self { id, address }
    }
}
