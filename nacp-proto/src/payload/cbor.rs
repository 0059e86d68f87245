use std::sync::{Arc, OnceLock};

use bytes::{BufMut, Bytes, BytesMut};

use crate::{encoded::JOINED_PAYLOAD, write};

/// The bytes of one item.
#[derive(Debug, Clone)]
pub(super) enum Cbor {
    Whole(Bytes),
    /// A large byte string stays where it is, with its head apart.
    Apart(Arc<ByteString>),
}

#[derive(Debug)]
pub(super) struct ByteString {
    head: Bytes,
    /// Whether `head` ends with the first bytes of the contents.
    has_prefix: bool,
    bytes: Bytes,
    /// Both in one piece, for who has asked for that.
    whole: OnceLock<Bytes>,
}

const _: () = assert!(size_of::<Cbor>() == size_of::<Bytes>());

impl Cbor {
    #[inline]
    pub(super) fn byte_string(prefix: &[u8], bytes: Bytes) -> Self {
        let is_joined = bytes.len() <= JOINED_PAYLOAD;
        let room = if is_joined { bytes.len() } else { 0 };
        let mut head = BytesMut::with_capacity(write::MAX_HEAD + prefix.len() + room);
        write::head(&mut head, write::BYTES, (prefix.len() + bytes.len()) as u64);
        head.put_slice(prefix);
        if is_joined {
            head.put_slice(&bytes);
            return Self::Whole(head.freeze());
        }
        Self::Apart(Arc::new(ByteString {
            head: head.freeze(),
            has_prefix: !prefix.is_empty(),
            bytes,
            whole: OnceLock::new(),
        }))
    }

    /// Returns the contents of a byte string that has them apart from its head.
    pub(super) fn contents(&self) -> Option<&Bytes> {
        match self {
            Self::Apart(string) if !string.has_prefix => Some(&string.bytes),
            Self::Apart(_) | Self::Whole(_) => None,
        }
    }

    /// In one piece.
    #[inline]
    pub(super) fn whole(&self) -> &Bytes {
        match self {
            Self::Whole(cbor) => cbor,
            Self::Apart(string) => string.whole(),
        }
    }

    /// What is to be written first, and the rest.
    #[inline]
    pub(super) fn pieces(&self) -> (&[u8], &Bytes) {
        match self {
            Self::Whole(cbor) => (&[], cbor),
            Self::Apart(string) => (&string.head, &string.bytes),
        }
    }
}

impl ByteString {
    fn whole(&self) -> &Bytes {
        self.whole
            .get_or_init(|| [&self.head[..], &self.bytes].concat().into())
    }
}
