use std::time::Duration;
use std::{env, slice};

use nacp::connection::{Proxy, RequestHeaders, Tls};
use nacp::proto::{AppId, ChunkSize};
use nacp::transport::Options;
use nacp::transport::deadline::sleep_until;
use nacp::{Builder, NApp};
use tokio::time::Instant;
use uuid::Uuid;

use crate::client::config::{Context, Secret, parse_proxy};
use crate::client::options::DialArgs;
use crate::client::target::{Place, Target};
use crate::client::tls::TlsArgs;
use crate::error::failure::Failure;
use crate::error::features::missing;
use crate::ui::typed_options::TypedOptions;

/// Where `serve` listens and everything else looks, if nothing else is said.
const DEFAULT_TARGET: &str = "127.0.0.1:7420";

/// Begins the id of a client that was given none.
const PREFIX: &str = "nacp-cli-";

const TIMEOUT: Duration = Duration::from_secs(10);
/// Of resolving and connecting, if nothing else is said.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Replaces both defaults in a metered context.
const METERED_TIMEOUT: Duration = Duration::from_mins(1);

/// Whom to reach, as whom, and how long that may take. What was not typed comes from the
/// environment, then from the context, then from here.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// Defaults to the address on which `serve` listens.
    pub(crate) target: Target,
    pub(crate) own: AppId,
    /// Whether the user chose the app id.
    pub(crate) is_named: bool,
    /// Whether the app id was made up for this process.
    pub(crate) is_generated: bool,
    /// The timeout of the command, or of each wait in a long-running one.
    pub(crate) timeout: Duration,
    /// Whether the user set the timeout. Otherwise jobs have none.
    pub(crate) is_limited: bool,
    /// Of resolving and connecting.
    pub(crate) connect_timeout: Duration,
    pub(crate) is_metered: bool,
    #[cfg(feature = "deflate")]
    pub(crate) compresses: bool,
    pub(crate) auth: Option<Secret>,
    pub(crate) http_headers: RequestHeaders,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) exposes_auth: bool,
    pub(crate) chunk_size: Option<ChunkSize>,
    pub(crate) tls: Tls,
    /// The options from which `tls` was made.
    pub(crate) tls_args: TlsArgs,
}

impl Plan {
    /// Fills in what was not typed. A command may take the target as an argument of its own, too.
    ///
    /// # Errors
    ///
    /// If the config file or the credential cannot be read, or there is no certificate where one is to be shown.
    pub(crate) fn new(args: &DialArgs, target: Option<&Target>) -> Result<Self, Failure> {
        Self::with_targets(args, target.map_or_default(slice::from_ref))
    }

    /// Like [`new`](Self::new), for a command that takes several targets. The plan has the first.
    pub(crate) fn with_targets(args: &DialArgs, targets: &[Target]) -> Result<Self, Failure> {
        let plan = Self::with_default_id(args, targets.first(), DefaultId::Random(PREFIX))?;
        plan.check_options(args, targets)?;
        Ok(plan)
    }

    /// Like [`with_targets`](Self::with_targets), for a command that may listen as well.
    pub(crate) fn listening(
        args: &DialArgs,
        targets: &[Target],
        listen: Option<&Place>,
    ) -> Result<Self, Failure> {
        let Some(place) = listen.filter(|place| place.is_encrypted()) else {
            return Self::with_targets(args, targets);
        };
        TypedOptions::check(|typed| typed.used(TlsArgs::NAMES));
        let plan = Self::with_targets(args, targets)?;
        (plan.tls_args).check_to_listen(&plan.own, slice::from_ref(place))?;
        Ok(plan)
    }

    /// Returns whether the clients at this address can be known by their certificates.
    pub(crate) fn knows_clients_at(&self, place: &Place) -> bool {
        place.is_encrypted() && self.tls_args.knows_apps()
    }

    /// Warns of the typed options that apply to none of the targets. `arguments` are the targets that were given by position.
    ///
    /// # Errors
    ///
    /// If an option for TLS is among them, since its user expects encryption.
    pub(crate) fn check_options(
        &self,
        args: &DialArgs,
        arguments: &[Target],
    ) -> Result<(), Failure> {
        let mut checked = Ok(());
        TypedOptions::check(|typed| {
            checked = self.check_encryption(arguments, typed);
            if checked.is_ok() {
                self.find_unused(args, arguments, typed);
            }
        });
        checked
    }

