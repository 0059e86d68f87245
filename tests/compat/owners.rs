//! Work that several callers have stored under each mode of access keeps its owners and its values.
//! `programs/write_owners.rs` defines the contents.

use std::net::IpAddr;

use anyhow::Result;
use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::{Builder, NApp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

mod calls;
mod jobs;

/// How the server keeps its callers apart.
#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// It has no policy.
    Open,
    /// Its policy gives the apps of Ann and Bob their principals.
    Policy,
    /// Each app also has private keys, which the apps under `backend` share.
    Private,
    /// It has the policy, and isolates its users.
    Isolated,
}

impl Mode {
    fn server(self) -> Result<Builder> {
        let builder = NApp::builder("server").listen("127.0.0.1:0");
        let private = Allowed::default().call("*").run("*");
        let grants = Grants::new(private.clone());
        grants.set("backend/*".parse()?, private.shared_jobs());
        Ok(match self {
            Self::Open => builder,
            Self::Policy | Self::Isolated => builder.policy_with(admit),
            Self::Private => builder.policy_with(admit).rights(grants),
        })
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
