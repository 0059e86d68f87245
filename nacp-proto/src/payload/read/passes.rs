//! The passes that follow the first. They share the type's one `Deserialize` instance, and are not generic themselves.

use bytes::Bytes;

use super::adaptations::{Adaptations, PRIMITIVES};
use super::coercion::{self, Coercion};
use super::counts::Counts;
use super::path::{self, Position};
use super::{Pass, PayloadReadError, Reader, Result, date_errors, refusal, remedy};
use crate::payload::rewrite::rewrite;
use crate::scan::{Major, Scanner, UNDEFINED};
use crate::write;

/// A larger payload is not normalised, which costs many times its size.
const MAX_REPAIRED: usize = 64 << 10;

/// The most passes with adaptations, for each form. Each but the first follows a new refusal.
const MAX_ADAPTED: usize = 8;

/// The requested type.
pub(super) trait Target {
    /// Deserializes a value. A failure leaves the previous one as the latest.
    fn read(&mut self, reader: &mut Reader<'_>) -> Result<()>;

    /// Makes the latest value the result.
    fn keep(&mut self);

    /// Returns the counts of the passes that have read the result, and the latest value.
    fn counts(&self) -> [Counts; 2];
}

/// The method of `Payload` that reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::payload) enum Method {
    Decode,
    DecodeWithPath,
    /// With a path, and refusing unknown fields.
    DecodeStrictly,
    ToValue,
}

/// How a pass failed.
#[derive(Clone)]
pub(super) struct Failure {
    error: PayloadReadError,
    position: Position,
    has_buffered: bool,
}

type Outcome = std::result::Result<(), Failure>;

impl Failure {
    #[inline]
    pub(super) fn new(error: PayloadReadError, reader: &Reader<'_>) -> Self {
        Self {
            error,
            position: reader.position(),
            has_buffered: reader.has_buffered,
        }
    }

    /// Recognises the commonest errors that no adaptation changes, to spare them the passes.
    fn is_final(&self) -> bool {
        let message = self.error.message().unwrap_or_default();
        let expected = message.rsplit_once(", expected ").unwrap_or_default().1;
        self.lacks_field() || (!self.has_buffered && PRIMITIVES.contains(&expected))
    }

    fn lacks_field(&self) -> bool {
        let message = self.error.message().unwrap_or_default();
        !self.has_buffered && message.starts_with("missing field")
    }

    fn refuses_scalar(&self) -> bool {
        let refusal = self.error.message().and_then(refusal::Refusal::parse);
        refusal.is_some_and(|it| it.found.is_scalar())
    }

    fn into_error(self, cbor: &[u8], method: Method) -> PayloadReadError {
        if matches!(method, Method::Decode | Method::ToValue) && self.error.message().is_none() {
            return self.error;
        }
        let message = self.error.to_string();
        let mut text = path::locate(cbor, self.position, &message);
        if let Some(remedy) = remedy::find(cbor, &message, self.has_buffered) {
            text = format!("{text} ({remedy})");
        }
        PayloadReadError::Unfit {
            message: text.into(),
        }
    }
}

/// Tries every other way to read a payload. If all fail, the error is that of the pass that got furthest.
pub(super) fn recover(
    cbor: &[u8],
    method: Method,
    mut failure: Failure,
    target: &mut dyn Target,
) -> Result<()> {
    let is_read = other_forms(cbor, &mut failure, target);
    let repaired = (!is_read && method != Method::ToValue).then(|| repaired(cbor, target));
    let repaired = repaired.flatten();
    let is_read = is_read
        || repaired.is_some()
        || (!failure.is_final() && adapted_forms(cbor, None, &mut failure, target))
        || (method != Method::ToValue && coerced(cbor, &mut failure, target))
        || without_undefined(cbor, target);
    if !is_read {
        return Err(failure.into_error(cbor, method));
    }
    target.keep();
    verify(repaired.as_deref().unwrap_or(cbor), target);
    Ok(())
}

/// Reads a type again if its value comes from a pass that has discarded an error, which another presentation would have avoided.
pub(super) fn verify(cbor: &[u8], target: &mut dyn Target) {
    let [kept, _] = target.counts();
    if kept.errors > 0 && kept.doubts > 0 && needs_binary(cbor, target) {
        target.keep();
    }
    let [kept, _] = target.counts();
    if (kept.wide_integers > 0 && needs_signed(cbor, target))
        || (kept.addresses > 0 && run(cbor, Pass::Translating, None, target).is_ok())
        || (kept.errors > 0 && kept.dates > 0 && needs_dates_as_text(cbor, target))
    {
        target.keep();
    }
}

/// Reads the binary form, and returns whether that avoids an error.
fn needs_binary(cbor: &[u8], target: &mut dyn Target) -> bool {
    let is_read = run(cbor, Pass::Binary, None, target).is_ok();
    let [readable, binary] = target.counts();
    is_read && binary.errors < readable.errors
}

/// Reads the dates in serde's buffer as text, and returns whether that avoids an error without taking one from an `EpochMillis`.
fn needs_dates_as_text(cbor: &[u8], target: &mut dyn Target) -> bool {
    let adaptations = Adaptations::new(Some(Coercion::DatesAsText));
    let is_read = run(cbor, Pass::Readable, Some(&adaptations), target).is_ok();
    let [as_millis, as_text] = target.counts();
    is_read && as_text.errors < as_millis.errors && as_text.millis >= as_millis.millis
}