    fn check_encryption(&self, arguments: &[Target], typed: &TypedOptions) -> Result<(), Failure> {
        let places = || {
            arguments
                .iter()
                .chain([&self.target])
                .flat_map(Target::places)
        };
        let option = TlsArgs::NAMES.iter().find(|name| typed.has(name));
        let plain = places().find(|place| !matches!(place, Place::Unix(_)));
        match option.zip(plain) {
            Some((option, place)) if !places().any(Place::is_encrypted) => {
                let message =
                    format!("`{place}` would not be encrypted, although --{option} is given");
                let hint = format!("use tls:// or wss://, or omit --{option} for plain text");
                Err(Failure::usage(message).hint(hint))
            }
            _ => Ok(()),
        }
    }

    /// Like [`new`](Self::new), with the id to use if the user has not chosen one, and without warnings.
    pub(crate) fn with_default_id(
        args: &DialArgs,
        target: Option<&Target>,
        id: DefaultId,
    ) -> Result<Self, Failure> {
        let context = Context::load(args.context.as_deref())?;
        if context.compress && !cfg!(feature = "deflate") {
            return Err(Failure::usage(missing("a context's `compress`", "deflate")));
        }
        let limit = args.timeout.or(context.timeout);
        let metered = context.metered.then_some(METERED_TIMEOUT);
        let timeout = limit.or(metered).unwrap_or(TIMEOUT);
        let connect_timeout = args.connect_timeout.or(context.connect_timeout).or(metered);
        let auth = secret(args, &context)?;
        let http_headers = http_headers(args, &context)?;
        let proxy = match &args.proxy {
            Some(url) => {
                parse_proxy(url.reveal()).map_err(|error| Failure::usage(error.to_string()))?
            }
            None => context.proxy,
        };
        let own = args.own.clone().or(context.own);
        let is_named = own.is_some();
        let is_generated = !is_named && matches!(id, DefaultId::Random(_));
        let own = own.unwrap_or_else(|| id.to_app_id());
        let tls = args.tls.clone().or(context.tls, &context.directory);
        let target = target.or(args.target.as_ref()).cloned();
        let target = match target.or(context.target) {
            Some(target) => target,
            None => DEFAULT_TARGET
                .parse()
                .map_err(|error| Failure::usage(format!("{error}")))?,
        };
        tls.check(&own, target.places())?;
        Ok(Self {
            auth,
            http_headers,
            proxy,
            exposes_auth: args.expose_auth,
            chunk_size: args.chunk_size,
            tls: tls.to_tls(&own),
            tls_args: tls,
            target,
            own,
            is_named,
            is_generated,
            timeout,
            is_limited: limit.is_some(),
            is_metered: context.metered,
            #[cfg(feature = "deflate")]
            compresses: context.compress,
            connect_timeout: connect_timeout.unwrap_or(CONNECT_TIMEOUT).min(timeout),
        })
    }

    /// Returns the builder of the own app, with the context's options for its links.
    pub(crate) fn builder(&self) -> Builder {
        let mut builder = NApp::builder(self.own.clone());
        if self.is_generated {
            builder = builder.config(|config| config.generated(self.own.clone()));
        }
        if self.is_metered {
            builder = builder.metered();
        }
        #[cfg(feature = "deflate")]
        if self.compresses {
            builder = builder.compress();
        }
        builder
    }

    /// Finds the options that apply to none of the targets. `arguments` are the targets that were given by position.
    pub(crate) fn find_unused(
        &self,
        args: &DialArgs,
        arguments: &[Target],
        typed: &mut TypedOptions,
    ) {
        let targets = || arguments.iter().chain([&self.target]);
        let places = || targets().flat_map(Target::places);
        if !arguments.is_empty() {
            typed.unused(&["target"], "when an argument names the target");
        }
        if !places().any(Place::is_encrypted) {
            typed.unused(
                TlsArgs::NAMES,
                "without tls:// or wss://: the connection is not encrypted",
            );
        }
        if !places().any(Place::is_web) {
            typed.unused(
                &["proxy", "http-headers-file"],
                "without ws://, wss://, http:// or https://",
            );
        }
        if targets().all(|target| target.app.is_none()) {
            typed.unused(
                &["auth-file"],
                "unless the target names its app: use APP@ADDRESS",
            );
        }
        let has_query = places().any(|it| matches!(it, Place::Web(url) if url.contains('?')));
        if self.proxy.is_some() && places().any(Place::is_web) {
            // A proxy's password is never encrypted, and may come from the environment at each dial.
        } else if self.auth.is_none() && self.http_headers.is_empty() && !has_query {
            typed.unused(&["expose-auth"], "without a credential or HTTP headers");
        } else if places().all(Place::is_encrypted) {
            typed.unused(&["expose-auth"], "on an encrypted connection");
        }
        if args.connect_timeout > Some(self.timeout) {
            typed.unused(
                &["connect-timeout"],
                format_args!("beyond the --timeout of {:?}", self.timeout),
            );
        }
    }

