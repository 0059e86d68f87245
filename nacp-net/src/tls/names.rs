//! App ids in certificates and file names.

use std::fmt::Write as _;

use nacp_proto::AppId;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

const SCHEME: &str = "nacp:";

pub(super) fn uri_of(app: &AppId) -> String {
    SCHEME.to_owned() + &escaped(app.as_str())
}

/// Neither `@` nor `+` is left in an escaped name, so no two apps have the same file.
pub(super) fn file_of(app: &str) -> String {
    escaped(app).replace("/%2A", "@").replace('/', "+")
}

/// The inverse of [`file_of`].
pub(super) fn app_of_file(file: &str) -> Option<AppId> {
    unescaped(&file.replace('@', "/%2A").replace('+', "/"))
}

/// Percent-encodes an app id.
fn escaped(app: &str) -> String {
    let mut escaped = String::new();
    for byte in app.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            // Writing into a string does not fail.
            let _ = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}

/// Returns the apps in a certificate's URI names.
pub(super) fn apps_by_uri(certificate: &CertificateDer<'_>) -> Vec<AppId> {
    let certificate = EndEntityCert::try_from(certificate).ok();
    let uris = certificate.iter().flat_map(|known| known.valid_uri_names());
    uris.filter_map(app_of).collect()
}

/// Returns the apps in a certificate's URI and DNS names.
pub(super) fn apps_of(certificate: &CertificateDer<'_>) -> Vec<AppId> {
    let Ok(certificate) = EndEntityCert::try_from(certificate) else {
        return Vec::new();
    };
    let by_uri = certificate.valid_uri_names().filter_map(app_of);
    let by_dns = certificate
        .valid_dns_names()
        .filter_map(|name| AppId::new(name).ok());
    by_uri.chain(by_dns).collect()
}

/// Returns whether a certificate names `app` or its name prefix.
pub(super) fn covers(certificate: &CertificateDer<'_>, app: &AppId) -> bool {
    let names = apps_of(certificate);
    app.lookup(|app| names.contains(app).then_some(()))
        .is_some()
}

fn app_of(uri: &str) -> Option<AppId> {
    unescaped(uri.strip_prefix(SCHEME)?)
}

fn unescaped(name: &str) -> Option<AppId> {
    let mut parts = name.split('%');
    let mut name = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(digits, 16).ok()?);
        name.extend(rest.as_bytes());
    }
    AppId::new(String::from_utf8(name).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_shell_safe_and_unique() {
        for (app, file) in [
            ("worker", "worker"),
            ("worker/*", "worker@"),
            ("worker/", "worker+"),
            ("worker/7", "worker+7"),
            ("a@b+c d", "a%40b%2Bc%20d"),
        ] {
            assert_eq!(file_of(app), file);
            assert_eq!(app_of_file(file), AppId::new(app).ok());
        }
    }

    #[test]
    fn app_ids_round_trip_through_uris() {
        for name in ["worker", "render/7", "ü b%c:d", "*x", "a@b"] {
            let app = AppId::new(name).unwrap();
            let uri = uri_of(&app);
            assert!(uri.is_ascii());
            assert_eq!(app_of(&uri), Some(app), "{uri}");
        }
        assert_eq!(uri_of(&AppId::new("a b").unwrap()), "nacp:a%20b");
        for bad in [
            "worker", "nacp:", "nacp:%", "nacp:%4", "nacp:%zz", "nacp:%ff", "nacp:*",
        ] {
            assert_eq!(app_of(bad), None, "{bad}");
        }
    }
}
