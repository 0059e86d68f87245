//! Signed tokens that expire, in place of those of an identity provider.
//!
//! A token is `EXPIRY.SIGNATURE`: milliseconds since 1970, and an HMAC of those and the agent's name.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

pub fn issue(secret: &[u8], agent: &str, lifetime: Duration) -> String {
    let expiry = now().saturating_add(lifetime).as_millis().to_string();
    let signature = mac(secret, agent, &expiry).finalize().into_bytes();
    format!("{expiry}.{}", hex::encode(signature))
}

/// Returns what remains of the token's lifetime, or `None` if it is invalid or has expired.
pub fn verify(secret: &[u8], agent: &str, token: &str) -> Option<Duration> {
    let (expiry, signature) = token.trim().split_once('.')?;
    let signature = hex::decode(signature).ok()?;
    mac(secret, agent, expiry).verify_slice(&signature).ok()?;
    Duration::from_millis(expiry.parse().ok()?).checked_sub(now())
}

fn mac(secret: &[u8], agent: &str, expiry: &str) -> Hmac<Sha256> {
    let mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes a key of any length");
    mac.chain_update(format!("{expiry}.{agent}"))
}

#[expect(clippy::disallowed_methods, reason = "a token expires at a date")]
fn now() -> Duration {
    let now = SystemTime::now();
    now.duration_since(UNIX_EPOCH).unwrap_or_default()
}
