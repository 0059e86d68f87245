//! The payloads of registers, introductions and their answers (specification, sections 3, 9 and 11).

use std::assert_matches;

use ciborium::{Value, cbor};
use nacp_proto::{
    Body, Decl, Decoded, Entry, Instance, LinkId, Message, Native, Payload, PeerInfo,
    PeerInfoError, Register, Version,
};

use crate::support::{changed, decode, good, message, native, register, set};

const HEX: &str = "00112233445566778899aabbccddeeff";

fn hex_bytes() -> [u8; 16] {
    std::array::from_fn(|at| at as u8 * 0x11)
}

fn payload(value: Result<Value, ciborium::value::Error>) -> Payload {
    Payload::new(&value.unwrap()).unwrap()
}

/// An app that can add, and what it tells if it is native.
fn adder(native: Option<Native>) -> PeerInfo {
    let abilities = vec![Entry {
        name: "add".into(),
        description: "adds".into(),
        ..Entry::default()
    }];
    PeerInfo::new(
        false,
        Decl {
            events: vec![],
            abilities,
        },
        native,
    )
}

#[test]
fn our_keys_go_over_the_wire_as_section_11_says() {
    let native = Native {
        instance: Instance(hex_bytes()),
        link: LinkId([0xff; 16]),
        wire: 1,
        max_message_bytes: 2_147_483_648,
    };
    let info = adder(Some(native));
    let register = Register {
        info: info.clone(),
        ..register()
    };
    let tells = cbor!({
        "instance" => HEX,
        "link" => "ffffffffffffffffffffffffffffffff",
        "wire" => 1,
        "maxMessageBytes" => 2_147_483_648_u64,
    });
    let decl = cbor!({
        "events" => [],
        "abilities" => [{"name" => "add", "description" => "adds"}],
    });
    let keys = |parts: &[&Value]| {
        let entries = parts.iter().flat_map(|part| part.as_map().unwrap().clone());
        Ok(Value::Map(entries.collect()))
    };
    let (tells, decl) = (tells.unwrap(), decl.unwrap());
    let both = cbor!({"isGateway" => false, "decl" => decl}).unwrap();
    let auth = cbor!({"auth" => "open sesame"}).unwrap();
    for (ours, expected) in [
        (register.to_payload(), keys(&[&both, &tells, &auth])),
        (info.to_payload(), keys(&[&both, &tells])),
        (native.to_payload(), keys(&[&tells])),
        (info.to_introduction(), keys(&[&decl, &tells])),
    ] {
        assert_eq!(ours, payload(expected));
    }
}

#[test]
fn what_a_foreign_peer_says_is_all_that_a_bare_register_has() {
    let bare = Register {
        version: Version::CURRENT,
        info: PeerInfo::default(),
        auth: None,
    };
    let expected = cbor!({"isGateway" => false, "decl" => {"events" => [], "abilities" => []}});
    assert_eq!(bare.to_payload(), payload(expected));
    let bare = message(Body::Register(Box::new(bare)));
    assert_eq!(good(&bare.encode().to_bytes()), bare);
}

#[test]
fn a_register_an_introduction_and_their_answers_read_as_what_was_written() {
    let whole = message(Body::Register(Box::new(register())));
    assert_eq!(good(&whole.encode().to_bytes()), whole);
    for native in [Some(native()), None] {
        let info = adder(native);
        assert_eq!(PeerInfo::from_payload(&info.to_payload()), Ok(info.clone()));
        assert_eq!(
            PeerInfo::from_introduction(&info.to_introduction()),
            Ok(info)
        );
    }
    assert_eq!(Native::from_payload(&native().to_payload()), Some(native()));
}

#[test]
fn what_the_reference_says_to_an_introduction_is_its_declaration() {
    // The answer recorded in b1-ability-ok.
    let answer = "b90002666576656e747380696162696c697469657381b90002646e616d6563616464\
                  6b6465736372697074696f6e63616464";
    let answer = Payload::from_cbor(hex::decode(answer).unwrap()).unwrap();
    let info = PeerInfo::from_introduction(&answer).unwrap();
    assert_eq!(info.decl.abilities[0].name, "add");
    assert_eq!((info.is_gateway, info.native), (false, None));
    assert_eq!(Native::from_payload(&Payload::empty()), None, "and its own");
}

