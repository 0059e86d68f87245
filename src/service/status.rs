//! The statuses of an error type that does not derive `HttpStatus`. Only generated code uses this.

/// The derived items are inherent, and so take precedence over these.
pub trait WithoutStatus {
    /// All statuses that its values can have.
    const __NACP_STATUSES: &'static [u16] = &[409];

    /// Returns the status that this value names.
    fn __nacp_status(&self) -> Option<u16> {
        None
    }
}

impl<T> WithoutStatus for T {}
