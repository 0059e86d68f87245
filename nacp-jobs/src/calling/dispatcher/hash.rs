//! Rendezvous hashing of keys onto workers (specification, 15.5.2).

use sha2::{Digest as _, Sha256};

pub(super) fn of(text: &str) -> u64 {
    let digest: [u8; 32] = Sha256::digest(text).into();
    u64::from_be_bytes(std::array::from_fn(|index| digest[index]))
}

/// The SplitMix64 finalizer of both hashes.
pub(super) const fn score(key: u64, worker: u64) -> u64 {
    let x = key ^ worker;
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_score_is_that_of_the_specification() {
        assert_eq!(of("abc"), 0xba78_16bf_8f01_cfea);
        assert_eq!(score(of("frame 1"), of("worker/a")), 0x5a6d_e10d_a9fa_e0f4);
    }
}
