//! Listener registration and event dispatch.

mod event;
mod listener;
mod weak;

use std::fmt;
use std::mem::forget;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use smallvec::SmallVec;

pub use self::event::{Emitted, Event};
use self::listener::{Callback, Kind, Listener};
pub use self::listener::{ListenerId, ListenerPanic};
pub use self::weak::WeakBus;
use crate::{Matcher, Pattern};

/// Dispatches events to the listeners whose patterns match the event name.
///
/// Clones are handles to the same bus. A listener lives until it is removed or the last handle is
/// dropped. A listener that uses its own bus should therefore hold a [`WeakBus`].
///
/// # Delivery
///
/// [`emit`](Self::emit) calls the listeners synchronously, in registration order. No lock is held
/// during a call, so a callback may add listeners, remove listeners and emit.
///
/// - [Streams](Self::stream) get an event before any callback, and so before the events that it causes.
/// - A listener added during an emit receives only later events.
/// - An emit checks that a listener is still registered immediately before calling it.
///   [`off`](Self::off) explains what this means when another thread removes the listener.
/// - An event emitted from a callback is delivered completely before the outer emit continues.
///   There is no recursion guard: a callback that emits a name it listens to calls itself.
/// - Emits on different threads run concurrently, and may call the same listener concurrently.
///
/// # Panics of listeners
///
/// A panic in a callback is caught, unless the program is built with `panic = "abort"`. The other
/// listeners are still called, and the panicking one stays registered. The panic is counted in
/// [`Emitted`] and reported once, as a `tracing` error or to the hook passed to
/// [`with_panic_hook`](Self::with_panic_hook).
///
/// # Cost
///
/// An emit costs one [`Matcher`] lookup and one reference count per match. It does not allocate for
/// up to eight matches.
///
/// # Example
///
/// ```
/// use std::sync::Arc;
/// use std::sync::atomic::{AtomicU32, Ordering};
/// use nacp_bus::{EventBus, Pattern};
///
/// let bus = EventBus::new();
/// let sum = Arc::new(AtomicU32::new(0));
/// let id = bus.listen(&Pattern::parse("cart:*:added")?, {
///     let sum = Arc::clone(&sum);
///     move |event| {
///         sum.fetch_add(*event.payload(), Ordering::Relaxed);
///     }
/// });
///
/// assert_eq!(bus.emit("cart:17:added", &3).called(), 1);
/// assert_eq!(bus.emit("cart:17:removed", &2).called(), 0);
/// assert_eq!(sum.load(Ordering::Relaxed), 3);
///
/// assert!(bus.off(id));
/// assert!(!bus.off(id), "the second time does nothing");
/// # Ok::<(), nacp_bus::PatternError>(())
/// ```
pub struct EventBus<P> {
    shared: Arc<Shared<P>>,
}

struct Shared<P> {
    listeners: RwLock<Listeners<P>>,
    version: AtomicU64,
    on_panic: Box<PanicHook>,
}

