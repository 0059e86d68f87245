use nacp::store::PostgresStore;
use percent_encoding::percent_decode;

const PASSWORD: &str = "hunter2";

/// The files that these parameters name would be opened.
const FILES: [&str; 4] = ["sslrootcert", "sslcrl", "sslcert", "sslkey"];

/// No error about a PostgreSQL URL shows its password, whatever surrounds that.
pub fn store_urls(data: &[u8]) {
    let decoded = percent_decode(data).decode_utf8_lossy();
    let is_excluded = FILES
        .iter()
        .chain([&PASSWORD])
        .any(|it| decoded.contains(it));
    let Some(text) = str::from_utf8(data).ok().filter(|_| !is_excluded) else {
        return;
    };
    for url in [
        text.to_owned(),
        format!("postgres://{text}"),
        format!("postgres://user:{PASSWORD}@{text}"),
        format!("postgres://user:{text}{PASSWORD}@host/database"),
        format!("postgres://{text}?password={PASSWORD}"),
        format!("postgres://{text}&password={PASSWORD}"),
    ] {
        if let Err(error) = PostgresStore::check_url(&url) {
            assert!(!error.to_string().contains(PASSWORD), "{url}: {error}");
        }
    }
}
