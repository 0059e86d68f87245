use nacp_net::{SocketUrl, Sockets, Target, TargetError};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::support::{Server, dial};

#[test]
fn a_target_splits_into_its_app_and_addresses() {
    for (text, app, addresses) in [
        ("tls://gateway@h:1", "gateway", "tls://h:1"),
        (" TLS://worker/7@a:1,b:2", "worker/7", "tls://a:1 tls://b:2"),
        ("tls://g@a:1,tls://b:2", "g", "tls://a:1 tls://b:2"),
        ("wss://g@h/nacp", "g", "wss://h/nacp"),
        ("https://g@h/nacp", "g", "https://h/nacp"),
        ("g@https://a/x,b:2", "g", "https://a/x,b:2"),
        ("g@http://a/?ids=1,2,b:2", "g", "http://a/?ids=1,2 b:2"),
        ("g@tls://a:1,tcp://b:2", "g", "tls://a:1 tcp://b:2"),
        ("g@wss://a/x,quic://b:2", "g", "wss://a/x quic://b:2"),
        ("g@wss://a/x,b:2,tcp://c:3", "g", "wss://a/x,b:2 tcp://c:3"),
        (
            "g@ws://a/?to=https://x,b:2",
            "g",
            "ws://a/?to=https://x b:2",
        ),
        ("a@b@h:1", "a@b", "h:1"),
        ("spiffe://org/a@h:1", "spiffe://org/a", "h:1"),
        ("g@wss://h/?user=a@b:1", "g", "wss://h/?user=a@b:1"),
        (
            "g@wss://h/?scope=a,b&token=7",
            "g",
            "wss://h/?scope=a,b&token=7",
        ),
        (
            "wss://g@a/?ids=1,2&x,b/?id=3",
            "g",
            "wss://a/?ids=1,2&x wss://b/?id=3",
        ),
        ("g@ws://a/?id=1,b:2,ws://c", "g", "ws://a/?id=1 b:2 ws://c"),
        ("g@unix:/run/a@1.sock", "g", "unix:/run/a@1.sock"),
        ("unix:/run/a@1.sock", "", "unix:/run/a@1.sock"),
        ("tls://h:1", "", "tls://h:1"),
    ] {
        let target: Target = text.parse().unwrap();
        assert_eq!(target.app().map_or("", |app| app.as_str()), app, "{text}");
        assert_eq!(target.addresses().join(" "), addresses, "{text}");
        assert_eq!(target.to_string().parse(), Ok(target));
    }
}

#[test]
fn an_ambiguous_target_is_refused() {
    for text in [
        "tls://g@tcp://h:1",
        "tls://g@a:1,tls://g@b:1",
        "wss://h/?user=a@b:1",
        "ssl://g@h:1",
        "https://user:password@h:1",
        "http://h/?user=a@b:1",
        "tls:/g@h:1",
    ] {
        assert_eq!(
            text.parse::<Target>(),
            Err(TargetError::Ambiguous),
            "{text}"
        );
    }
}

#[test]
fn a_plain_address_beside_an_encrypted_one_needs_its_scheme() {
    for text in [
        "g@tls://a:1,b:2",
        "g@b:2,TLS://a:1",
        "wss://a,b:2?token=7",
        "tls://a:1,tcp://c:3,b:2",
        "ssl://a:1,b:2",
        "https://a,b:2",
    ] {
        let expected = TargetError::Unencrypted("b:2".into());
        assert_eq!(text.parse::<Target>(), Err(expected), "{text}");
    }
}

#[test]
fn an_address_is_normalised() {
    for (text, canonical, host) in [
        ("tcp://h:1", "h:1", "h:1"),
        (" h:1/\n", "h:1", "h:1"),
        ("tcp://unix:1", "tcp://unix:1", "unix:1"),
        ("TLS://h:1/", "tls://h:1", "h:1"),
        ("Ws://h:7000/Nacp", "ws://h:7000/Nacp", "h:7000"),
        ("ws://[::1]", "ws://[::1]", "[::1]:80"),
        ("wss://h/", "wss://h", "h:443"),
        ("HTTP://h/nacp", "http://h/nacp", "h:80"),
        ("https://h/", "https://h", "h:443"),
        ("wss://h?token=7", "wss://h/?token=7", "h:443"),
        ("unix:///run/a", "unix:/run/a", ""),
    ] {
        let url: SocketUrl = text.parse().unwrap();
        assert_eq!(url.to_string(), canonical);
        assert_eq!(
            url.host().map(ToString::to_string).unwrap_or_default(),
            host
        );
    }
}

