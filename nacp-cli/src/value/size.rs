use bytesize::ByteSize;

/// Parses a number of bytes, or a size such as `2GiB` or `500 MB`.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    match text.trim().parse() {
        // The parser saturates.
        Ok(ByteSize(bytes)) if bytes > 0 && bytes < u64::MAX => Ok(bytes),
        Ok(_) | Err(_) => Err("expected a size above zero, such as 512MiB or 2GB".to_owned()),
    }
}
