//! Names that a user attaches to a job, checked against a hub's limits before anything is sent.

pub(crate) fn concurrency_key(text: &str) -> Result<String, String> {
    bounded(text, 256)
}

pub(crate) fn batch(text: &str) -> Result<String, String> {
    bounded(text, 128)
}

pub(crate) fn bounded(text: &str, max: usize) -> Result<String, String> {
    if (1..=max).contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!("must have 1 to {max} bytes"))
}
