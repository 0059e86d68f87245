mod error;

use std::collections::HashSet;

use nacp_jobs::Streaming;
use nacp_jobs::wire::{BATCH_ABILITIES, RESERVED};
use nacp_proto::{Decl, Entry, Payload, RequestKind};
use nacp_runtime::{Incoming, Middleware, Registration};

use crate::closures::Raw;
use crate::handler::{BoxedAbility, BoxedJob};
use crate::serving::{AbilityHandler, IntoAbility, IntoJob, JobHandler};
use crate::{AbilityContext, HandlerError, JobContext, NApp};
pub use error::{DuplicateHandler, InvalidHandlers, MisplacedOption};

/// A set of ability and job handlers, for modules that define their own or for [adding to a running
/// app](crate::NApp::add_handlers). [`Builder`](crate::Builder) has the same methods.
///
/// ```
/// use nacp::{HandlerError, Handlers, NApp};
///
/// fn sums() -> Handlers {
///     Handlers::default()
///         .ability("add", async |(a, b): (i64, i64)| Ok::<_, HandlerError>(a + b))
///         .describe("add", "Adds two numbers")
/// }
///
/// let builder = NApp::builder("calculator").handlers(sums());
/// ```
#[derive(Debug, Default)]
#[must_use = "handlers do nothing until they are added to an app"]
pub struct Handlers {
    registrations: Vec<Registration>,
    middleware: Vec<Middleware>,
    /// Whether the last registration ends a set, so that an option for one handler would leave the others out.
    is_after_set: bool,
    /// The first one.
    misplaced: Option<MisplacedOption>,
}

macro_rules! handlers_of {
    ($type:ident) => {
        /// # Single handlers
        ///
        /// These register a handler by its name. Prefer a [service](mod@crate::service) where a trait fits. The raw forms skip the
        /// conversion of the argument and the result, for speed.
        ///
        /// An option such as [`at_most`](Self::at_most) must follow the one handler that it is for, and not a service or another set of
        /// several. Otherwise the start, or [`add_handlers`](crate::NApp::add_handlers), fails with
        /// [`MisplacedOption`](crate::serving::MisplacedOption).
        impl $type {
            /// Registers an ability handled by an async closure; see [`IntoAbility`].
            pub fn ability<Shape>(self, name: &str, closure: impl IntoAbility<Shape>) -> Self {
                let mut entry = entry(name);
                closure.declare(&mut entry);
                let handler = Box::new(closure.into_ability());
                self.with(|handlers| handlers.insert_ability(entry, handler))
            }

            /// Registers an ability whose closure takes and returns encoded payloads.
            pub fn ability_raw<F, Fut>(self, name: &str, closure: F) -> Self
            where
                F: Fn(AbilityContext, Payload) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
            {
                self.with(|handlers| handlers.insert_ability(entry(name), Box::new(Raw(closure))))
            }

            /// Registers a job handled by an async closure; see [`IntoJob`].
            pub fn job<Shape>(self, name: &str, closure: impl IntoJob<Shape>) -> Self {
                let mut entry = entry(name);
                closure.declare(&mut entry);
                self.with(|handlers| handlers.insert_closure(entry, closure))
            }

            /// Registers a job whose closure takes and returns encoded payloads.
            pub fn job_raw<F, Fut>(self, name: &str, closure: F) -> Self
            where
                F: Fn(JobContext, Payload) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
            {
                self.with(|handlers| handlers.insert_job(entry(name), Box::new(Raw(closure))))
            }

            /// Sets the description that peers see for a registered handler. Defaults to its name.
            pub fn describe(self, name: &str, description: &str) -> Self {
                self.with(|handlers| handlers.set_description(name, description))
            }

            /// Limits the concurrency of the most recently registered job; 0 counts as 1.
            ///
            /// Further requests wait, each user's in order and the users in turn. Callers can [watch](crate::Job::watch)
            /// their queue position. [`run_any`](crate::NApp::run_any) uses workers with a free
            /// slot. Abilities have no such limit.
            #[doc(alias = "concurrency")]
            pub fn at_most(self, runs: usize) -> Self {
                self.with(|handlers| handlers.set_limit(runs))
            }

            /// Limits the concurrency of all jobs together that were registered since the last such call; 0 counts as 1.
            ///
            /// [`at_most`](Self::at_most) still limits each. A hub sends a job only when a slot is free, and the names take turns.
            /// Other callers count each name alone, and their jobs wait here. A job that
            /// waits for other jobs keeps its slot.
            pub fn share_slots(self, slots: usize) -> Self {
                self.with(|handlers| handlers.set_shared_slots(slots))
            }

            /// Makes the most recently registered handler take each caller's requests one after another, in send order: each
            /// waits until the previous one has returned, however long that computes, awaits or is paused.
            ///
            /// Other callers and other handlers do not wait, except that a waiting job counts as running, and so takes a slot
            /// of [`at_most`](Self::at_most). A hub is one caller. A request that is interrupted while it waits is skipped.
            /// The handler must not wait for a later request of its caller to itself, which would never start.
            #[doc(alias("ordered", "serial"))]
            pub fn sequential(self) -> Self {
                self.with(Handlers::set_sequential)
            }

            /// Drops the most recently registered handler at its current `await` when its caller drops
            /// the request, aborts it, passes its deadline or is gone. It is the option `cancel` of a service.
            ///
            /// A disconnect cancels nothing. Neither a job with a key nor a handler that has already responded is cancelled. Spawn a
            /// task for steps that must not be separated.
            #[doc(alias = "cancel")]
            pub fn cancel_abandoned(self) -> Self {
                self.with(Handlers::set_cancels_abandoned)
            }

            /// Declares that the readers of the most recently registered job [`resume`](crate::service::resume) it. A drain then
            /// interrupts it at once, which its readers see as an error and never as its end. It is also
            /// [cancelled](Self::cancel_abandoned) when its reader leaves. It is the option `resumable` of a service's method.
            ///
            /// The job must take a [`Sender`](crate::stream::Sender) and no `Receiver`.
            pub fn resumable(self) -> Self {
                self.with(Handlers::set_resumable)
            }
        }
    };
}

