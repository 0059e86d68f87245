//! Generates the trait, with the methods that register its handlers.
//!
//! Local names start with two underscores: no hygiene keeps a user's constant or variant from turning a binding into a pattern.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{FnArg, Pat, TraitItem, parse_quote};

use crate::attributes::{select, summary};
use crate::method::Method;
use crate::parameter::Role;
use crate::service::{Service, Side};

pub(crate) fn generate(service: &Service) -> TokenStream {
    let (mut item, nacp, name) = (service.item.clone(), &service.nacp, &service.item.ident);
    let registrations = service.methods.iter().map(|it| registration(service, it));
    item.supertraits.push(parse_quote!(::core::marker::Send));
    item.supertraits.push(parse_quote!(::core::marker::Sync));
    item.supertraits.push(parse_quote!('static));
    item.items.extend(service.methods.iter().map(declaration));
    item.items.push(TraitItem::Verbatim(quote! {
        /// Returns a handler for each method, to add to an app.
        fn into_handlers(self) -> #nacp::Handlers where Self: ::core::marker::Sized {
            <Self as #name>::shared_handlers(::std::sync::Arc::new(self))
        }

        /// Returns the handlers of a value that has other owners, such as a second service.
        fn shared_handlers(self: ::std::sync::Arc<Self>) -> #nacp::Handlers {
            let __handlers = <#nacp::Handlers as ::core::default::Default>::default();
            #(#registrations)*
            __handlers.end_set()
        }
    }));
    quote!(#item)
}

/// Desugars `async fn`, which cannot require a `Send` future. Implementations can still use it.
fn declaration(method: &Method) -> TraitItem {
    let (mut item, result) = (method.item.clone(), &method.result);
    item.sig.asyncness = None;
    item.sig.output =
        parse_quote!(-> impl ::core::future::Future<Output = #result> + ::core::marker::Send);
    if let Some(body) = &mut item.default {
        *body = parse_quote!({ async move #body });
        return TraitItem::Fn(item);
    }
    // A signature that is copied from its implementation may have `mut`, which needs a body.
    for input in &mut item.sig.inputs {
        if let FnArg::Typed(parameter) = input
            && let Pat::Ident(binding) = &mut *parameter.pat
        {
            binding.mutability = None;
        }
    }
    TraitItem::Fn(item)
}

fn registration(service: &Service, method: &Method) -> TokenStream {
    let (nacp, name, attributes) = (&service.nacp, &method.wire_name, &method.item.attrs);
    let (arguments, closure) = (
        service.arguments(method, Side::Server),
        closure(service, method),
    );
    let mut handler =
        quote!((<::std::sync::Arc<Self> as ::core::clone::Clone>::clone(&self), #closure));
    if method.watched().is_some() {
        handler = quote!(#nacp::stream::watched(#handler));
    }
    if service.has_schemas {
        handler = quote!(#nacp::serving::with_schema(#handler));
    }
    let register = if method.is_job() {
        quote!(job)
    } else {
        quote!(ability)
    };
    let describe = summary(attributes).map(|text| quote!(.describe(#name, #text)));
    let cancel = service.cancels(method).then(|| quote!(.cancel_abandoned()));
    let sequential = method.is_sequential.then(|| quote!(.sequential()));
    let resumable = method.is_resumable.then(|| quote!(.resumable()));
    let idempotent = method.is_idempotent.then(|| quote!(.idempotent()));
    let at_most = method.at_most.as_ref().map(|runs| quote!(.at_most(#runs)));
    let (conditions, allowed) = (select(attributes, &["cfg"]), method.allowed());
    let is_deprecated = !select(attributes, &["deprecated"]).is_empty();
    let allow = is_deprecated.then(|| quote!(#[allow(deprecated)]));
    quote! {
        #conditions #allowed #allow
        let __handlers = {
            #arguments
            __handlers.#register(#name, #handler) #cancel #describe #sequential #resumable #idempotent #at_most
        };
    }
}

fn closure(service: &Service, method: &Method) -> TokenStream {
    let (nacp, service, name) = (&service.nacp, &service.item.ident, &method.item.sig.ident);
    let context = if method.is_job() {
        quote!(JobContext)
    } else {
        quote!(AbilityContext)
    };
    let input = method
        .data_of(Role::Input)
        .map(|item| quote!(__input: #nacp::stream::Receiver<#item>,));
    let output = method
        .data_of(Role::Output)
        .map(|item| quote!(__output: #nacp::stream::Sender<#item>,));
    let values = method.parameters.iter().map(|parameter| {
        let field = &parameter.name;
        match parameter.role {
            Role::Value => quote!(__arguments.#field),
            Role::AbilityContext => quote!(__context),
            Role::JobContext => quote!(::core::convert::From::from(__context)),
            Role::Input => quote!(__input),
            Role::Output => quote!(__output),
        }
    });
    let (ok, error) = method.result_types(nacp);
    // The client of an output stream has no place for a result.
    let check = output.is_some().then(|| quote! {
        #[diagnostic::on_unimplemented(message = "a method with a `Sender` must return `Result<(), _>`: send `{Self}` as an item instead")]
        trait __Unit { fn check() {} }
        impl __Unit for () {}
        <#ok as __Unit>::check();
    });
    let helper = quote!(#nacp::service::source_error);
    let value = quote!(<#error as #nacp::service::ServiceError>::Value);
    let restore = output.is_some().then(|| quote! {
        .map_err(|__error| {
            use #helper::NotAnError as _;
            #helper::restore(__error, #helper::Unbox::<#value>::unbox, #helper::Unbox::<#nacp::CallError<#value>>::unbox)
        })
    });
    quote! {
        |__service: ::std::sync::Arc<Self>, __context: #nacp::#context, __arguments: __Arguments, #input #output| async move {
            #check
            let __result: ::core::result::Result<#ok, #error> = <Self as #service>::#name(&*__service, #(#values),*).await;
            use #nacp::service::WithoutStatus as __WithoutStatus;
            // The import is otherwise unused if the error has statuses.
            let _ = <() as __WithoutStatus>::__NACP_STATUSES;
            // Only a use that names no associated type gets the trait's own message for a wrong error type.
            let _ = <#error as #nacp::service::ServiceError>::into_handler_error;
            __result #restore .map_err(|__error| <#error as #nacp::service::ServiceError>::with_status(__error, |__own| __own.__nacp_status()))
        }
    }
}
