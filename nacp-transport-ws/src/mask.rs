use std::hash::{BuildHasher, RandomState};

/// What the bytes that a client sends are combined with, so that a page cannot choose what goes over the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mask([u8; 4]);

impl Mask {
    pub(crate) const fn new(key: [u8; 4]) -> Self {
        Self(key)
    }

    pub(crate) const fn key(self) -> [u8; 4] {
        self.0
    }

    /// Applies it to the next bytes of a message, or takes it off them.
    pub(crate) fn apply(&mut self, bytes: &mut [u8]) {
        let [a, b, c, d] = self.0;
        let wide = u128::from_ne_bytes([a, b, c, d, a, b, c, d, a, b, c, d, a, b, c, d]);
        let (chunks, rest) = bytes.as_chunks_mut::<16>();
        for chunk in chunks {
            *chunk = (u128::from_ne_bytes(*chunk) ^ wide).to_ne_bytes();
        }
        for (byte, key) in rest.iter_mut().zip(self.0.into_iter().cycle()) {
            *byte ^= key;
        }
        self.0.rotate_left(bytes.len() % 4);
    }
}

/// A keyed generator of unpredictable masks.
#[derive(Debug, Default)]
pub(crate) struct Masks {
    keys: RandomState,
    made: u64,
}

impl Masks {
    pub(crate) fn next(&mut self) -> Mask {
        self.made += 1;
        let [a, b, c, d, ..] = self.keys.hash_one(self.made).to_ne_bytes();
        Mask([a, b, c, d])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mask_goes_on_where_the_last_piece_ended() {
        let plain: Vec<u8> = (0..=255).collect();
        let masked: Vec<u8> = (plain.iter().zip([1, 2, 3, 4].into_iter().cycle()))
            .map(|(byte, key)| byte ^ key)
            .collect();
        for cut in 0..plain.len() {
            let mut bytes = plain.clone();
            let mut mask = Mask::new([1, 2, 3, 4]);
            let (one, other) = bytes.split_at_mut(cut);
            mask.apply(one);
            mask.apply(other);
            assert_eq!(bytes, masked, "cut at {cut}");
        }
    }

    #[test]
    fn masks_differ() {
        let mut masks = Masks::default();
        assert_ne!(masks.next(), masks.next());
        assert_ne!(Masks::default().next(), Masks::default().next());
    }
}
