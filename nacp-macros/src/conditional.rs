//! Looks into `cfg_attr`, which the compiler evaluates within a trait only after the macro has run.

use proc_macro2::{TokenStream, TokenTree};
use quote::quote;
use syn::parse::{Parse as _, ParseStream};
use syn::{Attribute, Meta, Result, Token, parse_quote};

/// One attribute, with the conditions of each `cfg_attr` around it.
pub(crate) struct Conditional {
    conditions: Vec<TokenStream>,
    pub(crate) meta: Meta,
}

impl Conditional {
    /// Returns the attributes within a `cfg_attr`, or any other as it is. The compiler reports a malformed one.
    pub(crate) fn flatten(meta: &Meta) -> Vec<Self> {
        let list = meta
            .require_list()
            .ok()
            .filter(|it| it.path.is_ident("cfg_attr"));
        let inner = list.and_then(|list| list.parse_args_with(Self::parse_arguments).ok());
        inner.unwrap_or_else(|| {
            vec![Self {
                conditions: Vec::new(),
                meta: meta.clone(),
            }]
        })
    }

    fn parse_arguments(input: ParseStream<'_>) -> Result<Vec<Self>> {
        let mut condition = TokenStream::new();
        while input.parse::<Option<Token![,]>>()?.is_none() {
            condition.extend([input.parse::<TokenTree>()?]);
        }
        let metas = input.parse_terminated(Meta::parse, Token![,])?;
        let mut inner: Vec<_> = metas.iter().flat_map(Self::flatten).collect();
        for attribute in &mut inner {
            attribute.conditions.push(condition.clone());
        }
        Ok(inner)
    }

    pub(crate) fn is_one_of(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.meta.path().is_ident(name))
    }

    pub(crate) fn condition(&self) -> Option<TokenStream> {
        match self.conditions.as_slice() {
            [] => None,
            [one] => Some(one.clone()),
            several => Some(quote!(all(#(#several),*))),
        }
    }

    /// Returns it with the style and the position of the attribute that it came from.
    pub(crate) fn into_attribute(self, source: &Attribute) -> Attribute {
        let mut attribute = source.clone();
        attribute.meta = match (self.condition(), self.meta) {
            (Some(condition), meta) => parse_quote!(cfg_attr(#condition, #meta)),
            (None, meta) => meta,
        };
        attribute
    }
}
