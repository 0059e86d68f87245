//! Reads and checks a service's trait.

use proc_macro2::TokenStream;
use quote::quote;
use syn::ext::IdentExt as _;
use syn::meta::ParseNestedMeta;
use syn::parse::Parser as _;
use syn::{Error, ItemTrait, LitStr, Path, Result, TraitItem, TraitItemFn, parse_quote};

use crate::attributes::select;
use crate::method::{Method, configurations};
use crate::parameter::Role;

pub(crate) struct Service {
    /// The trait, without its methods.
    pub(crate) item: ItemTrait,
    pub(crate) methods: Vec<Method>,
    pub(crate) nacp: Path,
    pub(crate) has_schemas: bool,
    cancels: bool,
    prefix: String,
}

/// Which side an argument's struct is for.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Client,
    Server,
}

impl Service {
    pub(crate) fn parse(options: TokenStream, item: TokenStream) -> Result<Self> {
        let item: ItemTrait = syn::parse2(item)?;
        if !item.generics.params.is_empty() {
            return Err(Error::new_spanned(
                item.generics,
                "a service cannot be generic, though the type that implements it can",
            ));
        }
        let mut service = Self {
            prefix: item.ident.unraw().to_string(),
            item,
            methods: Vec::new(),
            nacp: parse_quote!(::nacp),
            has_schemas: false,
            cancels: false,
        };
        syn::meta::parser(|option| service.set(&option)).parse2(options)?;
        for item in std::mem::take(&mut service.item.items) {
            let TraitItem::Fn(item) = item else {
                return Err(Error::new_spanned(item, "a service has only methods"));
            };
            for item in configurations(item) {
                service.add(item)?;
            }
        }
        Ok(service)
    }

    fn set(&mut self, option: &ParseNestedMeta<'_>) -> Result<()> {
        if option.path.is_ident("prefix") {
            self.prefix = option.value()?.parse::<LitStr>()?.value();
        } else if option.path.is_ident("schema") {
            self.has_schemas = true;
        } else if option.path.is_ident("cancel") {
            self.cancels = true;
        } else if option.path.is_ident("crate") {
            self.nacp = option.value()?.parse()?;
        } else {
            return Err(option.error("expected `prefix`, `schema`, `cancel` or `crate`"));
        }
        Ok(())
    }

    fn add(&mut self, item: TraitItemFn) -> Result<()> {
        let method = Method::parse(item, &self.prefix, &self.nacp)?;
        // Different conditions may exclude each other. If they do not, the app reports the duplicate when it starts.
        let key = |it: &Method| {
            (
                it.wire_name.clone(),
                select(&it.item.attrs, &["cfg"]).to_string(),
            )
        };
        if self.methods.iter().any(|other| key(other) == key(&method)) {
            let mistake = format!("two methods are named `{}` on the wire", method.wire_name);
            return Err(Error::new_spanned(method.item.sig.ident, mistake));
        }
        self.methods.push(method);
        Ok(())
    }

    pub(crate) fn cancels(&self, method: &Method) -> bool {
        method.cancels.unwrap_or(self.cancels)
    }

    /// Defines `__Arguments`, which has a field for each value that the method takes.
    pub(crate) fn arguments(&self, method: &Method, side: Side) -> TokenStream {
        let (nacp, name) = (&self.nacp, &method.wire_name);
        let (derives, kept): (_, &[&str]) = match side {
            Side::Client => (quote!(#[derive(__serde::Serialize)]), &["serde"]),
            Side::Server if self.has_schemas => (
                quote! {
                    use #nacp::schemars as __schemars;
                    #[derive(__serde::Deserialize, __schemars::JsonSchema)]
                    #[schemars(crate = "__schemars")]
                },
                &["doc", "serde", "schemars"],
            ),
            Side::Server => (quote!(#[derive(__serde::Deserialize)]), &["serde"]),
        };
        let fields = method.with_role(Role::Value).map(|it| {
            let (attributes, name, ty) = (select(&it.attributes, kept), &it.name, &it.data);
            quote!(#attributes #name: #ty)
        });
        let expected = format!("a map with the parameters of `{name}`");
        // The derives take their crate as a string, which cannot hold `$crate`.
        quote! {
            use #nacp::service::serde as __serde;
            #derives
            #[serde(crate = "__serde", rename = #name, expecting = #expected)]
            struct __Arguments { #(#fields),* }
        }
    }
}
