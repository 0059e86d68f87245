use std::fmt;
use std::fs::File;
use std::io;
use std::path::Path;

use crate::error::failure::Failure;
use crate::ui::output::Notes;
use crate::value::input::read_text;

/// A credential. It is shown nowhere.
#[derive(Clone)]
pub(crate) struct Secret(String);

/// Longer ones are something else.
const MAX_BYTES: u64 = 64 << 10;

impl Secret {
    pub(crate) const fn new(secret: String) -> Self {
        Self(secret)
    }

    /// Reads a secret without its trailing whitespace, and warns if the file is world-readable.
    ///
    /// # Errors
    ///
    /// If the file is unreadable, empty, too large or world-writable.
    pub(crate) fn from_file(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        let failure = |what: String| Failure::local("auth", format!("{shown}: {what}"));
        let file = File::open(path).map_err(|error| failure(error.to_string()))?;
        let mode = mode(&file).map_err(|error| failure(error.to_string()))?;
        let mut secret = read_text(file, MAX_BYTES).map_err(|error| failure(error.to_string()))?;
        secret.truncate(secret.trim_end().len());
        if secret.is_empty() {
            return Err(failure("the secret is empty".to_owned()));
        }
        if mode & 0o002 != 0 {
            return Err(failure("every user can change this secret".to_owned())
                .hint(format!("chmod 600 {shown}")));
        }
        // Not an error: Kubernetes and Docker mount secrets this way.
        if mode & 0o004 != 0 {
            Notes::DEFAULT.warning(format_args!(
                "every user can read the secret in {shown}; chmod 600 protects it"
            ));
        }
        Ok(Self(secret))
    }

    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[cfg(unix)]
fn mode(file: &File) -> io::Result<u32> {
    use std::os::unix::fs::PermissionsExt;
    Ok(file.metadata()?.permissions().mode())
}

/// Elsewhere the folder's own rights must do.
#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "as on the systems that can fail")]
fn mode(_: &File) -> io::Result<u32> {
    Ok(0o600)
}
