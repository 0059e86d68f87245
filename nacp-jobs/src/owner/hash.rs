//! The hashes that stores hold.

use std::hash::Hasher as _;

use crate::ids::JobKey;

/// SipHash-2-4 with a zero key. A forged collision costs only a read, or a key in the forger's own scope.
#[expect(deprecated, reason = "the algorithm of its replacement may change")]
pub fn hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = std::hash::SipHasher::new();
    parts.iter().for_each(|part| hasher.write(part));
    hasher.finish()
}

pub fn hash_key(key: &str) -> [u32; 2] {
    let hash = hash(&[key.as_bytes()]);
    [(hash >> 32) as u32, hash as u32]
}

/// The first half depends only on the idempotency key, so that a job can be found without its name and its scope.
pub fn hash_job_key(JobKey { name, key, scope }: &JobKey) -> [u32; 2] {
    let ([first, second], scope) = (hash_key(key), scope.as_deref().unwrap_or_default());
    [
        first,
        second ^ hash(&[name.as_bytes(), &[0xff], scope.as_bytes()]) as u32,
    ]
}
