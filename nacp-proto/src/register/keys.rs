//! Encoding and decoding of register and introduction payloads.

use bytes::{BufMut, BytesMut};

use crate::{Decl, Entry, Instance, LinkId, Native, Payload, PeerInfo, fields::Field, write};

/// How many keys [`write_native`] writes.
pub(super) const NATIVE_KEYS: u8 = 4;

/// Writes the payload of a register or its response.
pub(super) fn write_info(out: &mut BytesMut, info: &PeerInfo, auth: Option<&Payload>) {
    let native = info.native.map_or(0, |_| NATIVE_KEYS);
    let optional = [
        auth.is_some(),
        info.user_tag.is_some(),
        info.relay_window.is_some(),
        info.deflate,
        info.evicted.is_some(),
        info.is_generated,
        info.reads_senders,
    ];
    out.put_u8(write::MAP | (2 + native + optional.map(u8::from).iter().sum::<u8>()));
    out.put_slice(b"\x69isGateway");
    write::boolean(out, info.is_gateway);
    out.put_slice(b"\x64decl");
    write_decl(out, &info.decl, Told::InBrief);
    if let Some(native) = &info.native {
        write_native(out, native);
    }
    if let Some(auth) = auth {
        out.put_slice(b"\x64auth");
        out.put_slice(auth.as_cbor());
    }
    write_identity(out, info);
    if let Some(bytes) = info.relay_window {
        out.put_slice(b"\x6brelayWindow");
        write::head(out, write::UNSIGNED, bytes);
    }
    if info.deflate {
        out.put_slice(b"\x67deflate");
        write::boolean(out, true);
    }
    if let Some(link) = &info.evicted {
        out.put_slice(b"\x67evicted");
        write::hex(out, &link.0);
    }
    if info.reads_senders {
        out.put_slice(b"\x67senders");
        write::boolean(out, true);
    }
}

/// Writes the optional keys that the response to an introduction has too.
pub(super) fn write_identity(out: &mut BytesMut, info: &PeerInfo) {
    if let Some(tag) = &info.user_tag {
        out.put_slice(b"\x64user");
        write::text(out, tag.as_str());
    }
    if info.is_generated {
        out.put_slice(b"\x69generated");
        write::boolean(out, true);
    }
}

pub(super) fn write_native(out: &mut BytesMut, native: &Native) {
    out.put_slice(b"\x68instance");
    write::hex(out, &native.instance.0);
    out.put_slice(b"\x64link");
    write::hex(out, &native.link.0);
    out.put_slice(b"\x64wire");
    write::head(out, write::UNSIGNED, native.wire);
    out.put_slice(b"\x6fmaxMessageBytes");
    write::head(out, write::UNSIGNED, native.max_message_bytes);
}

/// The level of detail of an encoded declaration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Told {
    /// Without the schemas.
    InBrief,
    Whole,
}

pub(super) fn write_decl(out: &mut BytesMut, decl: &Decl, told: Told) {
    out.put_u8(write::MAP | 2);
    write_entries(out, decl, told);
}

/// The two keys of a declaration, without the map around them.
pub(super) fn write_entries(out: &mut BytesMut, decl: &Decl, told: Told) {
    out.put_slice(b"\x66events");
    write_list(out, &decl.events, told);
    out.put_slice(b"\x69abilities");
    write_list(out, &decl.abilities, told);
}

fn write_list(out: &mut BytesMut, entries: &[Entry], told: Told) {
    write::head(out, write::ARRAY, entries.len() as u64);
    for entry in entries {
        let schemas = [("argument", &entry.argument), ("result", &entry.result)];
        let told = schemas.iter().filter(|_| told == Told::Whole);
        let schemas = told.filter_map(|(key, schema)| Some((key, schema.as_ref()?)));
        let optional = schemas.clone().count() as u8 + u8::from(entry.at_most.is_some());
        out.put_u8(write::MAP | (2 + optional));
        out.put_slice(b"\x64name");
        write::text(out, entry.name.as_str());
        out.put_slice(b"\x6bdescription");
        write::text(out, entry.description.as_str());
        if let Some(at_most) = entry.at_most {
            out.put_slice(b"\x66atMost");
            write::head(out, write::UNSIGNED, at_most);
        }
        for (key, schema) in schemas {
            write::text(out, key);
            write::text(out, schema.as_str());
        }
    }
}

