//! Selects the attributes that generated items inherit.

use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote};
use syn::{Attribute, LitStr};

pub(crate) fn is_one_of(attribute: &Attribute, names: &[&str]) -> bool {
    names.iter().any(|name| attribute.path().is_ident(name))
}

pub(crate) fn select(attributes: &[Attribute], names: &[&str]) -> TokenStream {
    let selected = attributes.iter().filter(|it| is_one_of(it, names));
    quote!(#(#selected)*)
}

/// Returns the first paragraph of the doc comments, as one line.
pub(crate) fn summary(attributes: &[Attribute]) -> Option<String> {
    let text = attributes
        .iter()
        .filter_map(doc)
        .collect::<Vec<_>>()
        .join("\n");
    let lines = text.trim().lines().map(str::trim);
    let paragraph: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    (!paragraph.is_empty()).then(|| paragraph.join(" "))
}

fn doc(attribute: &Attribute) -> Option<String> {
    let pair = attribute.meta.require_name_value().ok()?;
    let text: LitStr = syn::parse2(pair.value.to_token_stream()).ok()?;
    pair.path.is_ident("doc").then(|| text.value())
}
