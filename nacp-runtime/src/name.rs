//! App ids generated from a name prefix.

use std::env;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use nacp_proto::AppId;

/// A generated id, such as `render/7f3a9c0144d2e6b1` for `render/*`, reserved by a file lock.
#[derive(Debug)]
pub struct ReservedId {
    /// The id, which is reserved until this value is dropped.
    pub app: AppId,
    _lock: File,
}

impl ReservedId {
    /// Reserves the id of an app that has exited, or generates a new one.
    ///
    /// # Errors
    ///
    /// Fails if the prefix is invalid, or `folder`, by default the user's state folder, cannot be used.
    pub fn new(kind: &AppId, folder: Option<&Path>) -> io::Result<Self> {
        let folder = folder.map_or_else(state_folder, Path::to_owned);
        let stem = kind.as_str().trim_end_matches('*');
        let own = stem.trim_end_matches('/').replace(['/', '\\'], "%");
        if matches!(own.as_str(), "" | "." | "..") {
            let error = "the prefix before `/*` must not be empty, `.` or `..`";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, error));
        }
        let folder = folder.join(if cfg!(windows) {
            windows_name(&own)
        } else {
            own
        });
        fs::create_dir_all(&folder)?;
        let mut known = Vec::new();
        for entry in fs::read_dir(&folder)? {
            known.extend(entry?.file_name().into_string());
        }
        known.sort_unstable();
        let known = known
            .into_iter()
            // File managers leave these in the folders that they show.
            .filter(|name| !name.starts_with('.') && name != "desktop.ini");
        for name in known.chain(std::iter::repeat_with(random)) {
            // Windows cannot lock a file that is open only for appending.
            let file = File::options()
                .create(true)
                .truncate(false)
                .write(true)
                .open(folder.join(&name))?;
            match file.try_lock() {
                Ok(()) => {
                    let app = AppId::new(format!("{stem}{name}")).map_err(io::Error::other)?;
                    return Ok(Self { app, _lock: file });
                }
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::ErrorKind::NotFound.into())
    }
}

/// Avoids reserved characters and device names such as `aux`. Prefixes that then share a folder still get distinct ids.
fn windows_name(prefix: &str) -> String {
    format!("_{}", prefix.replace(|it: char| !it.is_alphanumeric(), "_"))
}

/// Returns the state directory of this service or user.
fn state_folder() -> PathBuf {
    let of = |variable: &str| {
        let paths = env::var_os(variable)?;
        // A service may have several.
        let first = env::split_paths(&paths).next()?;
        (!first.as_os_str().is_empty()).then_some(first)
    };
    // On Windows only some shells set it, and the id must not depend on the shell.
    let home = || Some(of("HOME").filter(|_| !cfg!(windows))?.join(".local/state"));
    let folder = of("STATE_DIRECTORY")
        .or_else(|| of("XDG_STATE_HOME"))
        .or_else(home);
    let folder = folder.or_else(|| of("LOCALAPPDATA"));
    folder.unwrap_or_else(env::temp_dir).join("nacp")
}

fn random() -> String {
    let mut bytes = [0; 8];
    // If this fails, the file lock still prevents duplicate ids.
    let _ = getrandom::fill(&mut bytes);
    format!("{:016x}", u64::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_kind_has_its_names_elsewhere() {
        for kind in ["/*", "../*", "./*"] {
            let error = ReservedId::new(&AppId::new(kind).unwrap(), None).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{kind}");
        }
    }

    #[test]
    fn a_prefix_need_not_be_a_valid_file_name_on_windows() {
        let folder = tempfile::tempdir().unwrap();
        for kind in ["aux/*", "c:gpu/*", "what?/*", "v1./*"] {
            let kind = AppId::new(kind).unwrap();
            let name = ReservedId::new(&kind, Some(folder.path())).unwrap();
            assert_eq!(name.app.kind(), Some(kind));
        }
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 4);
    }

    #[test]
    fn the_files_of_a_file_manager_are_not_names() {
        let (folder, kind) = (tempfile::tempdir().unwrap(), AppId::new("a/*").unwrap());
        let draw = || ReservedId::new(&kind, Some(folder.path())).unwrap().app;
        let before = draw();
        let own = fs::read_dir(&folder).unwrap().next().unwrap().unwrap();
        File::create(own.path().join(".DS_Store")).unwrap();
        assert_eq!(draw(), before);
    }

    #[test]
    fn names_are_different_at_one_time_and_the_same_after_a_restart() {
        let folder = env::temp_dir().join(format!("nacp-names-{}", std::process::id()));
        let kind = AppId::new("render/*").unwrap();
        let draw = || ReservedId::new(&kind, Some(&folder)).unwrap();
        let (one, other) = (draw(), draw());
        assert_eq!(one.app.kind(), Some(kind.clone()));
        assert_ne!(one.app, other.app);
        let before = one.app.clone();
        drop(one);
        assert_eq!(draw().app, before);
        drop(other);
        fs::remove_dir_all(folder).unwrap();
    }
}
