//! `work --listen`: a private hub in the worker's process, so that every job command works without a separate hub.

use std::io;
use std::path::Path;

use async_trait::async_trait;
use nacp::auth::Proof;
use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp::hub::HubConfig;
use nacp::transport::Options;
use nacp::{AppId, Builder, NApp, StartError};

use crate::client::dial::Plan;
use crate::client::target::Place;
use crate::error::failure::Failure;
use crate::service::Access;
use crate::service::store_file::open_store_file;

/// The id is fixed, so that a restarted hub resumes its jobs without waiting for a lease to expire.
const WORKER: &str = "built-in";

pub(super) async fn start_hub(
    place: &Place,
    store: &Path,
    options: &super::Options,
    plan: &Plan,
) -> Result<NApp, Failure> {
    options
        .dial
        .tls
        .check_to_listen(&plan.own, std::slice::from_ref(place))?;
    let store = open_store_file(store)?;
    let has_certificates = options.dial.tls.knows_apps();
    let worker = AppId::new(WORKER).expect("the id is short and not empty");
    // A caller that could take jobs would receive other callers' arguments.
    let access = Access::with_only_worker(worker, !has_certificates);
    let mut builder = plan
        .builder()
        .listen(place)
        .tls(plan.tls.clone())
        .hub(store, HubConfig::new([&options.name]))
        .rights(access.clone());
    if has_certificates {
        builder = builder.policy(access);
    }
    match builder.start().await {
        Err(StartError::Open { .. }) => Err(Failure::usage(format!(
            "refusing to listen on {place} without authentication"
        ))
        .hint("listen on loopback, or on tls:// with --keys; see `nacp-cli keys --help`")),
        started => Ok(started?),
    }
}

pub(super) async fn start_worker(
    hub: &NApp,
    configure: impl FnOnce(Builder) -> Builder,
) -> Result<NApp, Failure> {
    let worker = configure(NApp::builder(WORKER))
        .transport(InProcess(hub.to_unowned()))
        .start()
        .await?;
    let connected = worker
        .connect(Target::at(WORKER).expect(hub.app_id().clone()))
        .await;
    connected.map_err(|error| Failure::local("start", error.to_string()))?;
    Ok(worker)
}

/// Connects to the hub through memory, already authenticated as the worker.
#[derive(Debug)]
struct InProcess(NApp);

#[async_trait]
impl Transport for InProcess {
    async fn dial(&self, _: &Target, _: &Stages) -> Result<Channel, TransportError> {
        let (ours, theirs) = tokio::io::duplex(64 << 10);
        let proof = Proof {
            certificate: AppId::new(WORKER).into_iter().collect(),
            ..Proof::default()
        };
        self.0.accept(
            Channel::from_io(theirs, &Options::default())
                .local()
                .proof(proof),
        );
        Ok(Channel::from_io(ours, &Options::default()).local())
    }

    async fn listen(&self, _: &str) -> Result<Box<dyn Listener>, TransportError> {
        Err(io::Error::from(io::ErrorKind::Unsupported).into())
    }
}