#[inline]
fn run(
    cbor: &[u8],
    pass: Pass,
    adaptations: Option<&Adaptations>,
    target: &mut dyn Target,
) -> Outcome {
    let mut reader = Reader::new(Scanner::new(cbor), pass);
    reader.adaptations = adaptations;
    reader.translates |= adaptations.is_some();
    target
        .read(&mut reader)
        .map_err(|error| Failure::new(error, &reader))
}

#[inline]
fn other_forms(cbor: &[u8], furthest: &mut Failure, target: &mut dyn Target) -> bool {
    // The empty map of a call without an argument is the same in each.
    if cbor == [write::MAP] {
        return false;
    }
    for pass in [Pass::Binary, Pass::Translating] {
        let Err(later) = run(cbor, pass, None, target) else {
            return true;
        };
        if later.position.at > furthest.position.at
            || (later.position.at == furthest.position.at && later.has_buffered)
        {
            *furthest = later;
        }
    }
    false
}

/// Reads an empty map as null, and anything else without its duplicate keys. Returns what it has read.
fn repaired(cbor: &[u8], target: &mut dyn Target) -> Option<Bytes> {
    let normal = if is_empty_map(cbor) {
        Bytes::from_static(&[write::NULL])
    } else if cbor.len() <= MAX_REPAIRED {
        rewrite(cbor).ok().filter(|normal| normal != cbor)?.freeze()
    } else {
        return None;
    };
    let is_read = match run(&normal, Pass::Readable, None, target) {
        Ok(()) => true,
        Err(mut failure) => other_forms(&normal, &mut failure, target),
    };
    is_read.then_some(normal)
}

/// Reads without the fields whose value is `undefined`, which JSON would have left out.
fn without_undefined(cbor: &[u8], target: &mut dyn Target) -> bool {
    let read = |pass| {
        let mut reader = Reader::new(Scanner::new(cbor), pass);
        reader.skips_undefined = true;
        target.read(&mut reader).is_ok()
    };
    cbor.contains(&UNDEFINED) && [Pass::Readable, Pass::Translating].into_iter().any(read)
}

fn is_empty_map(cbor: &[u8]) -> bool {
    let mut scanner = Scanner::new(cbor);
    scanner
        .head()
        .is_ok_and(|head| head.is(Major::Map) && scanner.more(head, 0) == Ok(false))
}

/// Reads with [coercions](coercion). Dates in serde's buffer are text, unless a visitor there wants their milliseconds.
fn coerced(cbor: &[u8], furthest: &mut Failure, target: &mut dyn Target) -> bool {
    if furthest.lacks_field() || !coercion::applies_to(cbor) {
        return false;
    }
    let (before, mut as_text) = (date_errors::millis_wanted(), furthest.clone());
    let is_read = adapted_forms(cbor, Some(Coercion::DatesAsText), &mut as_text, target);
    if date_errors::millis_wanted() != before {
        return adapted_forms(cbor, Some(Coercion::DatesAsMillis), furthest, target);
    }
    *furthest = as_text;
    is_read
}

fn adapted_forms(
    cbor: &[u8],
    coercion: Option<Coercion>,
    furthest: &mut Failure,
    target: &mut dyn Target,
) -> bool {
    [Pass::Translating, Pass::Readable]
        .into_iter()
        .any(|pass| adapted(cbor, pass, Adaptations::new(coercion), furthest, target))
}

/// Repeats a pass for as long as the type's refusals suggest a new adaptation.
fn adapted(
    cbor: &[u8],
    pass: Pass,
    mut adaptations: Adaptations,
    furthest: &mut Failure,
    target: &mut dyn Target,
) -> bool {
    let mut has_tried_signed = false;
    for _ in 0..MAX_ADAPTED {
        let (outcome, refusals) = refusal::record(|| run(cbor, pass, Some(&adaptations), target));
        let has_harmed = adaptations.may_have_caused(&refusals);
        let Err(later) = outcome else {
            return !has_harmed;
        };
        if !has_tried_signed && refusals.iter().any(refusal::Refusal::is_wide_unsigned) {
            has_tried_signed = true;
            if run(cbor, pass, Some(&Adaptations::signed()), target).is_ok() {
                return true;
            }
        }
        // All errors of one buffer have the same position, so there a later one is taken as progress.
        let has_cured_date = adaptations.has_spelled_date.get() && furthest.refuses_scalar();
        let is_progress = (adaptations.changes_buffer() || has_cured_date) && !has_harmed;
        let has_learned = adaptations.learn(cbor, &later.error, later.has_buffered, refusals);
        if later.position.at > furthest.position.at
            || (later.position.at == furthest.position.at && is_progress)
        {
            *furthest = later;
        }
        if !has_learned {
            break;
        }
    }
    false
}

/// Reads wide integers as signed, and returns whether some visitor takes them only so. Up to 0.2.3 they were always signed.
fn needs_signed(cbor: &[u8], target: &mut dyn Target) -> bool {
    let mut refusals = |pass, adaptations| {
        let (outcome, mut all) = refusal::record(|| run(cbor, pass, Some(&adaptations), target));
        all.retain(refusal::Refusal::is_wide_unsigned);
        outcome.ok().map(|()| all)
    };
    [Pass::Translating, Pass::Readable]
        .into_iter()
        .find_map(|pass| {
            let unsigned = refusals(pass, Adaptations::default())?;
            let signed = refusals(pass, Adaptations::signed())?;
            Some(unsigned.iter().any(|refusal| !signed.contains(refusal)))
        })
        == Some(true)
}
