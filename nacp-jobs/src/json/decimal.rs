//! Decides what a JSON number stands for.

/// A normal float keeps so many digits of any decimal.
const SAFE_DIGITS: usize = f64::DIGITS as usize;

/// The longest exact expansion of a float.
const MAX_DIGITS: usize = 767;

/// Returns whether the JSON number `text` is an integer, which stays exact. Only a float can keep the sign of `-0`.
pub(super) fn is_integer(text: &str) -> bool {
    text != "-0" && !text.contains(['.', 'e', 'E'])
}

/// Returns whether `float`, the nearest to the JSON number `text`, is less than one unit of its last nonzero digit away from it.
///
/// That holds for `0.1` and for a float that was printed with any precision, but not for `1e-400` or `9007199254740993.0`.
pub(super) fn carries(float: f64, text: &str) -> bool {
    if text.len() <= SAFE_DIGITS && float.is_normal() {
        return true;
    }
    let written = digits(text);
    let Some((last, leading)) = written.split_last() else {
        return true;
    };
    if float == 0.0 || written.len() > MAX_DIGITS {
        return false;
    }
    // The nearest float to a power of ten may be in the decade below.
    if written == b"1" || (written.len() <= SAFE_DIGITS && float.is_normal()) {
        return true;
    }
    let mut actual = digits(&format!("{float:.*e}", written.len() + 2));
    let has_more = actual.len() > written.len();
    actual.resize(written.len(), b'0');
    actual == written || (has_more && actual.split_last() == Some((&(last - 1), leading)))
}

/// Returns the digits of a number's mantissa, without zeros at either end.
fn digits(text: &str) -> Vec<u8> {
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let significant = mantissa.trim_matches(['-', '.', '0']);
    significant.bytes().filter(u8::is_ascii_digit).collect()
}

#[cfg(test)]
mod tests {
    fn carries(text: &str) -> bool {
        super::carries(text.parse().unwrap(), text)
    }

    #[test]
    fn a_decimal_is_carried_unless_it_loses_a_digit() {
        for text in [
            "0.1",
            "-0.000e5",
            "1.10000000000000000000000",
            "0.10000000000000001",
            "0.1000000000000000055511151231257827021181583404541015625",
            "2.9802322387695313e-8",
            "9007199254740992.0",
            "100000000000000000000000.0",
            "1e-323",
            "5e-324",
        ] {
            assert!(carries(text), "{text}");
        }
        for text in [
            "1e-400",
            "-1e-400",
            "3e-324",
            "1.2345678e-320",
            "9007199254740993.0",
            "0.99999999999999999",
            "1.0000000000000001",
            "12345678901234567.89",
            "3.14159265358979323846",
            &format!("0.{}", "3".repeat(70_000)),
        ] {
            assert!(!carries(text), "{text:.40}");
        }
    }

    #[test]
    fn a_float_is_carried_however_it_was_printed() {
        let mixed = (1..2000_u64).map(|it| it.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let powers = (1..2047)
            .map(|it| it << 52)
            .chain((0..52).map(|it| 1 << it));
        let floats = mixed.chain(powers).map(f64::from_bits);
        for float in floats.filter(|it| it.is_finite()) {
            for text in [
                format!("{float:e}"),
                format!("{float:.16e}"),
                format!("{float:.30e}"),
            ] {
                assert!(carries(&text), "{text}");
            }
        }
    }
}
