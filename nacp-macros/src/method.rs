//! Reads and checks one method of a service.

use proc_macro2::TokenStream;
use quote::quote_spanned;
use syn::ext::IdentExt as _;
use syn::meta::ParseNestedMeta;
use syn::spanned::Spanned as _;
use syn::{
    Error, Expr, FnArg, LitBool, LitStr, Path, ReceiverKind, Result, ReturnType, Safety, Signature,
    Token, TraitItemFn, Type, parse_quote,
};

use crate::attributes::{allowed, extract};
use crate::conditional::Conditional;
use crate::parameter::{Parameter, Role, last_segment, ungrouped};

pub(crate) struct Method {
    /// The declaration, without the attributes that the macro consumes.
    pub(crate) item: TraitItemFn,
    pub(crate) wire_name: String,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) result: Type,
    pub(crate) is_sequential: bool,
    pub(crate) is_resumable: bool,
    pub(crate) is_idempotent: bool,
    /// Overrides the service's option.
    pub(crate) cancels: Option<bool>,
    pub(crate) at_most: Option<Expr>,
}

/// How a method is called, with the types of what it exchanges beside its argument and its result.
pub(crate) enum Kind<'a> {
    Call,
    Job { progress: &'a Type },
    Upload { input: &'a Type },
    Download { output: &'a Type },
    Duplex { input: &'a Type, output: &'a Type },
    Watch { value: &'a Type },
}

impl Method {
    pub(crate) fn parse(mut item: TraitItemFn, prefix: &str, nacp: &Path) -> Result<Self> {
        let result = check_signature(&item.sig)?.clone();
        let options: Vec<_> = item
            .attrs
            .extract_if(.., |it| it.path().is_ident("nacp"))
            .collect();
        let parameters = item.sig.inputs.iter_mut().filter_map(|input| match input {
            FnArg::Typed(parameter) => Some(Parameter::parse(parameter, nacp)),
            FnArg::Receiver(_) => None,
        });
        let mut method = Self {
            parameters: parameters.collect::<Result<_>>()?,
            wire_name: item.sig.ident.unraw().to_string(),
            item,
            result,
            is_sequential: false,
            is_resumable: false,
            is_idempotent: false,
            cancels: None,
            at_most: None,
        };
        for attribute in options {
            attribute.parse_nested_meta(|option| method.set(&option))?;
        }
        if !prefix.is_empty() {
            method.wire_name = format!("{prefix}.{}", method.wire_name);
        }
        method.check_roles()?;
        Ok(method)
    }

    fn set(&mut self, option: &ParseNestedMeta<'_>) -> Result<()> {
        if option.path.is_ident("name") {
            self.wire_name = option.value()?.parse::<LitStr>()?.value();
        } else if option.path.is_ident("sequential") {
            self.is_sequential = true;
        } else if option.path.is_ident("resumable") {
            self.is_resumable = true;
        } else if option.path.is_ident("idempotent") {
            self.is_idempotent = true;
        } else if option.path.is_ident("cancel") {
            self.cancels =
                Some(!option.input.peek(Token![=]) || option.value()?.parse::<LitBool>()?.value);
        } else if option.path.is_ident("at_most") {
            self.at_most = Some(option.value()?.parse()?);
        } else {
            return Err(option.error(
                "expected `name`, `idempotent`, `sequential`, `resumable`, `cancel` or `at_most`",
            ));
        }
        Ok(())
    }

    fn check_roles(&self) -> Result<()> {
        let count = |role| self.with_role(role).count();
        let contexts = count(Role::AbilityContext) + count(Role::JobContext);
        let mistake = if contexts > 1 || count(Role::Input) > 1 || count(Role::Output) > 1 {
            "a method takes at most one context, one `Receiver` and one `Sender`"
        } else if self.watched().is_some()
            && count(Role::Input) + count(Role::Output) + count(Role::AbilityContext) > 0
        {
            "a method that returns a `watch::Receiver` takes only values and a `JobContext`"
        } else if self.watched().is_some() && self.cancels == Some(false) {
            "a method that returns a `watch::Receiver` is always cancelled when its client leaves"
        } else if self.is_resumable && !matches!(self.kind(), Kind::Download { .. }) {
            "only a download can be `resumable`: take a `Sender`, and no `Receiver`"
        } else if self.is_resumable && self.cancels == Some(false) {
            "a `resumable` method is always cancelled when its client leaves"
        } else if self.is_idempotent && !matches!(self.kind(), Kind::Call | Kind::Job { .. }) {
            "only a call or a job can be `idempotent`, since a stream is never repeated"
        } else if self.is_job() && count(Role::AbilityContext) > 0 {
            "a method with a stream is a job: take a `JobContext` instead of the `AbilityContext`"
        } else if self.at_most.is_some() && !self.is_job() {
            "`at_most` limits only jobs: take a `JobContext`, or limit calls with middleware"
        } else {
            return Ok(());
        };
        Err(Error::new_spanned(&self.item.sig, mistake))
    }

    /// Allows the lints that the method or one of its parameters allows or expects.
    pub(crate) fn allowed(&self) -> TokenStream {
        let mut allowed = allowed(&self.item.attrs);
        allowed.extend(self.parameters.iter().map(|it| it.allowed.clone()));
        allowed
    }

    pub(crate) fn with_role(&self, role: Role) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(move |it| it.role == role)
    }

    pub(crate) fn data_of(&self, role: Role) -> Option<&Type> {
        Some(&self.with_role(role).next()?.data)
    }

    /// Returns `T` if the method succeeds with a `watch::Receiver<T>`. A bare `Receiver<T>` may be the user's own data.
    pub(crate) fn watched(&self) -> Option<&Type> {
        let ok = *last_segment(&self.result)?.1.first()?;
        let Type::Path(path) = ungrouped(ok) else {
            return None;
        };
        let (module, (name, arguments)) =
            (path.path.segments.iter().nth_back(1)?, last_segment(ok)?);
        arguments
            .first()
            .copied()
            .filter(|_| module.ident == "watch" && name == "Receiver")
    }

    pub(crate) fn kind(&self) -> Kind<'_> {
        match [Role::Input, Role::Output, Role::JobContext].map(|role| self.data_of(role)) {
            _ if let Some(value) = self.watched() => Kind::Watch { value },
            [Some(input), Some(output), _] => Kind::Duplex { input, output },
            [None, Some(output), _] => Kind::Download { output },
            [Some(input), None, _] => Kind::Upload { input },
            [None, None, Some(progress)] => Kind::Job { progress },
            [None, None, None] => Kind::Call,
        }
    }

    pub(crate) fn is_job(&self) -> bool {
        !matches!(self.kind(), Kind::Call)
    }

    /// Returns the types of success and failure: as they are written if possible, since they appear in the client's documentation.
    pub(crate) fn result_types(&self, nacp: &Path) -> (TokenStream, TokenStream) {
        let (result, span) = (&self.result, self.result.span());
        if let Some((name, arguments)) = last_segment(result)
            && let ("Result", [ok, error]) = (name.as_str(), arguments.as_slice())
        {
            return (quote_spanned!(span=> #ok), quote_spanned!(span=> #error));
        }
        let parts = quote_spanned!(span=> <#result as #nacp::service::MethodResult>);
        (
            quote_spanned!(span=> #parts::Ok),
            quote_spanned!(span=> #parts::Err),
        )
    }
}

/// Returns a declaration for each combination of its conditional options, under the `cfg` that selects that combination.
pub(crate) fn configurations(mut item: TraitItemFn) -> Vec<TraitItemFn> {
    let options = extract(&mut item.attrs, &["nacp"]);
    let mut items = vec![item];
    for option in options.iter().flat_map(|it| Conditional::flatten(&it.meta)) {
        let (condition, meta) = (option.condition(), &option.meta);
        for mut item in std::mem::take(&mut items) {
            if let Some(condition) = &condition {
                let mut without = item.clone();
                without.attrs.push(parse_quote!(#[cfg(not(#condition))]));
                items.push(without);
                item.attrs.push(parse_quote!(#[cfg(#condition)]));
            }
            item.attrs.push(parse_quote!(#[#meta]));
            items.push(item);
        }
    }
    items
}

/// Returns the result type of a valid signature.
fn check_signature(signature: &Signature) -> Result<&Type> {
    let receiver = signature.receiver().map(|receiver| &receiver.kind);
    let name = signature.ident.unraw();
    let mistake = if signature.asyncness.is_none() || !matches!(signature.safety, Safety::Default) {
        "a service's method must be a safe `async fn`"
    } else if !matches!(receiver, Some(ReceiverKind::Reference(_, _, None))) {
        "a service's method must take `&self`, because requests run concurrently: put mutable state in a `Mutex`"
    } else if !signature.generics.params.is_empty() {
        "a service's method cannot be generic, because its types are fixed on the wire"
    } else if name == "into_handlers" || name == "shared_handlers" {
        "the macro generates a method of this name: choose another, and keep this one on the wire with `#[nacp(name = \"…\")]`"
    } else if let ReturnType::Type(_, result) = &signature.output {
        return Ok(result);
    } else {
        "a service's method must return a `Result`, such as `Result<(), HandlerError>`"
    };
    Err(Error::new_spanned(signature, mistake))
}
