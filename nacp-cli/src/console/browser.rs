use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;

use directories::ProjectDirs;

/// The file that has led the browser to the page, removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Opened(PathBuf);

/// Opens a page in the user's browser, passing the URL in a private file because other users can
/// see command lines. Returns `None` on failure.
pub(crate) fn open(url: &str) -> Option<Opened> {
    let folders = ProjectDirs::from("", "", "nacp-cli")?;
    fs::create_dir_all(folders.cache_dir()).ok()?;
    let name = format!("console-{}.html", std::process::id());
    let path = folders.cache_dir().join(name);
    // One that a process of this number has left that was killed.
    let _ = fs::remove_file(&path);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(&path).ok()?;
    let opened = Opened(path);
    let page = format!("<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={url}\">");
    file.write_all(page.as_bytes()).ok()?;
    open::that_detached(&opened.0).ok()?;
    Some(opened)
}

impl Drop for Opened {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
