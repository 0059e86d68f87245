use nacp::HandlerError;

#[nacp::service(cancel)]
pub trait Greeter {
    /// Returns a greeting.
    async fn greet(&self, name: String) -> Result<String, HandlerError>;
}
