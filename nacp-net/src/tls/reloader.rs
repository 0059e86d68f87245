use std::fs;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use nacp_proto::AppId;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::dispatcher;

use super::Tls;
use super::keys::Keys;
use super::pem::Pem;
use crate::error::TlsError;

/// The minimum time between checks for changed files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Caches the contents of the PEM files, and reloads them on use if they have changed.
#[derive(Debug, Default)]
pub(super) struct Reloader {
    /// Held during file I/O, so that a slow reload cannot overwrite a newer configuration.
    files: Mutex<Files>,
    /// The keys in use and the time of the last check. Never held during I/O.
    current: Mutex<Option<(Arc<Keys>, Instant)>>,
    /// Outside `files`, because each dial reads it.
    has_keys: AtomicBool,
}

#[derive(Debug, Default)]
struct Files {
    tls: Tls,
    /// The app that presents the certificate.
    app: Option<AppId>,
    loaded: Versions,
    logged_error: Option<String>,
}

/// The modification time and length of each file.
type Versions = Vec<Option<(SystemTime, u64)>>;

impl Reloader {
    pub(super) fn new(tls: Tls) -> Self {
        Self {
            has_keys: tls.has_keys().into(),
            files: Mutex::new(Files {
                tls,
                ..Files::default()
            }),
            current: Mutex::default(),
        }
    }

    pub(super) fn set_app(&self, app: AppId) {
        lock(&self.files).app = Some(app);
    }

    pub(super) fn has_keys(&self) -> bool {
        self.has_keys.load(Relaxed)
    }

    pub(super) async fn keys(self: &Arc<Self>) -> Result<Arc<Keys>, TlsError> {
        if let Some((keys, checked)) = &*lock(&self.current)
            && checked.elapsed() < CHECK_INTERVAL
        {
            return Ok(Arc::clone(keys));
        }
        let (this, subscriber) = (Arc::clone(self), dispatcher::get_default(Clone::clone));
        let task = spawn_blocking(move || dispatcher::with_default(&subscriber, || this.refresh()));
        task.await.map_err(TlsError::config)?
    }

    /// Returns the keys in use, without checking the files.
    pub(super) fn loaded(&self) -> Option<Arc<Keys>> {
        lock(&self.current)
            .as_ref()
            .map(|(keys, _)| Arc::clone(keys))
    }

    pub(super) fn replace(&self, tls: Tls) -> Result<(), TlsError> {
        let mut files = lock(&self.files);
        if files.tls.identity.is_some() && tls.identity.is_none() {
            return Err(TlsError::NoIdentity);
        }
        let mut replacement = Files {
            tls,
            app: files.app.clone(),
            ..Files::default()
        };
        // An app that only dials has not read its files before its first connection.
        let unread = || Keys::load(&files.tls).ok().map(Arc::new);
        let keys = replacement.load(self.loaded().or_else(unread).as_deref())?;
        self.has_keys.store(replacement.tls.has_keys(), Relaxed);
        *files = replacement;
        *lock(&self.current) = Some((keys, Instant::now()));
        Ok(())
    }

    fn refresh(&self) -> Result<Arc<Keys>, TlsError> {
        let mut files = lock(&self.files);
        let current = lock(&self.current).clone();
        let keys = match current {
            Some((keys, _)) => files.reload(&keys).unwrap_or(keys),
            None => files.load(None)?,
        };
        *lock(&self.current) = Some((Arc::clone(&keys), Instant::now()));
        Ok(keys)
    }
}

impl Files {
    fn load(&mut self, previous: Option<&Keys>) -> Result<Arc<Keys>, TlsError> {
        let versions = self.versions();
        let keys = Keys::load(&self.tls)?;
        // An app may present a name that its peers' own policy maps to it, and must be able to renew that certificate too.
        if let Some((app, previous)) = self.app.as_ref().zip(previous)
            && previous.check_name(app).is_ok()
        {
            keys.check_name(app)?;
        }
        if let Err(error) = keys.check_validity() {
            tracing::warn!(%error, "peers will reject this certificate");
        }
        (self.loaded, self.logged_error) = (versions, None);
        Ok(Arc::new(keys))
    }

    /// Returns new keys if the files have changed and are usable. A renewal may have replaced only one of them so far.
    fn reload(&mut self, previous: &Keys) -> Option<Arc<Keys>> {
        if self.versions() == self.loaded {
            return None;
        }
        let reloaded = self.load(Some(previous)).map_err(|error| error.to_string());
        match &reloaded {
            Ok(_) => tracing::info!("reloaded the TLS certificates"),
            Err(error) if self.logged_error.as_ref() == Some(error) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot reload the TLS certificates; the previous ones stay in use");
                self.logged_error = Some(error.clone());
            }
        }
        reloaded.ok()
    }

    fn versions(&self) -> Versions {
        let identity = self
            .tls
            .identity
            .iter()
            .flat_map(|(chain, key)| [chain, key]);
        let version = |pem: &Pem| {
            let metadata = fs::metadata(pem.file()?).ok()?;
            Some((metadata.modified().ok()?, metadata.len()))
        };
        identity.chain(&self.tls.authorities).map(version).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
