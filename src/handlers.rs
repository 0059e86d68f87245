use std::collections::HashSet;

use nacp_jobs::wire::RESERVED;
use nacp_proto::{Decl, Entry, Payload, RequestKind};
use nacp_runtime::Registration;
use thiserror::Error;

use crate::closures::Raw;
use crate::handler::{BoxedAbility, BoxedJob};
use crate::{
    AbilityContext, AbilityHandler, HandlerError, IntoAbility, IntoJob, JobContext, JobHandler,
    NApp,
};

/// Handlers for abilities and jobs, put together apart from an app: by a module that brings its own, or
/// [for an app that runs](crate::NApp::add_handlers). A [`Builder`](crate::Builder) has the same methods.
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
#[must_use = "they answer nothing before an app has them"]
pub struct Handlers {
    registrations: Vec<Registration>,
}

/// Two handlers have one name.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("there are two handlers for the {kind} `{name}`")]
#[non_exhaustive]
pub struct DuplicateHandler {
    /// `ability` or `job`.
    pub kind: &'static str,
    /// The name.
    pub name: String,
}

macro_rules! handlers_of {
    ($type:ident) => {
        impl $type {
            /// Has an ability, answered by an async closure over serde types: see [`IntoAbility`].
            pub fn ability<Shape>(self, name: &str, closure: impl IntoAbility<Shape>) -> Self {
                let mut entry = entry(name);
                closure.declare(&mut entry);
                let handler = Box::new(closure.into_ability());
                self.with(|handlers| handlers.insert_ability(entry, handler))
            }

            /// Has an ability, answered by a closure over payloads as they are.
            pub fn ability_raw<F, Fut>(self, name: &str, closure: F) -> Self
            where
                F: Fn(AbilityContext, Payload) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
            {
                self.ability_with(name, Raw(closure))
            }

            /// Has an ability, answered by this handler.
            pub fn ability_with(self, name: &str, handler: impl AbilityHandler) -> Self {
                let handler = Box::new(handler);
                self.with(|handlers| handlers.insert_ability(entry(name), handler))
            }

            /// Can run a job, by an async closure over serde types: see [`IntoJob`].
            pub fn job<Shape>(self, name: &str, closure: impl IntoJob<Shape>) -> Self {
                let mut entry = entry(name);
                closure.declare(&mut entry);
                let handler = Box::new(closure.into_job());
                self.with(|handlers| handlers.insert_job(entry, handler))
            }

            /// Can run a job, by a closure over payloads as they are.
            pub fn job_raw<F, Fut>(self, name: &str, closure: F) -> Self
            where
                F: Fn(JobContext, Payload) -> Fut + Send + Sync + 'static,
                Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
            {
                self.job_with(name, Raw(closure))
            }

            /// Can run a job, by this handler.
            pub fn job_with(self, name: &str, handler: impl JobHandler) -> Self {
                let handler = Box::new(handler);
                self.with(|handlers| handlers.insert_job(entry(name), handler))
            }

            /// What peers are told of the ability or job of that name. Without it a description is the name.
            pub fn describe(self, name: &str, description: &str) -> Self {
                self.with(|handlers| handlers.set_description(name, description))
            }

            /// Lets the job that was named last run at most so many times at once. The others wait in the order in
            /// which they were asked for, and [are told](crate::Job::watch) their place. What
            /// [`run_any`](crate::NApp::run_any) gives away does not wait here while others are free.
            pub fn at_most(self, runs: usize) -> Self {
                self.with(|handlers| handlers.set_limit(runs))
            }
        }
    };
}

handlers_of!(Handlers);
pub(crate) use handlers_of;

impl Handlers {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    pub(crate) fn insert_ability(&mut self, entry: Entry, handler: Box<dyn AbilityHandler>) {
        self.registrations.push(Registration::new(
            RequestKind::Ability,
            entry,
            BoxedAbility(handler),
        ));
    }

    pub(crate) fn insert_job(&mut self, entry: Entry, handler: Box<dyn JobHandler>) {
        self.registrations.push(Registration::new(
            RequestKind::Event,
            entry,
            BoxedJob(handler),
        ));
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

    pub(crate) fn set_limit(&mut self, runs: usize) {
        if let Some(job) = self
            .registrations
            .iter_mut()
            .rfind(|handler| handler.kind == RequestKind::Event)
        {
            job.entry.at_most = Some(runs.max(1) as u64);
        }
    }

    pub(crate) fn append(&mut self, others: Self) {
        self.registrations.extend(others.registrations);
    }

    pub(crate) fn decl(&self) -> Decl {
        let mut decl = Decl::default();
        self.registrations
            .iter()
            .for_each(|handler| handler.declare(&mut decl));
        decl
    }

    /// Returns the handlers if their names are distinct and not reserved.
    pub(crate) fn checked(self) -> Result<Vec<Registration>, DuplicateHandler> {
        let mut names = HashSet::from(RESERVED.map(|name| (RequestKind::Ability, name)));
        match self
            .registrations
            .iter()
            .find(|handler| !names.insert((handler.kind, &handler.entry.name)))
        {
            Some(handler) => Err(duplicate(handler.kind, &handler.entry.name)),
            None => Ok(self.registrations),
        }
    }
}

impl NApp {
    /// Has more abilities and jobs from now on, all or none. Stored jobs that nothing has run since the last restart go on.
    /// Who [asks](Self::introduce) what this app declares hears of them.
    ///
    /// ```
    /// # async fn example(app: nacp::NApp) -> Result<(), nacp::DuplicateHandler> {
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
    /// [`DuplicateHandler`] if there is one of a name already.
    pub fn add_handlers(&self, handlers: Handlers) -> Result<(), DuplicateHandler> {
        self.driver()
            .add_handlers(handlers.checked()?)
            .map_err(|(kind, name)| duplicate(kind, &name))
    }

    /// Has this ability no more; `false` if it had none of that name. Requests that are being answered go on.
    pub fn remove_ability(&self, name: &str) -> bool {
        self.driver().remove_handler(RequestKind::Ability, name)
    }

    /// Can run this job no more; `false` if it could run none of that name. Those that run or wait go on.
    pub fn remove_job(&self, name: &str) -> bool {
        self.driver().remove_handler(RequestKind::Event, name)
    }
}

fn duplicate(kind: RequestKind, name: &str) -> DuplicateHandler {
    let kind = match kind {
        RequestKind::Ability => "ability",
        RequestKind::Event => "job",
    };
    DuplicateHandler {
        kind,
        name: name.to_owned(),
    }
}

pub(crate) fn entry(name: &str) -> Entry {
    Entry {
        name: name.into(),
        description: name.into(),
        ..Entry::default()
    }
}