handlers_of!(Handlers);
pub(crate) use handlers_of;

impl Handlers {
    /// Lets the most recently registered handler, if it is a call, accept a key over HTTP. Only generated code uses this.
    #[doc(hidden)]
    pub fn idempotent(self) -> Self {
        self.with(|_handlers| {
            #[cfg(feature = "http")]
            if let Some(last) = _handlers.registrations.last_mut() {
                last.signature.is_idempotent = true;
            }
        })
    }
}

/// # Middleware
impl Handlers {
    /// Runs [middleware](crate::middleware) around every handler of this set, whether it is registered before or after this call.
    #[doc(alias("middleware", "interceptor", "layer"))]
    pub fn wrap<Fut>(mut self, function: impl Fn(Incoming) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
    {
        self.middleware.push(Middleware::new(function));
        self
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    pub(crate) fn insert_ability(&mut self, entry: Entry, handler: Box<dyn AbilityHandler>) {
        self.is_after_set = false;
        self.registrations.push(Registration::new(
            RequestKind::Ability,
            entry,
            BoxedAbility(handler),
        ));
    }

    pub(crate) fn insert_job(&mut self, entry: Entry, handler: Box<dyn JobHandler>) {
        self.is_after_set = false;
        self.registrations.push(Registration::new(
            RequestKind::Event,
            entry,
            BoxedJob(handler),
        ));
    }

    pub(crate) fn insert_closure<Shape, H: IntoJob<Shape>>(&mut self, entry: Entry, closure: H) {
        self.insert_job(entry, Box::new(closure.into_job()));
        if let Some(job) = self.registrations.last_mut() {
            job.streaming = H::STREAMING;
            #[cfg(feature = "http")]
            {
                job.signature = H::signature();
            }
        }
    }

    pub(crate) fn set_description(&mut self, name: &str, description: &str) {
        for handler in self
            .registrations
            .iter_mut()
            .filter(|handler| handler.entry.name == name)
        {
            handler.entry.description = description.into();
        }
    }

    /// Applies an option to the last handler. `apply` returns `None` if that is not what the option `needs`.
    fn set_option(
        &mut self,
        option: &'static str,
        needs: &'static str,
        apply: impl FnOnce(&mut Registration) -> Option<()>,
    ) {
        let last = self.registrations.last_mut().filter(|_| !self.is_after_set);
        if last.and_then(apply).is_none() {
            self.misplace(option, needs);
        }
    }

    fn misplace(&mut self, option: &'static str, needs: &'static str) {
        let follows = match self.registrations.last() {
            _ if self.is_after_set => "a service or a set of handlers".to_owned(),
            Some(last) => format!("the {} `{}`", kind_of(last.kind), last.entry.name),
            None => "no handler".to_owned(),
        };
        self.misplaced.get_or_insert(MisplacedOption {
            option,
            follows,
            needs,
        });
    }

    pub(crate) fn set_limit(&mut self, runs: usize) {
        self.set_option("at_most", "one job", |last| {
            (last.kind == RequestKind::Event).then(|| last.entry.at_most = Some(runs.max(1) as u64))
        });
    }

    pub(crate) fn set_shared_slots(&mut self, slots: usize) {
        let (all, limit) = (self.registrations.iter_mut(), slots.max(1) as u64);
        let jobs = all.filter(|it| it.kind == RequestKind::Event).rev();
        let mut label = None;
        for job in jobs.take_while(|job| job.shared_slots.is_none()) {
            let label = label.get_or_insert_with(|| job.entry.name.clone());
            job.shared_slots = Some((label.clone(), slots));
            job.entry.at_most = Some(job.entry.at_most.map_or(limit, |own| own.min(limit)));
        }
        if label.is_none() {
            self.misplace("share_slots", "jobs that share no slots yet");
        }
    }

    pub(crate) fn set_sequential(&mut self) {
        self.set_option("sequential", "one handler", |last| {
            last.is_sequential = true;
            Some(())
        });
    }

    pub(crate) fn set_cancels_abandoned(&mut self) {
        self.set_option("cancel_abandoned", "one handler", |last| {
            last.cancels_abandoned = true;
            Some(())
        });
    }

    pub(crate) fn set_resumable(&mut self) {
        self.set_option("resumable", "one job that has only output", |last| {
            matches!(last.streaming?, Streaming::Output | Streaming::Resumable)
                .then(|| last.streaming = Some(Streaming::Resumable))
        });
    }

    /// Ends a service's methods. For the code of `#[nacp::service]`.
    #[doc(hidden)]
    pub fn end_set(mut self) -> Self {
        self.is_after_set = self.registrations.len() != 1;
        self
    }

    pub(crate) fn append(&mut self, others: Self) {
        let mut others = others.end_set();
        self.is_after_set = others.is_after_set;
        self.misplaced = self.misplaced.take().or_else(|| others.misplaced.take());
        self.registrations.extend(others.into_registrations());
    }

    fn into_registrations(mut self) -> Vec<Registration> {
        for handler in &mut self.registrations {
            handler.middleware.extend_from_slice(&self.middleware);
        }
        self.registrations
    }

    pub(crate) fn decl(&self) -> Decl {
        let mut decl = Decl::default();
        self.registrations
            .iter()
            .for_each(|handler| handler.declare(&mut decl));
        decl
    }

    /// Returns the handlers if each option has found its handler, and their names are distinct and not reserved.
    pub(crate) fn checked(self, hub_jobs: &[Entry]) -> Result<Vec<Registration>, InvalidHandlers> {
        if let Some(misplaced) = self.misplaced {
            return Err(misplaced.into());
        }
        let reserved = RESERVED.iter().chain(BATCH_ABILITIES);
        let mut names: HashSet<_> = reserved.map(|name| (RequestKind::Ability, *name)).collect();
        if let Some(job) = hub_jobs
            .iter()
            .find(|job| !names.insert((RequestKind::Event, &job.name)))
        {
            return Err(duplicate(RequestKind::Event, &job.name));
        }
        match self
            .registrations
            .iter()
            .find(|handler| !names.insert((handler.kind, &handler.entry.name)))
        {
            Some(handler) => Err(duplicate(handler.kind, &handler.entry.name)),
            None => Ok(self.into_registrations()),
        }
    }
}

/// # Changing handlers
impl NApp {
    /// Registers handlers atomically on a running app and adds them to its
    /// [declarations](Self::introduce). Stored jobs that were waiting for one of them resume.
    ///
    /// ```
    /// # async fn example(app: nacp::NApp) -> Result<(), nacp::serving::InvalidHandlers> {
    /// use nacp::{HandlerError, Handlers};
    ///
    /// let double = async |n: i64| Ok::<_, HandlerError>(2 * n);
    /// app.add_handlers(Handlers::default().ability("double", double))?;
    /// assert!(app.remove_ability("double"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`InvalidHandlers`] if a name is taken or an option is misplaced. No handler is added in that case.
    pub fn add_handlers(&self, handlers: Handlers) -> Result<(), InvalidHandlers> {
        self.driver()
            .add_handlers(handlers.checked(&[])?)
            .map_err(|(kind, name)| duplicate(kind, &name))
    }

    /// Removes an ability. Returns `false` if it was not registered. Calls in progress continue.
    pub fn remove_ability(&self, name: &str) -> bool {
        self.driver().remove_handler(RequestKind::Ability, name)
    }

    /// Removes a job handler. Returns `false` if it was not registered. Running and queued jobs
    /// continue.
    pub fn remove_job(&self, name: &str) -> bool {
        self.driver().remove_handler(RequestKind::Event, name)
    }
}

const fn kind_of(kind: RequestKind) -> &'static str {
    match kind {
        RequestKind::Ability => "ability",
        RequestKind::Event => "job",
    }
}

fn duplicate(kind: RequestKind, name: &str) -> InvalidHandlers {
    InvalidHandlers::Duplicate(DuplicateHandler {
        kind: kind_of(kind),
        name: name.to_owned(),
    })
}

pub(crate) fn entry(name: &str) -> Entry {
    Entry {
        name: name.into(),
        description: name.into(),
        ..Entry::default()
    }
}