/// The keys that any of these payloads may have.
#[derive(Default)]
pub(super) struct Keys<'a> {
    is_gateway: Field<'a>,
    decl: Field<'a>,
    instance: Field<'a>,
    link: Field<'a>,
    wire: Field<'a>,
    max_message_bytes: Field<'a>,
    pub(super) auth: Field<'a>,
    user: Field<'a>,
    relay_window: Field<'a>,
    deflate: Field<'a>,
    evicted: Field<'a>,
    generated: Field<'a>,
    senders: Field<'a>,
}

impl<'a> Keys<'a> {
    /// `None` if the payload is no map.
    pub(super) fn read(payload: &'a Payload) -> Option<Self> {
        let mut keys = Self::default();
        Field::of(payload).entries(|key, value| {
            let field = match key {
                b"isGateway" => &mut keys.is_gateway,
                b"decl" => &mut keys.decl,
                b"instance" => &mut keys.instance,
                b"link" => &mut keys.link,
                b"wire" => &mut keys.wire,
                b"maxMessageBytes" => &mut keys.max_message_bytes,
                b"auth" => &mut keys.auth,
                b"user" => &mut keys.user,
                b"relayWindow" => &mut keys.relay_window,
                b"deflate" => &mut keys.deflate,
                b"evicted" => &mut keys.evicted,
                b"generated" => &mut keys.generated,
                b"senders" => &mut keys.senders,
                _ => return,
            };
            *field = value;
        })?;
        Some(keys)
    }

    /// `None` if a key is missing that must be there, or one holds something that it must not.
    pub(super) fn info(&self) -> Option<PeerInfo> {
        Some(PeerInfo {
            is_gateway: self.is_gateway.bool()?,
            relay_window: self.relay_window.unsigned(),
            deflate: self.deflate.bool() == Some(true),
            evicted: self.evicted.hex().map(LinkId),
            reads_senders: self.senders.bool() == Some(true),
            ..self.introduction(self.decl.optional(decl)?.unwrap_or_default())?
        })
    }

    /// Reads what an introduction, its response and a register have in common.
    pub(super) fn introduction(&self, decl: Decl) -> Option<PeerInfo> {
        let tag = self.user.to_text();
        Some(PeerInfo {
            user_tag: tag.filter(|tag| tag.len() <= PeerInfo::MAX_TAG_BYTES),
            is_generated: self.generated.bool() == Some(true),
            ..PeerInfo::new(false, decl, self.native()?)
        })
    }

    /// Reads the extension fields. The outer `None` means that a value is invalid.
    pub(super) fn native(&self) -> Option<Option<Native>> {
        let instance = self.instance.optional(Field::hex)?;
        let link = self.link.optional(Field::hex)?;
        let wire = self.wire.optional(Field::unsigned)?;
        let max_message_bytes = self.max_message_bytes.optional(Field::unsigned)?;
        // A peer with only some of the keys is not foreign: it acts on ours. It gets a level that is refused.
        let has_any = instance.is_some() || link.is_some() || wire.is_some();
        Some(has_any.then(|| Native {
            instance: Instance(instance.unwrap_or_default()),
            link: LinkId(link.unwrap_or_default()),
            wire: instance.and(link).and(wire).unwrap_or(0),
            max_message_bytes: max_message_bytes.unwrap_or(u64::MAX),
        }))
    }
}

/// The declaration that a payload is.
pub(super) fn decl_of(payload: &Payload) -> Option<Decl> {
    decl(Field::of(payload))
}

fn decl(map: Field<'_>) -> Option<Decl> {
    let (mut events, mut abilities) = (Field::default(), Field::default());
    map.entries(|key, value| match key {
        b"events" => events = value,
        b"abilities" => abilities = value,
        _ => {}
    })?;
    let entries = |list: Field<'_>| {
        let mut entries = list.optional(|list| list.items(entry))?.unwrap_or_default();
        // It lives as long as the link.
        entries.shrink_to_fit();
        Some(entries)
    };
    Some(Decl {
        events: entries(events)?,
        abilities: entries(abilities)?,
    })
}

fn entry(map: Field<'_>) -> Option<Entry> {
    let (mut name, mut description) = (Field::default(), Field::default());
    let mut at_most = Field::default();
    map.entries(|key, value| match key {
        b"name" => name = value,
        b"description" => description = value,
        b"atMost" => at_most = value,
        _ => {}
    })?;
    Some(Entry {
        name: name.to_text()?,
        description: description.optional(Field::to_text)?.unwrap_or_default(),
        at_most: at_most.optional(Field::unsigned)?,
        ..Entry::default()
    })
}