#[test]
fn an_app_is_supported_with_none_of_our_keys_or_with_both_ids_and_level_2() {
    for (keys, expected) in [
        (cbor!({}), None),
        (cbor!({"instance" => HEX}), Some(false)),
        (cbor!({"link" => HEX, "wire" => 2}), Some(false)),
        (
            cbor!({"instance" => HEX, "link" => HEX, "wire" => 1}),
            Some(false),
        ),
        (
            cbor!({"instance" => HEX, "link" => HEX, "wire" => 2}),
            Some(true),
        ),
    ] {
        let info = PeerInfo::from_introduction(&payload(keys)).unwrap();
        assert_eq!(info.native.map(|it| it.is_supported()), expected);
        assert_eq!(info.is_supported(), expected != Some(false));
    }
}

#[test]
fn the_optional_keys_keep_their_names_and_a_wrong_type_counts_as_absent() {
    let plain = PeerInfo::default();
    let mut info = plain.clone();
    (info.user_tag, info.relay_window) = (Some("ann".into()), Some(2048));
    (info.deflate, info.evicted) = (true, Some(LinkId(hex_bytes())));
    let keys = payload(cbor!({
        "isGateway" => false, "decl" => {"events" => [], "abilities" => []},
        "user" => "ann", "relayWindow" => 2048, "deflate" => true, "evicted" => HEX,
    }));
    assert_eq!(info.to_payload(), keys);
    assert_eq!(PeerInfo::from_payload(&keys), Ok(info));
    let wrong = cbor!({"isGateway" => false, "user" => 1, "relayWindow" => 1.5, "deflate" => 1, "evicted" => "x"});
    assert_eq!(PeerInfo::from_payload(&payload(wrong)), Ok(plain));
}

#[test]
fn a_user_tag_of_over_64_bytes_is_not_kept() {
    for (len, expected) in [(64, Some(64)), (65, None)] {
        let keys = cbor!({"isGateway" => false, "user" => "x".repeat(len)});
        let info = PeerInfo::from_payload(&payload(keys)).unwrap();
        assert_eq!(info.user_tag.map(|tag| tag.len()), expected);
    }
}

#[test]
fn keys_that_a_newer_app_adds_are_ignored() {
    let newer = cbor!({
        "instance" => HEX, "link" => HEX, "wire" => 7, "maxMessageBytes" => 5,
        "shoeSize" => {"left" => [44, null]}, "isGateway" => true, "events" => [],
    });
    let expected = Native {
        instance: Instance(hex_bytes()),
        link: LinkId(hex_bytes()),
        wire: 7,
        max_message_bytes: 5,
    };
    let newer = payload(newer);
    assert_eq!(Native::from_payload(&newer), Some(expected));
    let info = PeerInfo::from_payload(&newer).unwrap();
    assert_eq!(info.native, Some(expected));
    let info = PeerInfo::from_introduction(&newer).unwrap();
    assert_eq!(info.native, Some(expected));
}

#[test]
fn a_native_app_that_sets_no_limit_takes_any_message() {
    let bare = payload(cbor!({"instance" => HEX, "link" => HEX}));
    let bare = Native::from_payload(&bare).unwrap();
    assert_eq!((bare.wire, bare.max_message_bytes), (0, u64::MAX));
}

fn read(payload: Value) -> Option<Register> {
    let whole = message(Body::Register(Box::new(register())));
    match decode(changed(&whole, |keys| set(keys, "payload", payload))).unwrap() {
        Decoded::Message(Message {
            body: Body::Register(register),
            ..
        }) => Some(*register),
        Decoded::Malformed(_) => None,
        other @ (Decoded::Message(_) | Decoded::Unknown { .. }) => panic!("{other:?}"),
    }
}

#[test]
fn a_declaration_is_read_as_far_as_it_is_there() {
    let nothing = Decl::default();
    for payload in [
        cbor!({"isGateway" => true}),
        cbor!({"isGateway" => true, "decl" => null}),
        cbor!({"isGateway" => true, "decl" => {}}),
        cbor!({"isGateway" => true, "decl" => {"events" => null, "more" => 5}}),
    ] {
        let register = read(payload.unwrap()).unwrap();
        assert_eq!(
            (register.info.is_gateway, &register.info.decl),
            (true, &nothing)
        );
    }
    let entries =
        cbor!({"isGateway" => true, "decl" => {"abilities" => [{"name" => "a", "x" => 1}]}});
    let abilities = read(entries.unwrap()).unwrap().info.decl.abilities;
    assert_eq!(
        abilities,
        [Entry {
            name: "a".into(),
            description: "".into(),
            ..Entry::default()
        }]
    );
}

