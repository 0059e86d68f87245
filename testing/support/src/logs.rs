//! Captures the warnings and errors logged on the current thread.

use std::cell::RefCell;
use std::io::{self, Write};
use std::sync::Once;

thread_local! {
    static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

struct Capture;

impl Write for Capture {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES.with_borrow_mut(|lines| lines.push(String::from_utf8_lossy(line).into_owned()));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub fn capture() {
    // Thread-local subscribers of parallel tests would race on tracing's global callsite cache.
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        tracing_subscriber::fmt()
            .with_max_level(tracing::Level::WARN)
            .with_ansi(false)
            .with_writer(|| Capture)
            .init()
    });
    LINES.take();
}

#[track_caller]
pub fn assert_logged(words: &[&str]) {
    let lines = LINES.with_borrow(Clone::clone);
    assert!(
        lines
            .iter()
            .any(|line| words.iter().all(|word| line.contains(word))),
        "no line has {words:?}: {lines:#?}"
    );
}

pub fn count_logged(text: &str) -> usize {
    logged(text).len()
}

/// Returns the lines that contain a text.
pub fn logged(text: &str) -> Vec<String> {
    let lines = LINES.with_borrow(Clone::clone);
    lines.into_iter().filter(|it| it.contains(text)).collect()
}
