//! Tells a method's values from its context and its streams.

use proc_macro2::TokenStream;
use syn::{Attribute, Error, GenericArgument, Ident, Pat, PatType, PathArguments, Result, Type};

use crate::attributes::{allowed, extract};

pub(crate) struct Parameter {
    pub(crate) name: Ident,
    pub(crate) role: Role,
    /// The type of a value, of a stream's items, or of a job's progress.
    pub(crate) data: Type,
    /// The attributes of its field in the argument.
    pub(crate) attributes: Vec<Attribute>,
    pub(crate) allowed: TokenStream,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Value,
    AbilityContext,
    JobContext,
    Input,
    Output,
}

impl Parameter {
    /// Removes the attributes that are valid only on a field.
    pub(crate) fn parse(parameter: &mut PatType, nacp: &syn::Path) -> Result<Self> {
        let ty = ungrouped(&parameter.ty);
        let (name, arguments) = last_segment(ty).unwrap_or_default();
        let (role, data) = match (name.as_str(), arguments.as_slice()) {
            ("AbilityContext", []) => (Role::AbilityContext, ty.clone()),
            ("JobContext", []) => (Role::JobContext, syn::parse_quote!(#nacp::Payload)),
            ("TypedContext", &[progress]) => (Role::JobContext, progress.clone()),
            ("Receiver", &[item]) => (Role::Input, item.clone()),
            ("Sender", &[item]) => (Role::Output, item.clone()),
            _ => (Role::Value, ty.clone()),
        };
        if matches!(ty, Type::Reference(_) | Type::ImplTrait(_)) {
            return Err(Error::new_spanned(
                ty,
                "a parameter needs an owned, concrete type, such as `String` for `&str`",
            ));
        }
        if let Some(cfg) = parameter.attrs.iter().find(|it| it.path().is_ident("cfg")) {
            return Err(Error::new_spanned(cfg, "put `cfg` on the whole method"));
        }
        let name = if let Pat::Ident(binding) = &*parameter.pat {
            binding.ident.clone()
        } else if role == Role::Value {
            return Err(Error::new_spanned(
                &parameter.pat,
                "a parameter needs a name, which is its key on the wire: move the pattern to the implementation",
            ));
        } else {
            quote::format_ident!("__input")
        };
        let attributes = extract(&mut parameter.attrs, &["doc", "serde", "schemars"]);
        Ok(Self {
            name,
            role,
            data,
            attributes,
            allowed: allowed(&parameter.attrs),
        })
    }
}

/// Returns the name and the type arguments with which a path ends.
pub(crate) fn last_segment(ty: &Type) -> Option<(String, Vec<&Type>)> {
    let Type::Path(path) = ungrouped(ty) else {
        return None;
    };
    let (segment, mut types) = (path.path.segments.last()?, Vec::new());
    if let PathArguments::AngleBracketed(arguments) = &segment.arguments {
        for argument in &arguments.args {
            if let GenericArgument::Type(ty) = argument {
                types.push(ty);
            }
        }
    }
    Some((segment.ident.to_string(), types))
}

/// A type that has passed through `macro_rules!` is in invisible brackets.
pub(crate) fn ungrouped(mut ty: &Type) -> &Type {
    while let Type::Group(group) = ty {
        ty = &group.elem;
    }
    ty
}
