mod jobs;

use std::fmt;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nacp_jobs::Endpoint;
use nacp_link::{Admittance, Config, ConfigError, Node, OverflowPolicy, Rights};
use nacp_proto::{AppId, AppIdError, Payload, PayloadError, ReassemblyLimits};
use nacp_runtime::{Driver, now, wall_clock};
use nacp_transport_tcp::Options;
use serde::Serialize;
use thiserror::Error;

use crate::closures::Raw;
use crate::grants::DenyOnPanic;
use crate::handlers::{entry, handlers_of};
use crate::name::Name;
use crate::{
    AbilityContext, AbilityHandler, DuplicateHandler, Fabric, HandlerError, Handlers, IntoAbility,
    IntoAppId, IntoJob, JobContext, JobHandler, JobStorage, Listener, NApp, Reconnect,
    RegisterPolicy, Sockets, StorageError, Transport, TransportError,
};

/// Why an app could not be started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// Its name is none.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// An option makes no sense.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Two handlers have one name.
    #[error(transparent)]
    DuplicateHandler(#[from] DuplicateHandler),
    /// The credential cannot go over the wire.
    #[error("cannot encode the credential: {0}")]
    Auth(PayloadError),
    /// It can be reached from other machines, and nobody says who may come in.
    #[error(
        "anybody could come in at `{address}`: set a policy, listen on this machine alone, or say `admit_everybody`"
    )]
    Open {
        /// Where it would listen.
        address: String,
    },
    /// A name of this kind cannot be kept.
    #[error("cannot keep a name for `{kind}`: {why}")]
    Name {
        /// The kind.
        kind: AppId,
        /// What the operating system says.
        why: std::io::Error,
    },
    /// It cannot listen.
    #[error("cannot listen on `{address}`: {why}")]
    Listen {
        /// The address.
        address: String,
        /// Why not.
        why: TransportError,
    },
    /// The jobs that are stored cannot be read.
    #[error("cannot load the stored jobs: {0}")]
    Jobs(StorageError),
    /// The operating system gave no random bytes, which ids come from.
    #[error("no random bytes from the operating system: {0}")]
    Random(std::io::Error),
}

/// Puts an app together. What is wrong with any part is told by [`start`](Self::start).
///
/// ```
/// use std::time::Duration;
///
/// use nacp::{AppId, HandlerError, JobContext, NApp, Secrets};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let scan = async |ctx: JobContext, pages: u32| {
///     ctx.progress(&pages)?;
///     Ok::<_, HandlerError>(pages)
/// };
/// let archive = NApp::builder("archive")
///     .listen("127.0.0.1:0")
///     .job("scan", scan)
///     .at_most(2)
///     .policy(Secrets::new([(AppId::new("reader")?, "its secret")]))
///     .reconnect_grace(Duration::from_secs(600));
/// let archive = archive.start().await?;
/// assert_eq!(archive.listen_addresses().len(), 1);
/// # Ok(())
/// # }
/// ```
///
/// | what | default |
/// | --- | --- |
/// | who may come in | this machine; from elsewhere nobody without a [`policy`](Self::policy) |
/// | how long an app without a connection is remembered | 2 minutes |
/// | how long a message may be without an ACK | 10 s, then its connection counts as lost |
/// | messages that wait for one app | 1024, and 4 GiB |
/// | the largest message | 1 GiB, and no more than an eighth of `memory_max` |
/// | what all others make it keep, `memory_max` | 24 GiB, or half of the machine's memory if that is less; 4 GiB outside Linux |
/// | results of jobs with a key | kept for 10 minutes |
///
/// | feature | for |
/// | --- | --- |
/// | `store` | [`jobs`](Self::jobs) in a file: `JobStore` |
/// | `tls` | `tls://` addresses, and apps that are known by certificates |
/// | `ws` | `ws://` addresses, for browsers; with `tls` also `wss://` |
/// | `schema` | JSON Schemas of what handlers take and give |
/// | `metrics` | metrics for the recorder of that crate |
#[must_use = "nothing happens before the app is started"]
pub struct Builder {
    config: Result<Config, StartError>,
    listens: Vec<String>,
    sockets: Sockets,
    max_message_bytes: Option<u64>,
    transport: Option<Arc<dyn Transport>>,
    fabric: Option<Arc<dyn Fabric>>,
    handlers: Handlers,
    policy: Option<Arc<dyn RegisterPolicy>>,
    admits_everybody: bool,
    reconnect: Reconnect,
    auth: Option<Payload>,
    exposes_auth: bool,
    stream_capacity: usize,
    jobs: nacp_jobs::Config,
    storage: Option<Arc<dyn JobStorage>>,
    names: Option<PathBuf>,
    pub(crate) seed: Option<[u8; 32]>,
    /// Runs once the app exists, before it accepts connections.
    pub(crate) on_start: Option<fn(&NApp)>,
}

