use std::io;

use anstream::ColorChoice;
use terminal_size::{Height, Width, terminal_size_of};

use super::frame::{Frame, HEAD, Link, Reported};
use crate::escape::escaped;
use crate::ui::blocking::write_styled;
use crate::ui::cleanup::Cleanup;
use crate::ui::keys::Keys;
use crate::ui::output::table;

/// Switches to the alternate screen, hides the cursor and disables line wrapping.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";
const HOME: &str = "\x1b[H";
const CLEAR_LINE: &str = "\x1b[K";
const CLEAR_BELOW: &str = "\x1b[J";

/// The terminal's alternate screen. Dropping it restores the previous contents.
#[derive(Debug)]
pub(super) struct Screen {
    keys: Option<Keys>,
    _restore: Cleanup,
}

impl Screen {
    pub(super) fn open() -> io::Result<Self> {
        let screen = Self {
            keys: Keys::listen(),
            _restore: Cleanup::new(|| drop(write(LEAVE))),
        };
        write(ENTER)?;
        Ok(screen)
    }

    /// Waits for a key press; never completes if keys cannot be read.
    pub(super) async fn key(&mut self) -> char {
        match &mut self.keys {
            Some(keys) => keys.next().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn draw(&self, frame: &Frame) -> io::Result<()> {
        let (Width(columns), Height(rows)) =
            terminal_size_of(io::stdout()).unwrap_or((Width(80), Height(24)));
        let (own, count) = (escaped(&frame.own), frame.links.len());
        let links = if count == 1 { "link" } else { "links" };
        let quit = if self.keys.is_some() { "q" } else { "Ctrl-C" };
        let title = format!("nacp-cli top  {own}  {count} {links}  ({quit} quits)");
        let mut lines = vec![title, String::new()];
        let cells = frame.links.iter().map(Link::cells);
        lines.extend(table(HEAD.map(|(name, _)| name), cells, columns.into()));
        if !frame.reasons.is_empty() {
            lines.extend([String::new(), "REPORTED".to_owned()]);
        }
        for Reported { reason, count } in &frame.reasons {
            lines.push(format!("{count:>8}  {reason}"));
        }
        lines.truncate(rows.into());
        let text = lines.join(&format!("{CLEAR_LINE}\r\n"));
        write(&format!("{HOME}{text}{CLEAR_BELOW}"))
    }
}

/// Cursor movement is needed even when colours are off.
fn write(text: &str) -> io::Result<()> {
    write_styled(io::stdout().lock(), ColorChoice::Always, text.as_bytes())
}
