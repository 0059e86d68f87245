use nacp::HandlerError;

#[nacp::service]
pub trait Greeter {
    /// Returns a greeting.
    async fn greet(&self, name: String) -> Result<String, HandlerError>;
}
