//! A CBOR deserializer with the conversions documented on [`Payload`](super::Payload).

mod access;
mod adaptations;
mod buffered;
mod coercion;
mod counts;
mod date_errors;
mod error;
mod iso_date;
mod items;
mod number;
mod passes;
mod path;
mod refusal;
mod remedy;
mod scalar;
mod steps;
mod tagged;
mod translation;
mod typed_array;
mod unknown_field;

use std::any::type_name;
use std::borrow::Cow;

use serde::de::{self, DeserializeOwned, Visitor};

use super::{UINT8_ARRAY, wide_integer};
use crate::scan::{Head, Major, Scanner};

pub(super) use counts::count_millis;
pub use error::PayloadReadError;
pub(super) use items::{scalar_as_text, untagged_head};
pub(super) use passes::Method;

use access::{Entries, Fields};
use adaptations::Adaptations;
use counts::Counts;
use error::unexpected;
use number::Number;
use passes::{Failure, Target};
use path::Position;
use steps::Sequence;
use tagged::Tagged;
use translation::Key;
use typed_array::TypedArray;

type Result<T> = std::result::Result<T, PayloadReadError>;

/// The name under which `serde_json::value::RawValue` writes itself as a struct, and then asks for a newtype.
const RAW_JSON: &str = "$serde_json::private::RawValue";

/// Reads one item that was scanned before, so that its depth is bounded.
#[inline]
pub(super) fn read<T: DeserializeOwned>(cbor: &[u8], method: Method) -> Result<T> {
    let before = Counts::now();
    let mut reader = Reader::new(Scanner::new(cbor), Pass::Readable);
    match reader.read_all(method) {
        Ok(value) if Counts::now().errors == before.errors => Ok(value),
        first => read_again(cbor, method, before, first, &reader),
    }
}

/// Reads one item in the first pass alone, with every date as its milliseconds.
pub(super) fn read_once<'de, S: de::DeserializeSeed<'de>>(
    cbor: &'de [u8],
    seed: S,
) -> Result<S::Value> {
    let mut reader = Reader::new(Scanner::new(cbor), Pass::Readable);
    reader.untags_dates = true;
    seed.deserialize(&mut reader)
}

/// Runs the passes that follow the first. This is all of them that is compiled for each type.
fn read_again<T: DeserializeOwned>(
    cbor: &[u8],
    method: Method,
    before: Counts,
    first: Result<T>,
    reader: &Reader<'_>,
) -> Result<T> {
    let mut values = Values {
        latest: None,
        kept: None,
        method,
    };
    match first {
        Ok(value) => {
            values.kept = Some((value, Counts::since(before)));
            passes::verify(cbor, &mut values);
        }
        Err(error) => passes::recover(cbor, method, Failure::new(error, reader), &mut values)?,
    }
    // A recovery that succeeds has kept a value.
    let (value, _) = values.kept.ok_or(PayloadReadError::TooWide)?;
    Ok(value)
}

struct Values<T> {
    latest: Option<(T, Counts)>,
    kept: Option<(T, Counts)>,
    method: Method,
}

impl<T: DeserializeOwned> Target for Values<T> {
    fn read(&mut self, reader: &mut Reader<'_>) -> Result<()> {
        let before = Counts::now();
        self.latest = Some((reader.read_all(self.method)?, Counts::since(before)));
        Ok(())
    }

    fn keep(&mut self) {
        self.kept = self.latest.take();
    }

    fn counts(&self) -> [Counts; 2] {
        [&self.kept, &self.latest].map(|it| it.as_ref().map(|it| it.1).unwrap_or_default())
    }
}

/// The ways to read a payload, in the order in which they are tried.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Types are asked for serde's human-readable form.
    Readable,
    /// They are asked for the binary form, which 0.2 has sent and stored.
    Binary,
    /// The binary form, with translations for [serde's buffer](buffered).
    Translating,
}

struct Reader<'de> {
    scanner: Scanner<'de>,
    pass: Pass,
    /// Whether the translating pass has met serde's buffer.
    has_buffered: bool,
    /// Whether a visitor that asks for any value may get a translation.
    translates: bool,
    /// Whether every such visitor gets a date as its milliseconds, and not only serde's buffer.
    untags_dates: bool,
    /// The offset of the latest map key, or 0, where none can be.
    key_at: usize,
    /// Whether that key belongs to a struct without flattened fields.
    is_in_struct: bool,
    /// Whether a struct may not ignore a field that it does not list.
    is_strict: bool,
    /// Whether the entries of maps whose value is `undefined` are left out.
    skips_undefined: bool,
    /// In a strict reader, the latest key if it belongs to a struct, with the fields of that.
    struct_key: Option<(Scanner<'de>, Fields)>,
    adaptations: Option<&'de Adaptations>,
    /// Where the latest error arose. Each container that it passes adds to the depth.
    failed_at: Position,
}

