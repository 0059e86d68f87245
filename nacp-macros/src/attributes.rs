//! Selects the attributes that generated items inherit.

use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote};
use syn::{AttrStyle, Attribute, LitStr, Meta};

use crate::conditional::Conditional;

/// Removes the attributes with these names, also from within `cfg_attr`.
pub(crate) fn extract(attributes: &mut Vec<Attribute>, names: &[&str]) -> Vec<Attribute> {
    let mut extracted = Vec::new();
    for source in std::mem::take(attributes) {
        for attribute in Conditional::flatten(&source.meta) {
            if attribute.is_one_of(names) {
                extracted.push(attribute.into_attribute(&source));
            } else {
                attributes.push(attribute.into_attribute(&source));
            }
        }
    }
    extracted
}

/// Copies the attributes with these names, each under its condition.
pub(crate) fn select(attributes: &[Attribute], names: &[&str]) -> TokenStream {
    let mut selected = extract(&mut attributes.to_vec(), names);
    // Those of a default body are inner attributes.
    for attribute in &mut selected {
        attribute.style = AttrStyle::Outer;
    }
    quote!(#(#selected)*)
}

/// Allows the lints that are allowed or expected. A copy of an `expect` would warn wherever its lint does not occur.
pub(crate) fn allowed(attributes: &[Attribute]) -> TokenStream {
    let mut allowed = select(attributes, &["allow"]);
    for attribute in attributes
        .iter()
        .flat_map(|it| Conditional::flatten(&it.meta))
    {
        if let (true, Meta::List(list)) = (attribute.is_one_of(&["expect"]), &attribute.meta) {
            let (condition, lints) = (attribute.condition(), &list.tokens);
            allowed.extend(quote!(#[cfg_attr(all(#condition), allow(#lints))]));
        }
    }
    allowed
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
