mod large;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

/// Counts the memory that somebody makes this process keep, in bytes (specification, section 6).
///
/// An account may be part of another: what is charged to it counts there, too. A node has one for everything, with a
/// part for each of its peers, and so knows who holds most. Clones are the same account.
///
/// ```
/// use nacp_proto::Account;
///
/// let all = Account::new(1000);
/// let (alice, bob) = (all.part(), all.part());
/// let letter = alice.charge(300);
/// let _parcel = bob.charge(500);
/// assert_eq!((alice.used(), all.used(), bob.free()), (300, 800, 200));
/// drop(letter);
/// assert_eq!((alice.used(), all.used(), bob.free()), (0, 500, 500));
/// ```
#[derive(Debug, Clone)]
pub struct Account(Arc<Books>);

#[derive(Debug)]
struct Books {
    used: AtomicU64,
    of: Of,
}

#[derive(Debug)]
enum Of {
    /// It is the whole, with this limit.
    Nothing(u64, Box<large::Buffers>),
    Account(Account),
}

impl Account {
    /// An account that is part of no other. Nothing keeps it within its limit but who looks at what is
    /// [free](Self::free).
    pub fn new(limit: u64) -> Self {
        Self::made(Of::Nothing(limit, Box::default()))
    }

    /// A new part of this account.
    #[must_use]
    pub fn part(&self) -> Self {
        Self::made(Of::Account(self.clone()))
    }

    fn made(of: Of) -> Self {
        let used = AtomicU64::new(0);
        Self(Arc::new(Books { used, of }))
    }

    /// Bytes charged to this account and its parts.
    pub fn used(&self) -> u64 {
        self.0.used.load(Ordering::Relaxed)
    }

    /// Bytes that the whole has left.
    pub fn free(&self) -> u64 {
        match &self.0.of {
            Of::Nothing(limit, _) => limit.saturating_sub(self.used()),
            Of::Account(of) => of.free(),
        }
    }

    /// The account that this one is part of, if that is not the whole.
    pub fn payer(&self) -> Option<&Self> {
        match &self.0.of {
            Of::Account(of) if matches!(of.0.of, Of::Account(_)) => Some(of),
            Of::Account(_) | Of::Nothing(..) => None,
        }
    }

    /// How many parts of it there are, and clones of it but for one.
    pub fn parts(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Charges so many bytes, until what this returns is dropped.
    pub fn charge(&self, bytes: u64) -> Charge {
        let mut charge = Charge {
            account: self.clone(),
            bytes: 0,
        };
        charge.resize(bytes);
        charge
    }

    fn add(&self, bytes: u64) {
        self.0.used.fetch_add(bytes, Ordering::Relaxed);
        if let Of::Account(of) = &self.0.of {
            of.add(bytes);
        }
    }

    fn subtract(&self, bytes: u64) {
        self.0.used.fetch_sub(bytes, Ordering::Relaxed);
        if let Of::Account(of) = &self.0.of {
            of.subtract(bytes);
        }
    }
}

impl Default for Account {
    /// An account without a limit.
    fn default() -> Self {
        Self::new(u64::MAX)
    }
}

/// Bytes that are charged to an [`Account`] as long as this lives.
#[derive(Debug)]
pub struct Charge {
    account: Account,
    bytes: u64,
}

impl Charge {
    /// So many bytes from now on.
    pub fn resize(&mut self, bytes: u64) {
        if bytes > self.bytes {
            self.account.add(bytes - self.bytes);
        } else if bytes < self.bytes {
            self.account.subtract(self.bytes - bytes);
        }
        self.bytes = bytes;
    }

    /// How many they are.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The account.
    pub const fn account(&self) -> &Account {
        &self.account
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Bytes that came from somebody, and what their memory costs him until the last slice of them is dropped.
#[derive(Debug)]
struct Charged {
    bytes: Bytes,
    _charge: Arc<Charge>,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The same bytes, charged until their last slice is dropped, wherever it goes.
pub(crate) fn charged(bytes: Bytes, charge: &Arc<Charge>) -> Bytes {
    let _charge = Arc::clone(charge);
    Bytes::from_owner(Charged { bytes, _charge })
}