macro_rules! forwarded {
    ($($(#[doc = $doc:literal])+ $name:ident: $type:ty;)+) => {
        impl Builder {
            $(
                $(#[doc = $doc])+
                pub fn $name(self, $name: $type) -> Self {
                    self.config(|config| config.$name($name))
                }
            )+
        }
    };
}

forwarded! {
    /// How long a message that has gone out may be without an acknowledgement. Then its connection counts as lost. Default
    /// 10 s; not zero.
    ack_timeout: Duration;
    /// How long an app without a connection is remembered, with all that waits for it. What still waits then fails. Default
    /// 120 s; not zero.
    reconnect_grace: Duration;
    /// The time from one heartbeat to the next, by which a silent connection is found to be lost. `None` sends none, and still
    /// answers those of others. Default 60 s; not zero.
    heartbeat_interval: Option<Duration>;
    /// How long a subscription and its end, and [`disconnect`](NApp::disconnect), wait for the other side's answer. Also how
    /// long [`terminate`](NApp::terminate) waits for all of them. Default 10 s; not zero.
    response_timeout: Duration;
    /// A connection from elsewhere is closed if no app has registered on it by then. Default 5 s.
    handshake_timeout: Duration;
    /// When an app comes that seems to be connected already, its old connection has this long for a sign of life. If there is
    /// one, the newcomer is refused; else he takes its place. Zero refuses him at once. Default 2 s.
    takeover_probe: Duration;
    /// What happens to a message when as many wait for its app as [`queue_max_count`](Self::queue_max_count) says. Default
    /// [`OverflowPolicy::EvictOffline`].
    overflow: OverflowPolicy;
}

impl NApp {
    /// Begins to build an app of this name. One that ends with `/*` is a kind: the app gets a name of its own that begins so,
    /// `render/7f3a9c0144d2e6b1`, which no other app has that runs on this machine, and which is there again for the next one when it
    /// has ended.
    ///
    /// A name that is none is told by [`Builder::start`].
    pub fn builder(app: impl IntoAppId) -> Builder {
        Builder::new(app.into_app_id())
    }
}

handlers_of!(Builder);

impl Builder {
    fn new(app: Result<AppId, AppIdError>) -> Self {
        Self {
            config: app.map(started_with).map_err(StartError::from),
            listens: Vec::new(),
            sockets: Sockets::default(),
            max_message_bytes: None,
            transport: None,
            fabric: None,
            handlers: Handlers::default(),
            policy: None,
            admits_everybody: false,
            reconnect: Reconnect::default(),
            auth: None,
            exposes_auth: false,
            stream_capacity: 1024,
            jobs: nacp_jobs::Config::default(),
            storage: None,
            names: None,
            seed: None,
            on_start: None,
        }
    }

    /// Sets options of the node: see [`Config`]. Its declarations, its admittance and what has a
    /// method of its own here are set by the builder.
    pub fn config(mut self, set: impl FnOnce(Config) -> Config) -> Self {
        self.config = self.config.map(set);
        self
    }

    /// Sets options of TCP connections. Of no use with another transport.
    pub fn tcp(mut self, set: impl FnOnce(Options) -> Options) -> Self {
        self.sockets = self.sockets.options(set);
        self
    }

    /// Says who this app is, and whom it trusts, where it listens on or dials `tls://…` and `wss://…`.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: crate::Tls) -> Self {
        self.sockets = self.sockets.tls(tls);
        self
    }

    /// Lets pages of these origins connect over WebSocket, such as `https://example.org`; `*` is every page. By default only
    /// those may that this machine has served: a browser would let any page use what its user can reach.
    #[cfg(feature = "ws")]
    pub fn origins<O: Into<String>>(mut self, origins: impl IntoIterator<Item = O>) -> Self {
        self.sockets = self.sockets.origins(origins);
        self
    }

    /// Takes a WebSocket client's address from `X-Forwarded-For` if the connection comes from one of these reverse proxies.
    /// Policies, per-source limits and refusal logs then use that address. By default no proxy is trusted.
    #[cfg(feature = "ws")]
    pub fn trusted_proxies(mut self, proxies: impl IntoIterator<Item = nacp_net::IpRange>) -> Self {
        self.sockets = self.sockets.trusted_proxies(proxies);
        self
    }

    /// Makes connections by another transport than the sockets of this system.
    pub fn transport(mut self, transport: impl Transport) -> Self {
        self.transport = Some(Arc::new(transport));
        self
    }

    /// Listens on an address, from the start to the end; may be called several times. What an address can be, [`Sockets`]
    /// tells. Port 0 is a free one, told by [`NApp::listen_addrs`]. To a Unix socket only processes of the same user can
    /// connect, unless there is a policy.
    pub fn listen(mut self, address: impl ToString) -> Self {
        self.listens.push(address.to_string());
        self
    }

    /// Takes handlers over that were put together elsewhere.
    pub fn handlers(mut self, handlers: Handlers) -> Self {
        self.handlers.append(handlers);
        self
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Handlers)) -> Self {
        change(&mut self.handlers);
        self
    }

    /// Makes the app a gateway (`docs/guide/gateway.md`): it forwards messages between the apps that are linked with it.
    pub fn gateway(self) -> Self {
        self.config(|config| config.is_gateway(true))
    }

    /// Makes the app a [gateway](Self::gateway) that shares its apps with others: each app can be reached at all of them, and
    /// goes on by another when its own is gone. Gateways of one fabric should have one name, so that an app can dial any of them.
    pub fn fabric(mut self, fabric: impl Fabric) -> Self {
        self.fabric = Some(Arc::new(fabric));
        self.gateway().config(|config| config.has_fabric(true))
    }

    /// Asks this policy who may come in. Without one everybody may, but then the app listens on this machine alone,
    /// unless [`admit_everybody`](Self::admit_everybody) says otherwise.
    pub fn policy(mut self, policy: impl RegisterPolicy) -> Self {
        self.policy = Some(Arc::new(policy));
        self
    }

    /// Lets an app without a policy listen for other machines: whoever can connect may be any app.
    pub const fn admit_everybody(mut self) -> Self {
        self.admits_everybody = true;
        self
    }

    /// Sends credentials also where others can read them: over plain TCP to other machines. By default
    /// [`connect`](NApp::connect) fails there if there is one to send.
    pub const fn expose_auth(mut self) -> Self {
        self.exposes_auth = true;
        self
    }

    /// Says what an app may do that has been let in, such as by [`Grants`](crate::Grants), or by a function. Without it,
    /// everything.
    pub fn rights(self, rights: impl Rights + 'static) -> Self {
        let rights: Arc<dyn Rights> = Arc::new(DenyOnPanic(rights));
        self.config(|config| config.rights(Some(rights)))
    }

    /// The credential for the policies of the apps that are dialled.
    pub fn auth(mut self, credential: &(impl Serialize + ?Sized)) -> Self {
        match Payload::new(credential) {
            Ok(credential) => self.auth = Some(credential),
            Err(error) => self = self.fail(StartError::Auth(error)),
        }
        self
    }

    /// How apps that were dialled are kept online. Default [`Reconnect::default`]: on.
    pub fn reconnect(mut self, reconnect: Reconnect) -> Self {
        self.reconnect = reconnect;
        self
    }

    /// How many messages may wait for one app, and as many again for its acknowledgement; also how many items a stream holds
    /// for its reader. Default 1024; not zero.
    pub fn queue_max_count(mut self, count: usize) -> Self {
        self.stream_capacity = count;
        self.config(|config| config.queue_max_count(count))
    }

    /// The folder where names are kept that are drawn for a kind of apps. By default that of the service (`STATE_DIRECTORY`), or
    /// one for the user's state.
    ///
    /// An app takes any name there that nobody has at the moment. One that stores jobs is to come back with the name that it had:
    /// give it a folder of its own.
    pub fn names_in(mut self, folder: impl Into<PathBuf>) -> Self {
        self.names = Some(folder.into());
        self
    }

    /// The largest message taken, in bytes, by the node and by its connections. Default 1 GiB, but see
    /// [`memory_max`](Self::memory_max).
    pub fn max_message_bytes(mut self, bytes: u64) -> Self {
        self.max_message_bytes = Some(bytes);
        self.config(|config| config.max_message_bytes(bytes))
    }

    /// Limits the bytes held for peers. The default leaves room for the queue caps if half of the machine's or container's
    /// memory allows it; outside Linux it is 4 GiB. See [`Config::memory_max`].
    ///
    /// Native peers are told to send no message of more than an eighth.
    pub fn memory_max(self, bytes: u64) -> Self {
        self.config(|config| config.memory_max(bytes))
    }

    fn fail(mut self, error: StartError) -> Self {
        self.config = self.config.and(Err(error));
        self
    }

    /// Starts the app on the runtime of the caller.
    ///
    /// # Errors
    ///
    /// [`StartError`], for the first part that is wrong; nothing is left running then.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with its timer on, as everything of tokio.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves nothing behind.
    pub async fn start(self) -> Result<NApp, StartError> {
        let (decl, handlers) = (self.handlers.decl(), self.handlers.checked()?);
        let config = self.config?;
        let (config, name) = match config.app_id() {
            kind if kind.is_kind() => {
                let drawn = Name::draw(kind, self.names.as_deref());
                let name = drawn.map_err(|why| StartError::Name {
                    kind: kind.clone(),
                    why,
                })?;
                (config.rename(name.app.clone()), Some(name))
            }
            _ => (config, None),
        };
        let mut config = config.decl(decl);
        if self.policy.is_some() {
            config = config.admittance(Admittance::Ask);
        }
        let mut sockets = self.sockets.unix_world_accessible(self.policy.is_some());
        if let Some(bytes) = self.max_message_bytes {
            sockets = sockets.options(|options| limited(options, bytes));
        }
        let transport = self.transport.unwrap_or_else(|| Arc::new(sockets));

        let seed = self.seed.map_or_else(random_seed, Ok)?;
        let node = Node::new(config, now(), wall_clock().as_millis() as f64, seed)?;
        let stored = match &self.storage {
            Some(storage) => Some(storage.load().await.map_err(StartError::Jobs)?),
            None => None,
        };
        let listeners = bind(&*transport, self.listens).await?;
        if self.policy.is_none() && !self.admits_everybody {
            refuse_open(&listeners)?;
        }
        let mut options = nacp_runtime::Options::new(transport, &listeners);
        options.policy = self.policy;
        options.fabric = self.fabric;
        options.storage = self.storage;
        options.reconnect = self.reconnect;
        options.auth = self.auth;
        options.exposes_auth = self.exposes_auth;
        options.stream_capacity = self.stream_capacity;
        options.guard = Some(Box::new(name));
        let driver = Driver::start(
            Endpoint::new(node, self.jobs, now(), wall_clock()),
            handlers,
            options,
        );
        let napp = NApp::new(Arc::clone(&driver));
        if let Some(on_start) = self.on_start {
            on_start(&napp);
        }
        if let Some(entries) = stored {
            driver.restore(entries);
        }
        for listener in listeners {
            driver.accept_from(listener);
        }
        Ok(napp)
    }
}

async fn bind(
    transport: &dyn Transport,
    addresses: Vec<String>,
) -> Result<Vec<Box<dyn Listener>>, StartError> {
    let mut listeners = Vec::with_capacity(addresses.len());
    for address in addresses {
        match transport.listen(&address).await {
            Ok(listener) => listeners.push(listener),
            Err(why) => return Err(StartError::Listen { address, why }),
        }
    }
    Ok(listeners)
}

/// An app that takes everybody is not to be reached from other machines.
fn refuse_open(listeners: &[Box<dyn Listener>]) -> Result<(), StartError> {
    for listener in listeners {
        let addr = listener.local_addr();
        if addr.is_some_and(|addr| !addr.ip().to_canonical().is_loopback()) {
            let address = listener.local_address();
            return Err(StartError::Open { address });
        }
    }
    Ok(())
}

fn started_with(app: AppId) -> Config {
    Config::new(app).system_memory(crate::machine::memory())
}

fn limited(options: Options, max_message_bytes: u64) -> Options {
    options.limits(ReassemblyLimits::default().max_message_bytes(max_message_bytes))
}

fn random_seed() -> Result<[u8; 32], StartError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|why| StartError::Random(why.into()))?;
    Ok(seed)
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("config", &self.config)
            .field("listens", &self.listens)
            .finish_non_exhaustive()
    }
}
