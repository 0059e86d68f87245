//! Authentication to NATS.

use std::fmt;
use std::path::{Path, PathBuf};

use async_nats::{Auth, ServerAddr};
use nacp::net::text;
use nkeys::KeyPair;
use percent_encoding::percent_decode_str;

use crate::error::NatsError;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Login {
    #[default]
    Anonymous,
    Password(String, Secret),
    Token(Secret),
    Nkey(PathBuf),
    Jwt(PathBuf),
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Secret {
    Literal(String),
    File(PathBuf),
}

impl Login {
    /// Reads `USER:PASSWORD@` or `TOKEN@`, which async-nats ignores.
    pub(crate) fn from_url(address: &ServerAddr) -> Option<Self> {
        let decode = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let user = decode(address.username()?);
        Some(match address.password() {
            Some(password) => Self::Password(user, Secret::Literal(decode(password))),
            None => Self::Token(Secret::Literal(user)),
        })
    }

    /// Reads the credential and answers the server's challenge.
    pub(crate) fn respond(&self, nonce: &[u8]) -> Result<Auth, NatsError> {
        let mut auth = Auth::new();
        match self {
            Self::Anonymous => {}
            Self::Password(user, password) => {
                auth.username = Some(user.clone());
                auth.password = Some(password.read()?);
            }
            Self::Token(token) => auth.token = Some(token.read()?),
            Self::Nkey(path) | Self::Jwt(path) => {
                let text = read(path)?;
                let missing = |item| NatsError::file(path, format!("the file contains no {item}"));
                let key = text
                    .split_whitespace()
                    .find_map(|word| KeyPair::from_seed(word).ok());
                let key = key.ok_or_else(|| missing("NKey seed"))?;
                auth.signature = Some(key.sign(nonce).map_err(NatsError::new)?);
                if matches!(self, Self::Nkey(_)) {
                    auth.nkey = Some(key.public_key());
                } else {
                    // Every JWT starts with `{"` in base64.
                    let jwt = text.split_whitespace().find(|word| word.starts_with("eyJ"));
                    auth.jwt = Some(jwt.ok_or_else(|| missing("user JWT"))?.to_owned());
                }
            }
        }
        Ok(auth)
    }
}

impl Secret {
    fn read(&self) -> Result<String, NatsError> {
        match self {
            Self::Literal(secret) => Ok(secret.clone()),
            Self::File(path) => read(path),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

fn read(path: &Path) -> Result<String, NatsError> {
    match text::read(path)
        .map_err(|error| NatsError::file(path, error))?
        .trim_end()
    {
        "" => Err(NatsError::file(path, "the file is empty")),
        secret => Ok(secret.to_owned()),
    }
}
