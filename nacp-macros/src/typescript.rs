//! Generates the description of a service, from which `nacp::typescript::module` prints its client.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ext::IdentExt as _;
use syn::{Attribute, Ident};

use crate::attributes::{allowed, select};
use crate::method::{Kind, Method};
use crate::parameter::Role;
use crate::service::{Service, Side};

pub(crate) fn generate(service: &Service, client: &Ident) -> TokenStream {
    let (nacp, name) = (&service.nacp, service.item.ident.unraw().to_string());
    let (docs, allowed) = (docs(&service.item.attrs), allowed(&service.item.attrs));
    let methods = service.methods.iter().map(|it| method(service, it));
    quote! {
        // The structs of arguments are never built.
        #[allow(dead_code)]
        #allowed
        impl #nacp::typescript::Services for #client {
            fn services() -> ::std::vec::Vec<#nacp::typescript::generated::Service> {
                use #nacp::typescript::generated::{self as __typescript, WithoutSchema as __WithoutSchema};
                use #nacp::service::WithoutStatus as __WithoutStatus;
                // The imports are otherwise unused if every type has a schema, or every error its statuses.
                let _ = (<__typescript::Probe<()> as __WithoutSchema>::shape, <() as __WithoutStatus>::__NACP_STATUSES);
                let __service = __typescript::Service::new(#name).docs(#docs);
                #(#methods)*
                ::std::vec![__service]
            }
        }
    }
}

fn method(service: &Service, method: &Method) -> TokenStream {
    let (nacp, attributes) = (&service.nacp, &method.item.attrs);
    let (name, wire_name) = (method.item.sig.ident.unraw().to_string(), &method.wire_name);
    let (ok, error) = method.result_types(nacp);
    let result = shape(&ok, &ok);
    let own_error = quote!(<#error as #nacp::service::ServiceError>::Value);
    let error = shape(&own_error, &error);
    let item = |item| shape(item, item);
    let kind = match method.kind() {
        Kind::Call => quote!(Call { result: #result }),
        Kind::Job { progress } => {
            let progress = item(progress);
            quote!(Job { progress: #progress, result: #result })
        }
        Kind::Upload { input } => {
            let input = item(input);
            quote!(Upload { input: #input, result: #result })
        }
        Kind::Download { output } => {
            let output = item(output);
            quote!(Download { output: #output })
        }
        Kind::Duplex { input, output } => {
            let (input, output) = (item(input), item(output));
            quote!(Duplex { input: #input, output: #output })
        }
        Kind::Watch { value } => {
            let value = item(value);
            quote!(Watch { value: #value })
        }
    };
    let raw_bytes = match method.kind() {
        Kind::Upload { input: item } | Kind::Download { output: item } => {
            Some(quote!(.raw_bytes(__typescript::is_bytes::<#item>())))
        }
        Kind::Call | Kind::Job { .. } | Kind::Duplex { .. } | Kind::Watch { .. } => None,
    };
    let arguments = method.with_role(Role::Value).next().map(|_| {
        let definition = service.arguments(method, Side::Server);
        quote!(.arguments({ #definition __typescript::Shape::inline::<__Arguments>() }))
    });
    let is_deprecated = !select(attributes, &["deprecated"]).is_empty();
    let deprecated = is_deprecated.then(|| quote!(.deprecated()));
    let idempotent = method.is_idempotent.then(|| quote!(.idempotent()));
    let allow = is_deprecated.then(|| quote!(#[allow(deprecated)]));
    let (conditions, allowed, docs) = (
        select(attributes, &["cfg"]),
        method.allowed(),
        docs(attributes),
    );
    quote! {
        #conditions #allowed #allow
        let __service = __service.method(
            __typescript::Method::new(#name, #wire_name, __typescript::Kind::#kind).error(#error).docs(#docs)
                .statuses(<#own_error>::__NACP_STATUSES) #raw_bytes #arguments #deprecated #idempotent
        );
    }
}

fn shape(of: &impl ToTokens, written: &impl ToTokens) -> TokenStream {
    // The spaces between tokens depend on the compiler's version.
    let written = written
        .to_token_stream()
        .to_string()
        .replace([' ', '\n'], "");
    quote!(__typescript::Probe::<#of>::NEW.shape(#written))
}

/// Returns an expression for the whole doc comment, whose lines may come from macros.
fn docs(attributes: &[Attribute]) -> TokenStream {
    let docs = attributes.iter().filter(|it| it.path().is_ident("doc"));
    let lines = docs.filter_map(|it| Some(&it.meta.require_name_value().ok()?.value));
    quote!(::core::concat!(#(#lines, "\n"),*))
}
