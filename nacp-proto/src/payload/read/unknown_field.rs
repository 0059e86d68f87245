//! Refuses the fields that a struct would ignore.
//!
//! A hand-written `Deserialize` may read a field that it does not list, so a field is unknown only once its value is ignored.

use serde::de;

use super::access::Fields;
use super::{Reader, Result, items};
use crate::scan::Major;

impl Reader<'_> {
    /// Remembers the key that is next. `fields` is `None` in a map.
    #[inline(never)]
    pub(super) fn note_key(&mut self, fields: Option<Fields>) {
        self.struct_key = fields.map(|fields| (self.scanner.clone(), fields));
    }

    /// Fails if the item that is about to be ignored is the value of an unknown field.
    pub(super) fn check_ignored(&mut self) -> Result<()> {
        let Some((mut key, fields)) = self.struct_key.take() else {
            return Ok(());
        };
        let name = match items::scalar_as_text(&mut key.clone()) {
            Some(scalar) => scalar,
            None => match items::untagged_head(&mut key) {
                Some(head) if head.is(Major::Text) || head.is(Major::Bytes) => {
                    String::from_utf8_lossy(&key.string(head)?).into_owned()
                }
                _ => "?".to_owned(),
            },
        };
        match fields.contains(&name.as_str()) {
            true => Ok(()),
            false => Err(de::Error::unknown_field(&name, fields)),
        }
    }
}