    /// Returns the defaults for a target, ignoring the environment and the configuration file.
    pub(crate) fn with_defaults(target: Target) -> Self {
        Self {
            target,
            own: DefaultId::Random(PREFIX).to_app_id(),
            is_named: false,
            is_generated: true,
            timeout: TIMEOUT,
            is_limited: false,
            is_metered: false,
            #[cfg(feature = "deflate")]
            compresses: false,
            connect_timeout: CONNECT_TIMEOUT,
            auth: None,
            http_headers: RequestHeaders::new(),
            proxy: None,
            exposes_auth: false,
            chunk_size: None,
            tls: Tls::new(),
            tls_args: TlsArgs::default(),
        }
    }

    /// Applies the plan's socket options.
    pub(crate) const fn socket_options(&self, options: Options) -> Options {
        let options = options.connect_timeout(self.connect_timeout);
        match self.chunk_size {
            Some(size) => options.chunk_size(size),
            None => options,
        }
    }

    /// When work that is silent from now on has been so for too long, if it can be.
    pub(crate) fn silence_ends(&self) -> Option<Instant> {
        self.is_limited.then(|| self.deadline())
    }

    /// When a run that begins now must have its answer.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }
}

/// Completes at this moment, or never.
pub(crate) async fn wait_until(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

fn secret(args: &DialArgs, context: &Context) -> Result<Option<Secret>, Failure> {
    if let Some(path) = &args.auth_file {
        return Secret::from_file(path).map(Some);
    }
    match env::var("NACP_AUTH") {
        Ok(secret) => Ok(Some(Secret::new(secret))),
        Err(_) => context.secret(),
    }
}

/// Reads `Name: value` lines. They are secrets, so no option takes them directly, and an error shows only a line's number.
fn http_headers(args: &DialArgs, context: &Context) -> Result<RequestHeaders, Failure> {
    let variable = env::var("NACP_HTTP_HEADERS").ok();
    let lines = match (
        &args.http_headers_file,
        variable,
        &context.http_headers_file,
    ) {
        (Some(path), ..) => Secret::from_file(path)?,
        (None, Some(lines), _) => Secret::new(lines),
        (None, None, Some(path)) => Secret::from_file(&context.directory.join(path))?,
        (None, None, None) => return Ok(RequestHeaders::new()),
    };
    let lines = (1..).zip(lines.reveal().lines());
    let mut lines = lines.filter(|(_, line)| !line.trim().is_empty());
    lines.try_fold(RequestHeaders::new(), |headers, (number, line)| {
        let invalid = |why: &str| Failure::usage(format!("HTTP headers, line {number}: {why}"));
        let header = line.split_once(':');
        let (name, value) = header.ok_or_else(|| invalid("expected `Name: value`"))?;
        let added = headers.with(name.trim(), value.trim());
        added.map_err(|error| invalid(&error.to_string()))
    })
}

/// The app id of a command that was given none.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DefaultId {
    Fixed(&'static str),
    /// This text and 12 random hex digits, the fewest that a server trusts to be unguessable.
    Random(&'static str),
}

impl DefaultId {
    fn to_app_id(self) -> AppId {
        let id = match self {
            Self::Fixed(id) => id.to_owned(),
            // A UUID's version follows its first 48 bits.
            Self::Random(start) => format!("{start}{:012x}", Uuid::new_v4().as_u128() >> 80),
        };
        AppId::new(id).expect("the id is short and not empty")
    }
}

#[cfg(test)]
mod tests {
    use super::{DEFAULT_TARGET, DefaultId, PREFIX};
    use crate::client::target::Target;

    #[test]
    fn the_default_target_is_one() {
        assert!(DEFAULT_TARGET.parse::<Target>().is_ok());
    }

    #[test]
    fn two_runs_never_meet() {
        let [one, other] = [DefaultId::Random(PREFIX); 2].map(DefaultId::to_app_id);
        assert_ne!(one, other);
        assert_eq!(one.as_str().len(), "nacp-cli-".len() + 12);
    }
}