#[test]
fn a_register_that_is_none_is_malformed() {
    for payload in [
        cbor!(null),
        cbor!([]),
        cbor!({}),
        cbor!({"isGateway" => 1}),
        cbor!({"isGateway" => null}),
        cbor!({"isGateway" => true, "decl" => []}),
        cbor!({"isGateway" => true, "decl" => {"events" => {}}}),
        cbor!({"isGateway" => true, "decl" => {"events" => ["run"]}}),
        cbor!({"isGateway" => true, "decl" => {"events" => [{"description" => "x"}]}}),
        cbor!({"isGateway" => true, "decl" => {"events" => [{"name" => "x", "description" => 1}]}}),
        cbor!({"isGateway" => true, "instance" => "00"}),
        cbor!({"isGateway" => true, "instance" => "zz112233445566778899aabbccddeeff"}),
        cbor!({"isGateway" => true, "maxMessageBytes" => (-1)}),
        cbor!({"isGateway" => true, "link" => 5}),
        cbor!({"isGateway" => true, "wire" => "1"}),
    ] {
        let payload = payload.unwrap();
        assert_eq!(read(payload.clone()), None, "{payload:?}");
        let answer = Payload::new(&payload).unwrap();
        assert_eq!(
            PeerInfo::from_payload(&answer),
            Err(PeerInfoError),
            "{payload:?}"
        );
    }
    for v in [
        cbor!(null),
        cbor!(2),
        cbor!({"major" => 2}),
        cbor!({"major" => "2", "minor" => 1}),
    ] {
        let (whole, v) = (message(Body::Register(Box::new(register()))), v.unwrap());
        let bytes = changed(&whole, |keys| set(keys, "v", v.clone()));
        assert_matches!(decode(bytes), Ok(Decoded::Malformed(_)), "{v:?}");
    }
}

#[test]
fn an_introduction_or_its_answer_that_is_none_is_refused() {
    for value in [
        cbor!(null),
        cbor!([]),
        cbor!({"events" => {}}),
        cbor!({"events" => [], "link" => "00"}),
    ] {
        let payload = payload(value);
        assert_eq!(PeerInfo::from_introduction(&payload), Err(PeerInfoError));
        assert_eq!(Native::from_payload(&payload), None);
    }
}

#[test]
fn null_counts_as_absent_in_a_register() {
    let payload = cbor!({
        "isGateway" => false, "instance" => null, "link" => null, "wire" => null, "maxMessageBytes" => null, "auth" => null,
    });
    let register = read(payload.unwrap()).unwrap();
    assert_eq!(register.info, PeerInfo::default());
    assert_eq!(register.auth, None);
}

#[test]
fn a_credential_comes_out_as_the_bytes_it_came_in() {
    let auth = Payload::new(&["user", "secret"]).unwrap();
    let whole = Register {
        auth: Some(auth.clone()),
        ..register()
    };
    let whole = message(Body::Register(Box::new(whole)));
    let Body::Register(read) = good(&whole.encode().to_bytes()).body else {
        panic!("a register")
    };
    assert_eq!(read.auth, Some(auth));
}

#[test]
fn secrets_are_not_shown() {
    let register = Register {
        auth: Some(Payload::new("sesame").unwrap()),
        ..register()
    };
    let shown = format!("{register:?}");
    assert!(!shown.contains("sesame"), "{shown}");
}

#[test]
fn the_length_of_a_declaration_is_that_of_its_bytes() {
    for decl in [Decl::default(), register().info.decl] {
        let info = PeerInfo::new(false, decl.clone(), None);
        let around = b"\xa2\x69isGateway\xf4\x64decl".len();
        assert_eq!(decl.encoded_len(), info.to_payload().len() - around);
    }
    // Also what has no text takes room.
    let empty = Decl {
        events: vec![Entry::default(); 1000],
        abilities: vec![],
    };
    assert!(empty.encoded_len() > 20 * 1000);
}
