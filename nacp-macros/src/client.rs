//! Generates the client, which gives names and types to a `nacp::service::Client`.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt as _;
use syn::{Ident, Path};

use crate::attributes::{allowed, select};
use crate::method::{Kind, Method};
use crate::parameter::Role;
use crate::service::{Service, Side};

pub(crate) fn generate(service: &Service) -> TokenStream {
    let (nacp, visibility, name) = (&service.nacp, &service.item.vis, service.item.ident.unraw());
    let client = format_ident!("{name}Client");
    let doc = format!("A client for the service [`{name}`]. Clones are cheap.");
    let allowed = allowed(&service.item.attrs);
    let is_free = |name| {
        service
            .methods
            .iter()
            .all(|it| it.item.sig.ident.unraw() != name)
    };
    let helpers = helpers(service)
        .into_iter()
        .filter_map(|(name, code)| is_free(name).then_some(code));
    let methods = service.methods.iter().map(|it| method(service, it));
    let tower = tower(nacp, &client);
    let description = service
        .has_schemas
        .then(|| crate::typescript::generate(service, &client));
    // A program that only serves uses none of this.
    quote! {
        #[doc = #doc]
        #[derive(::core::fmt::Debug, ::core::clone::Clone)]
        #[must_use]
        #[allow(dead_code)]
        #allowed
        #visibility struct #client(#nacp::service::Client);

        #[allow(dead_code)]
        #allowed
        impl #client {
            #(#helpers)*
            #(#methods)*
        }

        impl ::core::convert::From<#nacp::service::Client> for #client {
            fn from(__client: #nacp::service::Client) -> Self {
                Self(__client)
            }
        }

        // This crate's own features would also follow the build-dependencies on `nacp`.
        #nacp::service::if_tower! { #tower }
        #nacp::service::if_typescript! { #description }
    }
}

/// The underscores keep a user's constant or variant from turning a parameter into a pattern.
fn helpers(service: &Service) -> [(&'static str, TokenStream); 6] {
    let (nacp, visibility, name) = (&service.nacp, &service.item.vis, &service.item.ident);
    let text = quote!(impl ::core::convert::Into<::std::string::String>);
    let new = quote! {
        /// Creates a client for the given app, without connecting. An invalid id fails each request.
        #visibility fn new(_app: &#nacp::NApp, _to: impl #nacp::IntoAppId) -> Self {
            Self(#nacp::service::Client::new(_app, _to))
        }
    };
    let any = quote! {
        /// Creates a client that sends each request to any app that serves it.
        #visibility fn any(_app: &#nacp::NApp) -> Self {
            Self(#nacp::service::Client::any(_app))
        }
    };
    let local = quote! {
        /// Serves an implementation in memory, and returns a connected client for tests.
        ///
        /// # Errors
        ///
        /// Fails if a method has a reserved name.
        #visibility async fn local(_service: impl #name) -> ::std::io::Result<Self> {
            #nacp::service::Client::local(#name::into_handlers(_service)).await.map(Self)
        }
    };
    let with_timeout = quote! {
        /// Sets the timeout of each request that sets none, whole streams and jobs included. By default there is no limit.
        #visibility fn with_timeout(self, _limit: ::core::time::Duration) -> Self {
            Self(self.0.with_timeout(_limit))
        }
    };
    let with_header = quote! {
        /// Adds a header to each request.
        #visibility fn with_header(self, _name: #text, _value: #text) -> Self {
            Self(self.0.with_header(_name, _value))
        }
    };
    let with_headers_from = quote! {
        /// Adds the headers that an async function returns to each request, such as a token that expires.
        #visibility fn with_headers_from<F: #nacp::service::HeaderFuture>(
            self,
            _function: impl ::core::ops::Fn() -> F + ::core::marker::Send + ::core::marker::Sync + 'static,
        ) -> Self {
            Self(self.0.with_headers_from(_function))
        }
    };
    [
        ("new", new),
        ("any", any),
        ("local", local),
        ("with_timeout", with_timeout),
        ("with_header", with_header),
        ("with_headers_from", with_headers_from),
    ]
}

fn method(service: &Service, method: &Method) -> TokenStream {
    let (nacp, visibility) = (&service.nacp, &service.item.vis);
    let (name, wire_name) = (&method.item.sig.ident, &method.wire_name);
    let attributes = select(&method.item.attrs, &["doc", "cfg", "deprecated"]);
    let allowed = method.allowed();
    let parameters = method.parameters.iter().filter_map(|parameter| {
        let (name, ty) = (&parameter.name, &parameter.data);
        match parameter.role {
            Role::Value => Some(quote!(#name: #ty)),
            Role::Input => Some(quote!(#name: impl #nacp::service::Source<#ty>)),
            Role::AbilityContext | Role::JobContext | Role::Output => None,
        }
    });
    let [values, input] =
        [Role::Value, Role::Input].map(|role| method.with_role(role).map(|it| &it.name));
    let (ok, error) = method.result_types(nacp);
    let (send, returned) = match method.kind() {
        Kind::Call => (quote!(request), quote!(MethodCall<#ok, #error>)),
        Kind::Job { progress } => (quote!(job), quote!(JobCall<#ok, #progress, #error>)),
        Kind::Upload { .. } => (quote!(upload), quote!(Upload<#ok, #error>)),
        Kind::Download { output } => (quote!(download), quote!(Download<#output, #error>)),
        Kind::Duplex { output, .. } => (quote!(duplex), quote!(Download<#output, #error>)),
        Kind::Watch { value } => (quote!(watch), quote!(Watch<#value, #error>)),
    };
    let is_job = matches!(method.kind(), Kind::Job { .. });
    let abort = (service.cancels(method) && is_job).then(|| quote!(.abort_on_drop()));
    let idempotent = method.is_idempotent.then(|| quote!(.idempotent()));
    let arguments = service.arguments(method, Side::Client);
    quote! {
        #attributes #allowed
        #visibility fn #name(&self, #(#parameters),*) -> #nacp::service::#returned {
            #arguments
            self.0.#send(#wire_name, &__Arguments { #(#values),* }, #(#input)*) #abort #idempotent
        }
    }
}

fn tower(nacp: &Path, client: &Ident) -> TokenStream {
    let call = quote!(#nacp::service::MethodCall<R, E>);
    let service = quote!(#nacp::service::tower_service::Service<#call>);
    quote! {
        impl<R: #nacp::service::serde::de::DeserializeOwned, E: #nacp::service::ServiceError> #service for #client {
            type Response = R;
            type Error = #nacp::CallError<E::Value>;
            type Future = #call;

            fn poll_ready(&mut self, __cx: &mut ::core::task::Context<'_>) -> ::core::task::Poll<::core::result::Result<(), Self::Error>> {
                <_ as #service>::poll_ready(&mut self.0, __cx)
            }

            fn call(&mut self, __call: #call) -> #call {
                <_ as #service>::call(&mut self.0, __call)
            }
        }
    }
}