impl<'de> Reader<'de> {
    #[inline]
    const fn new(scanner: Scanner<'de>, pass: Pass) -> Self {
        Self {
            scanner,
            pass,
            has_buffered: false,
            translates: matches!(pass, Pass::Translating),
            untags_dates: false,
            key_at: 0,
            is_in_struct: false,
            is_strict: false,
            skips_undefined: false,
            struct_key: None,
            adaptations: None,
            failed_at: Position { at: 0, depth: 0 },
        }
    }

    #[inline]
    fn read_all<T: DeserializeOwned>(&mut self, method: Method) -> Result<T> {
        self.is_strict = method == Method::DecodeStrictly;
        let value = T::deserialize(&mut *self)?;
        self.scanner.finish()?;
        Ok(value)
    }

    /// Returns the position of the error that is being returned. One at another offset was discarded.
    fn position(&self) -> Position {
        let at = self.scanner.at();
        if self.failed_at.at == at {
            self.failed_at
        } else {
            Position { at, depth: 0 }
        }
    }

    #[inline]
    fn bytes<V: Visitor<'de>>(&mut self, head: Head, visitor: V) -> Result<V::Value> {
        match self.scanner.string(head)? {
            Cow::Borrowed(bytes) => visitor.visit_borrowed_bytes(bytes),
            Cow::Owned(bytes) => visitor.visit_byte_buf(bytes),
        }
    }

    fn identifier<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        let key = match self.short_text() {
            Some(name) => Key::Text(Cow::Borrowed(name?)),
            None => self.other_identifier(&visitor)?,
        };
        match key {
            Key::Scalar(scalar) => scalar.visit(visitor),
            Key::Text(text) => visit_text(text, visitor),
        }
    }

    #[inline]
    fn seq<V: Visitor<'de>>(&mut self, head: Head, visitor: V) -> Result<V::Value> {
        let mut items = Entries::new(self, head);
        let value = visitor.visit_seq(&mut items);
        items.finish(value.is_ok())?;
        value
    }

    #[inline]
    fn map<V: Visitor<'de>>(
        &mut self,
        head: Head,
        fields: Option<Fields>,
        visitor: V,
    ) -> Result<V::Value> {
        let mut entries = Entries::new(self, head).of_struct(fields);
        let value = visitor.visit_map(&mut entries);
        entries.finish(value.is_ok())?;
        value
    }

    /// Behind a head that is no tag.
    fn any<V: Visitor<'de>>(&mut self, head: Head, visitor: V) -> Result<V::Value> {
        match head.major {
            Major::Unsigned => visitor.visit_u64(head.argument),
            Major::Negative => Number::negative(head.argument).visit(visitor),
            Major::Bytes => self.bytes(head, visitor),
            Major::Text => visit_text(self.utf8(head)?, visitor),
            Major::Array => self.seq(head, visitor),
            Major::Map => self.map(head, None, visitor),
            Major::Simple | Major::Tag => simple(head, visitor),
        }
    }

    fn any_tagged<V: Visitor<'de>>(&mut self, tag: u64, visitor: V) -> Result<V::Value> {
        if let Some(number) = Number::read_big(tag, &mut self.scanner)? {
            return number.visit(visitor);
        }
        let inner = self.peek()?;
        if tag == UINT8_ARRAY && inner.is(Major::Bytes) {
            let head = self.scanner.head()?;
            return self.bytes(head, visitor);
        }
        visitor.visit_enum(Tagged::new(self, Some(tag)))
    }
}

/// Returns whether a visitor is serde's own for a number, which needs no adaptation. The optimizer evaluates this, so those pay
/// for no check. A wrong `false` only costs time.
#[inline]
fn is_primitive(visitor: &str) -> bool {
    visitor.starts_with("serde") && visitor.ends_with("::PrimitiveVisitor")
}

/// As [`is_primitive`], for the visitor that serde derives for the names of fields.
#[inline]
fn is_derived_field(visitor: &str) -> bool {
    visitor.ends_with("::__FieldVisitor")
}

#[inline]
fn visit_text<'de, V: Visitor<'de>>(text: Cow<'de, str>, visitor: V) -> Result<V::Value> {
    match text {
        Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
        Cow::Owned(text) => visitor.visit_string(text),
    }
}

