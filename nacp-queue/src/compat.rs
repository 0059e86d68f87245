//! The part of the 0.1 API that does not conflict with the current one.

use crate::Caps;

#[doc(hidden)]
impl Default for Caps {
    fn default() -> Self {
        Self::NONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_caps_are_unlimited() {
        assert_eq!(Caps::new(usize::MAX, u64::MAX), Ok(Caps::default()));
    }
}
