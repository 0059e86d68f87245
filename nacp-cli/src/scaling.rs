//! Parsers and printers take about linear time.
//!
//! At this input size linear work takes a fraction of a second and quadratic work takes minutes, so one generous timeout
//! separates them on any machine.

use std::hint::black_box;
use std::sync::mpsc;
use std::time::Duration;

use ciborium::Value;

use crate::client::target::Target;
use crate::commands::decode::diag::diag;
use crate::commands::sub::template::Template;
use crate::escape;
#[cfg(feature = "server")]
use crate::service::{Config, Role};
use crate::ui::output::{hung, table};
use crate::value;

const SIZE: usize = 256 << 10;
const TIMEOUT: Duration = Duration::from_secs(30);

fn finishes<T: Send + 'static>(what: &str, work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, done) = mpsc::channel();
    std::thread::spawn(move || drop(sender.send(work())));
    done.recv_timeout(TIMEOUT)
        .unwrap_or_else(|error| panic!("{what}: {error}"))
}

/// Returns `SIZE` bytes of tokens. The first seeds repeat one token each, and later ones mix them.
fn text(tokens: &[&str], seed: usize) -> String {
    let mut state = seed as u64;
    let mut text = String::new();
    while text.len() < SIZE {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        text += tokens
            .get(seed)
            .unwrap_or(&tokens[(state >> 33) as usize % tokens.len()]);
    }
    text
}

fn scales(tokens: &[&str], work: fn(&str)) {
    for seed in 0..tokens.len() + 2 {
        let text = text(tokens, seed);
        finishes(&format!("seed {seed} of {tokens:?}"), move || work(&text));
    }
}

#[test]
fn arguments_are_parsed_in_linear_time() {
    scales(&["@", "h:1,", " ", "@ ", "tls://", "/"], |text| {
        drop(black_box(text.parse::<Target>()))
    });
    scales(&["1s ", "0", "M"], |text| {
        drop(black_box(value::duration::duration(text)))
    });
    scales(&["{{", "{name}", "a", "{/a}"], |text| {
        assert!(text.parse::<Template>().is_ok())
    });
    scales(&["9"], |text| {
        assert!(value::payload(&format!(r#"{{"$bigint":"{text}"}}"#)).is_err())
    });
}

#[test]
fn configuration_and_pem_files_are_parsed_in_linear_time() {
    fn saved(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }
    #[cfg(feature = "server")]
    scales(&["'h:1',", "[", "{a.b=", "#\n"], |text| {
        let file = saved(&format!("listen = [{text}]"));
        drop(black_box(Config::load(Role::Gateway, Some(file.path()))));
    });
    scales(
        &["-----BEGIN CERTIFICATE-----\n", "AAAA\r", "\u{feff} "],
        |text| {
            let file = saved(text);
            let tls = nacp::connection::Tls::new().authorities(file.path());
            assert!(tls.check_issuer().is_err());
        },
    );
    scales(&["9", ".", " KiB"], |text| {
        assert!(value::size::size(text).is_err())
    });
}

#[test]
fn values_round_trip_in_linear_time() {
    let tokens = [
        "18446744073709551617,",
        r#""\\\"1","#,
        "[[-1.5]],",
        r#"{"$map":[[1,2]]},"#,
    ];
    scales(&tokens, |text| {
        let payload = value::payload(&format!("[{text}0]")).unwrap();
        let again = value::payload(&value::shown(&payload).to_string()).unwrap();
        assert!(again == payload);
        assert_eq!(diag(payload.as_cbor()).unwrap().1, payload.len());
    });
}

#[test]
fn nested_maps_and_huge_integers_are_printed_in_linear_time() {
    let huge = Value::Tag(2, Box::new(Value::Bytes(vec![0xff; SIZE])));
    let nested = (0..40).fold(huge, |inner, _| {
        Value::Map(vec![("a".into(), inner), (1.into(), 1.into())])
    });
    let json = finishes("nested maps", move || value::to_json(&nested));
    let tag = json.pointer(&format!("{}/$tag", "/$map/0/1".repeat(40)));
    assert_eq!(tag, Some(&2.into()));
}

#[test]
fn text_is_printed_in_linear_time() {
    scales(&["a ", "\u{301}", "\u{1b}[", "\u{202e}", "\n"], |text| {
        assert!(!escape::escaped(text).contains(['\u{1b}', '\u{202e}', '\n']));
        black_box(hung("error: ", &escape::harmless(text.to_owned()), 73));
    });
    let widths = [SIZE].into_iter().chain([1; 100]);
    let rows = widths.map(|width| ["a".repeat(width), "b".to_owned()]);
    assert!(table(["A", "B"], rows, usize::MAX).concat().len() < 2 * SIZE);
}