fn simple<'de, V: Visitor<'de>>(head: Head, visitor: V) -> Result<V::Value> {
    if let Some(integer) = wide_integer::read(head) {
        match u64::try_from(integer) {
            Ok(unsigned) => visitor.visit_u64(unsigned),
            Err(_) => visitor.visit_i64(integer),
        }
    } else if let Some(float) = head.float() {
        visitor.visit_f64(float)
    } else if let Some(value) = head.bool() {
        visitor.visit_bool(value)
    } else if head.is_nothing() {
        visitor.visit_unit()
    } else {
        Err(unexpected(head, &"false, true, null or undefined"))
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $read:ident),+ $(,)?) => {
        $(#[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            if !is_primitive(type_name::<V>())
                && self.adaptations.is_some()
                && let Some(number) = self.adapt_number(&visitor)
            {
                return number.visit(visitor);
            }
            let value = self.$read(&visitor)?;
            visitor.$visit(value)
        })+
    };
}

impl<'de> de::Deserializer<'de> for &mut Reader<'de> {
    type Error = PayloadReadError;

    numbers! {
        deserialize_u8 visit_u8 unsigned,
        deserialize_u16 visit_u16 unsigned,
        deserialize_u32 visit_u32 unsigned,
        deserialize_u64 visit_u64 unsigned,
        deserialize_u128 visit_u128 unsigned,
        deserialize_i8 visit_i8 signed,
        deserialize_i16 visit_i16 signed,
        deserialize_i32 visit_i32 signed,
        deserialize_i64 visit_i64 signed,
        deserialize_i128 visit_i128 signed,
        deserialize_f32 visit_f32 f32,
        deserialize_f64 visit_f64 f64,
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.translates
            && let Some(translation) = self.translate(&visitor)
        {
            return translation.visit(visitor);
        }
        if self.is_at_date()
            && let Some(millis) = self.buffered_date(&visitor)
        {
            return millis.visit(visitor);
        }
        let head = self.scanner.head()?;
        if head.is(Major::Tag) {
            self.any_tagged(head.argument, visitor)
        } else {
            self.any(head, visitor)
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let value = self.boolean(&visitor)?;
        visitor.visit_bool(value)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let text = match self.short_text() {
            Some(text) => Cow::Borrowed(text?),
            None => self.other_text(&visitor)?,
        };
        visit_text(text, visitor)
    }

    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    #[inline]
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let head = self.head()?;
        if head.is(Major::Bytes) || self.takes_text_as_bytes(head, &visitor) {
            self.bytes(head, visitor)
        } else if head.is(Major::Array) {
            self.seq(head, visitor)
        } else {
            Err(unexpected(head, &visitor))
        }
    }

    #[inline]
    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_bytes(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take_nothing() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.unit(&visitor)?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        if name == RAW_JSON {
            return self.deserialize_map(visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.sequence(&visitor)? {
            Sequence::Array(head) => self.seq(head, visitor),
            Sequence::Bytes(bytes, tag) => visitor.visit_seq(TypedArray::new(tag, &bytes)?),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let head = self.map_head(&visitor)?;
        self.map(head, None, visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: Fields,
        visitor: V,
    ) -> Result<V::Value> {
        let head = self.map_head(&visitor)?;
        self.map(head, Some(fields), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        if name == tagged::ENUM {
            return tagged::visit(self, visitor);
        }
        let Some(head) = self.variant_head(&visitor)? else {
            return visitor.visit_enum(access::UnitVariant(self));
        };
        let mut entries = Entries::new(self, head);
        let value = visitor.visit_enum(&mut entries);
        entries.finish(value.is_ok())?;
        value
    }

    #[inline]
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        // A derived visitor only compares the name with its fields, so validating it as UTF-8 would be wasted.
        if is_derived_field(type_name::<V>())
            && self.is_in_struct
            && self.key_at == self.scanner.at()
            && let Some(name) = self.scanner.take_short_text()
        {
            return visitor.visit_bytes(name);
        }
        self.identifier(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.check_ignored()?;
        self.skip()?;
        visitor.visit_unit()
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        if self.pass == Pass::Binary {
            return false;
        }
        if let Some(known) = self.adaptations {
            let mut ahead = self.scanner.clone();
            known
                .form_asked_at
                .set(untagged_head(&mut ahead).map(|_| ahead.at()));
        }
        // JSON has no tags or byte strings. Reading a tagged date as a plain number would take its seconds for milliseconds.
        match self.scanner.rest() {
            _ if self.pass != Pass::Readable => false,
            [0x40..0x60 | 0xc0..0xe0, ..] => false,
            [0x60..0x80, ..] => true,
            _ => {
                counts::count_doubt();
                true
            }
        }
    }
}