#[test]
fn an_invalid_address_is_a_permanent_error_that_names_the_cause() {
    for (text, cause) in [
        ("ftp://h:1", "unknown scheme `ftp://`"),
        ("tls://h", "port is missing"),
        ("ws://", "address is empty"),
        (&format!("unix:{}", "x".repeat(108)), "path has 108 bytes"),
    ] {
        let error = text.parse::<SocketUrl>().unwrap_err();
        assert!(
            error.is_permanent() && error.to_string().contains(cause),
            "{error}"
        );
    }
}

#[test]
fn random_targets_round_trip_and_never_lose_encryption() {
    let pieces = [
        "TLS://", "wss://", "tcp://", "unix:", "@", "g@", "h:1", "h:1", "[::1]", "/", "?", ",",
        " ", "é",
    ];
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut valid = 0;
    for round in 0..20_000 {
        let text: String = (0..=round % 6)
            .map(|_| pieces[rng.next_u32() as usize % pieces.len()])
            .collect();
        if let Ok(target) = text.parse::<Target>()
            && let Ok(url) = target.address().parse::<SocketUrl>()
        {
            let asks_for_tls = pieces[..2].iter().any(|scheme| text.starts_with(scheme));
            assert!(url.is_encrypted() || !asks_for_tls, "{text}");
            assert_eq!(url.to_string().parse().ok(), Some(url), "{text}");
            valid += 1;
        }
    }
    assert!(valid > 1000, "{valid}");
}

#[tokio::test]
async fn listeners_and_clients_accept_the_same_spellings() {
    let sockets = Sockets::default();
    for address in ["TCP://127.0.0.1:0/", "WS://127.0.0.1:0/NACP"] {
        let mut server = Server::start(&sockets, address).await;
        let _client = dial(&sockets, &format!("{}/", server.address.to_uppercase()))
            .await
            .unwrap();
        assert!(server.next().await.unwrap().is_private());
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_socket_path_can_have_the_full_length() {
    use std::os::unix::fs::MetadataExt as _;

    use nacp_net::Transport as _;

    let (sockets, folder) = (Sockets::default(), tempfile::tempdir().unwrap());
    for len in [104, 107] {
        let path = format!("{:x<len$}", format!("{}/", folder.path().display()));
        let address = format!("unix:{path}");
        let listener = sockets.listen(&address).await.unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        sockets.listen(&address).await.unwrap_err();
        dial(&sockets, &address).await.unwrap();
        drop(listener);
        assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
    }
}

#[test]
fn only_display_shows_the_queries_of_a_target() {
    let text = "app@ws://a:1/nacp?token=sesame,b:2,ws://c:3/?sesame?";
    let target: Target = text.parse().unwrap();
    assert_eq!(target.to_string(), text);
    let redacted = target.redacted().to_string();
    assert_eq!(redacted, "app@ws://a:1/nacp,b:2,ws://c:3/");
    let debug = format!("{target:?}");
    let addresses = r#"["ws://a:1/nacp", "b:2", "ws://c:3/"]"#;
    assert!(debug.contains(addresses), "{debug}");
    assert!(!debug.contains("sesame"), "{debug}");
}

#[test]
fn a_target_has_a_remote_fallback_if_one_of_several_addresses_is_not_on_loopback() {
    for (target, expected) in [
        ("hub@example.org:1", false),
        ("hub@127.0.0.1:1,localhost:2", false),
        ("hub@127.0.0.1:1,example.org:2", true),
    ] {
        let parsed: Target = target.parse().unwrap();
        assert_eq!(parsed.has_remote_fallback(), expected, "{target}");
    }
}