type Listeners<P> = Matcher<Arc<Listener<Callback<P>>>>;
type Hits<P> = SmallVec<(ListenerId, Arc<Listener<Callback<P>>>), 8>;
type PanicHook = dyn Fn(&ListenerPanic<'_>) + Send + Sync;

impl<P> EventBus<P> {
    /// Creates an empty bus that logs listener panics as `tracing` errors.
    #[must_use]
    pub fn new() -> Self {
        Self::with_panic_hook(|panic| {
            tracing::error!(
                listener = ?panic.listener(),
                name = panic.name(),
                message = panic.message(),
                "a listener panicked"
            );
        })
    }

    /// Creates an empty bus that reports listener panics to `hook` instead of logging them.
    ///
    /// The hook runs on the emitting thread, directly after the panic and with no lock held, so it
    /// may use the bus. A panic in the hook is ignored.
    #[must_use]
    pub fn with_panic_hook(hook: impl Fn(&ListenerPanic<'_>) + Send + Sync + 'static) -> Self {
        let shared = Shared {
            listeners: RwLock::new(Matcher::new()),
            version: AtomicU64::new(1),
            on_panic: Box::new(hook),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Calls `callback` for every event that matches `pattern`, until [`off`](Self::off) removes it.
    ///
    /// Each call registers a separate listener, even if the pattern is already in use.
    pub fn listen<F>(&self, pattern: &Pattern, callback: F) -> ListenerId
    where
        F: Fn(&Event<'_, P>) + Send + Sync + 'static,
    {
        self.add(pattern, Arc::new(Listener::new(callback, Kind::Repeating)))
    }

    /// Calls `callback` for the next event that matches `pattern`.
    ///
    /// The listener is removed before it is called. When emits and [`off`](Self::off) race, exactly
    /// one of them wins: if `off` returns `true`, the callback never runs.
    pub fn listen_once<F>(&self, pattern: &Pattern, callback: F) -> ListenerId
    where
        F: FnOnce(&Event<'_, P>) + Send + 'static,
    {
        let callback = Mutex::new(Some(callback));
        let call = move |event: &Event<'_, P>| {
            let callback = callback
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take();
            if let Some(callback) = callback {
                callback(event);
            }
        };
        self.add(pattern, Arc::new(Listener::new(call, Kind::Once)))
    }

    /// Removes a listener. Returns `false` if it was not registered.
    ///
    /// No emit that starts after this returns calls the listener, and neither does an emit that has
    /// not reached it yet. However, **an emit in progress on another thread may still call it once**,
    /// even after this returns. `off` does not wait for that call, which might need a lock that the
    /// caller holds.
    ///
    /// The callback is dropped here, or by the last emit in progress that matched it. To be certain
    /// that no call is running or still to come, wait for that drop, outside any callback:
    ///
    /// ```
    /// use nacp_bus::{EventBus, Pattern};
    ///
    /// let bus = EventBus::<u32>::new();
    /// let (guard, dropped) = std::sync::mpsc::channel::<()>();
    /// let id = bus.listen(&Pattern::parse("tick")?, move |event| {
    ///     let _captured = &guard;
    ///     println!("{}", event.payload());
    /// });
    ///
    /// bus.off(id);
    /// assert!(dropped.recv().is_err()); // Blocks until the last call has returned.
    /// # Ok::<(), nacp_bus::PatternError>(())
    /// ```
    pub fn off(&self, id: ListenerId) -> bool {
        let removed = self.change(|listeners| take_out(listeners, id));
        removed.is_some()
    }

    /// Removes several listeners under one lock, and returns how many were registered.
    ///
    /// Like [`off`](Self::off), this does not wait for emits on other threads.
    pub fn off_all(&self, ids: impl IntoIterator<Item = ListenerId>) -> usize {
        let ids: Vec<ListenerId> = ids.into_iter().collect();
        let take_out_all = |listeners: &mut Listeners<P>| {
            let removed = ids.iter().filter_map(|id| take_out(listeners, *id));
            removed.collect::<Vec<_>>()
        };
        self.change(take_out_all).len()
    }

    /// Removes all listeners, which ends their streams, and returns how many there were.
    ///
    /// Like [`off`](Self::off), this does not wait for emits on other threads.
    pub fn clear(&self) -> usize {
        let removed = self.change(|listeners| {
            let removed = listeners.drain();
            removed.iter().for_each(|listener| listener.retire());
            removed
        });
        removed.len()
    }

    /// Calls every listener whose pattern matches `name`, as described [above](Self#delivery).
    pub fn emit(&self, name: &str, payload: &P) -> Emitted {
        self.deliver(&mut self.hits(name), Event::new(name, payload))
    }

    /// Like [`emit`](Self::emit), but builds the payload only if a listener matches.
    pub fn emit_with(&self, name: &str, payload: impl FnOnce() -> P) -> Emitted {
        let mut hits = self.hits(name);
        if hits.is_empty() {
            return Emitted::default();
        }
        self.deliver(&mut hits, Event::new(name, &payload()))
    }

    /// Returns whether any listener matches `name`, without calling it.
    #[must_use]
    pub fn has_listener(&self, name: &str) -> bool {
        self.read().has_match(name)
    }

    /// Returns a counter that increases whenever the set of listeners changes.
    ///
    /// To cache a result of [`has_listener`](Self::has_listener), read the version *first*. The
    /// result is valid for as long as the version stays the same.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.shared.version.load(Ordering::Acquire)
    }

    /// Returns the number of listeners, including streams.
    #[must_use]
    pub fn len(&self) -> usize {
        self.read().len()
    }

    /// Returns whether the bus has no listeners.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a handle that does not keep the bus alive.
    #[must_use]
    pub fn downgrade(&self) -> WeakBus<P> {
        WeakBus(Arc::downgrade(&self.shared))
    }

    pub(crate) fn add_stream<F>(&self, pattern: &Pattern, buffer: F) -> ListenerId
    where
        F: Fn(&Event<'_, P>) + Send + Sync + 'static,
    {
        self.add(pattern, Arc::new(Listener::new(buffer, Kind::Stream)))
    }

    fn add(&self, pattern: &Pattern, listener: Arc<Listener<Callback<P>>>) -> ListenerId {
        ListenerId(self.change(|listeners| listeners.insert(pattern, listener)))
    }

    fn hits(&self, name: &str) -> Hits<P> {
        let (mut hits, mut streams) = (Hits::new(), 0);
        self.read().for_each_match(name, |key, listener| {
            streams += usize::from(listener.kind == Kind::Stream);
            hits.push((ListenerId(key), Arc::clone(listener)));
        });
        if streams > 0 && streams < hits.len() {
            let callbacks: Hits<P>;
            (hits, callbacks) = hits
                .into_iter()
                .partition(|(_, it)| it.kind == Kind::Stream);
            hits.extend(callbacks);
        }
        hits
    }

    fn deliver(&self, hits: &mut Hits<P>, event: Event<'_, P>) -> Emitted {
        let mut emitted = Emitted::default();
        for (id, listener) in hits.drain(..) {
            // This may be the last reference, so the listener is dropped in here as well.
            match catch_unwind(AssertUnwindSafe(move || self.call(id, &listener, &event))) {
                Ok(was_called) => emitted.count(was_called),
                Err(payload) => {
                    emitted.count_panic();
                    self.report(id, event.name(), payload);
                }
            }
        }
        emitted
    }

    fn call(&self, id: ListenerId, listener: &Listener<Callback<P>>, event: &Event<'_, P>) -> bool {
        // Removal is the claim on a one-shot listener, so a concurrent `off` cannot succeed as well.
        let may_call = listener.is_live() && (listener.kind != Kind::Once || self.off(id));
        if may_call {
            (listener.callback)(event);
        }
        may_call
    }

    fn report(&self, id: ListenerId, name: &str, payload: Box<dyn std::any::Any + Send>) {
        let report = AssertUnwindSafe(move || {
            (self.shared.on_panic)(&ListenerPanic::new(id, name, &*payload));
            drop(payload);
        });
        if let Err(payload) = catch_unwind(report) {
            // Dropping it could panic once more.
            forget(payload);
        }
    }

    #[inline]
    fn read(&self) -> RwLockReadGuard<'_, Listeners<P>> {
        self.shared
            .listeners
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The version moves while the lock is held: who reads the new one finds the new listeners.
    fn change<R>(&self, change: impl FnOnce(&mut Listeners<P>) -> R) -> R {
        let lock = &self.shared.listeners;
        let mut listeners: RwLockWriteGuard<'_, _> =
            lock.write().unwrap_or_else(PoisonError::into_inner);
        self.shared.version.fetch_add(1, Ordering::Release);
        change(&mut listeners)
    }
}

/// Retires the listener under the lock, so that removal and retirement are observed together. Drop
/// the result after unlocking, because the callback's destructor may re-enter the bus.
fn take_out<P>(listeners: &mut Listeners<P>, id: ListenerId) -> Option<Arc<Listener<Callback<P>>>> {
    let removed = listeners.remove(id.0);
    removed.inspect(|listener| listener.retire())
}

impl<P> Clone for EventBus<P> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

impl<P> Default for EventBus<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P> fmt::Debug for EventBus<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventBus")
            .field("listeners", &self.len())
            .field("version", &self.version())
            .finish_non_exhaustive()
    }
}
