//! Derives the HTTP status of each of a method's errors.
//!
//! The items are inherent, and so take precedence over those of `nacp::service::WithoutStatus`, which every type has.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, Data, DeriveInput, Error, LitInt, Result};

/// That of an error that names none.
const CONFLICT: u16 = 409;

pub(crate) fn generate(input: &DeriveInput) -> Result<TokenStream> {
    let default = status_of(&input.attrs)?.unwrap_or(CONFLICT);
    let (mut statuses, mut arms) = (BTreeSet::new(), Vec::new());
    if let Data::Enum(data) = &input.data {
        for variant in &data.variants {
            let (name, status) = (&variant.ident, status_of(&variant.attrs)?);
            let status = status.unwrap_or(default);
            statuses.insert(status);
            arms.push(quote!(Self::#name { .. } => #status));
        }
    } else {
        statuses.insert(default);
        arms.push(quote!(_ => #default));
    }
    let (name, (generics, arguments, bounds)) = (&input.ident, input.generics.split_for_impl());
    Ok(quote! {
        #[automatically_derived]
        impl #generics #name #arguments #bounds {
            #[doc(hidden)]
            pub const __NACP_STATUSES: &'static [u16] = &[#(#statuses),*];

            #[doc(hidden)]
            pub const fn __nacp_status(&self) -> ::core::option::Option<u16> {
                ::core::option::Option::Some(match *self { #(#arms,)* })
            }
        }
    })
}

fn status_of(attributes: &[Attribute]) -> Result<Option<u16>> {
    let mut given = attributes.iter().filter(|it| it.path().is_ident("status"));
    let Some(attribute) = given.next() else {
        return Ok(None);
    };
    let mistake = match attribute.parse_args::<LitInt>()?.base10_parse()? {
        _ if given.next().is_some() => "an error has one status",
        429 | 503 => {
            "429 and 503 tell a client that nothing has run, so that it retries: choose another status, or shed the request in middleware"
        }
        status @ 400..600 => return Ok(Some(status)),
        _ => "the status of an error is between 400 and 599",
    };
    Err(Error::new_spanned(attribute, mistake))
}
