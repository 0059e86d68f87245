#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod attributes;
mod client;
mod conditional;
mod method;
mod parameter;
mod server;
mod service;
mod status;
mod typescript;

use proc_macro::TokenStream;

use crate::service::Service;

/// Turns a trait into a service. The module `nacp::service` lists the kinds of methods.
///
/// Each method is an `async fn` that takes `&self` and owned values, and returns a `Result`. For a trait `Files`, it generates:
///
/// - `Files::into_handlers(self)` and `Files::shared_handlers(self: Arc<Self>)`, for `Builder::handlers`.
/// - `FilesClient`, with the trait's methods and `new`, `any`, `local`, `with_timeout`, `with_header` and `with_headers_from`. A method of
///   the trait takes precedence over these, which remain available through `FilesClient::from(nacp::service::Client)`.
///
/// The method `size` is `Files.size` on the wire, and its argument is a map by parameter name. The first paragraph of its
/// documentation is its description. A request is not started if its caller has already given up.
///
/// Contexts and streams are recognized by the names `AbilityContext`, `JobContext`, `TypedContext<P>`, `Sender<T>` and `Receiver<T>`,
/// and a watch by the result `watch::Receiver<T>`, so an alias of one does not work.
///
/// | Option | Effect |
/// | --- | --- |
/// | `#[nacp::service(prefix = "fs")]` | The names are `fs.size` and so on. With `""` there is no prefix. |
/// | `#[nacp::service(cancel)]` | Drops a method at its current `await` when nobody waits for it, except in a job with a key. |
/// | `#[nacp::service(schema)]` | Declares JSON Schemas of arguments and results. It needs the feature `schema`. With the feature `typescript`, the client can also be printed for a page. |
/// | `#[nacp::service(crate = path)]` | Says where `nacp` is, if it is renamed or re-exported. |
/// | `#[nacp(name = "stat")]` on a method | Replaces the name after the prefix. |
/// | `#[nacp(cancel)]` or `#[nacp(cancel = false)]` on a method | Overrides the service's option. |
/// | `#[nacp(idempotent)]` on a call or a job | Says that running twice is harmless, so that generated clients may repeat it at another process. Over HTTP, such a call accepts a key. |
/// | `#[nacp(sequential)]` on a method | Runs each caller's requests one after another. |
/// | `#[nacp(resumable)]` on a download | Lets a drain interrupt it, because its clients `resume` it. Implies `cancel`. |
/// | `#[nacp(at_most = 2)]` on a job or a stream | Limits its concurrency. |
/// | `#[serde(…)]`, `#[schemars(…)]` or a doc comment on a parameter | Applies to its field in the argument. |
///
/// Each attribute also works within `cfg_attr`. Generated code inherits `cfg`, `deprecated`, and the lints that you `allow` or `expect`.
#[proc_macro_attribute]
pub fn service(options: TokenStream, item: TokenStream) -> TokenStream {
    match Service::parse(options.into(), item.into()) {
        Ok(service) => [server::generate(&service), client::generate(&service)]
            .into_iter()
            .map(TokenStream::from)
            .collect(),
        Err(error) => error.into_compile_error().into(),
    }
}

/// Gives each of a method's errors its status over HTTP, which is otherwise 409.
///
/// Put `#[status(404)]` on a variant, or on the type for all that have none. A status is between 400 and 599, but neither 429 nor 503,
/// which tell a client that nothing has run. It also applies to a stored outcome, and is listed in the OpenAPI document.
#[proc_macro_derive(HttpStatus, attributes(status))]
pub fn http_status(item: TokenStream) -> TokenStream {
    let generated = syn::parse(item).and_then(|input| status::generate(&input));
    generated
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}
