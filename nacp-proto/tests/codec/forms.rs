//! Types with two forms, as JSON has them and as each release has written them.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use nacp_proto::{EpochMillis, Payload};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::values::form::Form;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Port(u16);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Route {
    None,
    Direct(IpAddr),
    Via(IpAddr, SocketAddr),
    Named { id: Option<Uuid> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Host {
    routes: Vec<Route>,
    ports: BTreeMap<Port, (IpAddr, EpochMillis)>,
    counts: BTreeMap<i64, BTreeMap<bool, u32>>,
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn every_form_decodes_and_only_keys_and_dates_differ_from_json(
        ip: IpAddr,
        port: u16,
        id: u128,
        millis: u32,
        counts: BTreeMap<i64, BTreeMap<bool, u32>>,
    ) {
        let named = Route::Named { id: Some(Uuid::from_u128(id)) };
        let routes = vec![Route::None, Route::Direct(ip), Route::Via(ip, (ip, port).into()), named];
        let ports = BTreeMap::from([(Port(port), (ip, EpochMillis(millis.into())))]);
        let host = Host { routes, ports, counts };
        let json = serde_json::to_value(&host)?;
        let [current, binary, quoted] = Form::ALL.map(|form| form.encode(&host).unwrap());
        prop_assert_eq!(&quoted.decode::<Value>()?, &json);
        for payload in [current, binary, quoted, Payload::new(&json)?] {
            prop_assert_eq!(&payload.decode::<Host>()?, &host);
        }
    }
}

#[test]
fn a_tagged_date_keeps_its_unit_beside_readable_values() {
    let (date, id) = (EpochMillis(7000), Uuid::from_u128(1));
    let mixed = Form::Binary.encode(&(date, id, "127.0.0.1")).unwrap();
    assert_eq!(mixed.decode(), Ok((date, id, IpAddr::from([127, 0, 0, 1]))));
}

#[test]
fn only_keys_may_be_quoted_and_errors_name_the_actual_fault() {
    for (json, error) in [
        (
            json!({"1": ["::1", "2"]}),
            r#"["1"][1]: invalid type: text, expected u8"#,
        ),
        (
            json!({"1": ["nowhere", 2]}),
            r#"["1"][0]: invalid IP address syntax"#,
        ),
        (
            json!({"256": ["::1", 2]}),
            r#"["256"]: invalid value: map key, expected u8"#,
        ),
    ] {
        let decoded = Payload::new(&json)
            .unwrap()
            .decode::<BTreeMap<u8, (IpAddr, u8)>>();
        assert_eq!(decoded.unwrap_err().to_string(), error);
    }
    let binary = Form::Binary
        .encode(&(IpAddr::from([127, 0, 0, 1]), "2"))
        .unwrap();
    let error = binary.decode::<(IpAddr, u8)>().unwrap_err();
    assert_eq!(error.to_string(), "[1]: invalid type: text, expected u8");
}

#[test]
fn bytes_and_tags_are_preserved() {
    assert_eq!(Payload::new(&vec![1_u8]).unwrap().as_cbor(), [0x41, 1]);
    let tagged = Payload::from_cbor(vec![0xc9, 0x41, 1]).unwrap();
    assert_eq!(Payload::new(&tagged), Ok(tagged));
}

#[test]
fn a_type_that_discards_errors_reads_both_forms() {
    /// Text if readable and otherwise a number, as a set of flags is.
    #[derive(Debug, PartialEq)]
    struct Lenient(Option<u8>);

    impl<'de> Deserialize<'de> for Lenient {
        fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            Ok(Self(match from.is_human_readable() {
                true => String::deserialize(from)
                    .ok()
                    .and_then(|it| it.parse().ok()),
                false => u8::deserialize(from).ok(),
            }))
        }
    }
    for (sent, read) in [
        (json!("7"), Some(7)),
        (json!(7), Some(7)),
        (json!(true), None),
    ] {
        assert_eq!(Payload::new(&sent).unwrap().decode(), Ok(Lenient(read)));
    }
}
