//! libpq's password file, whose lines are `HOST:PORT:DATABASE:USER:PASSWORD`.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use tokio::task::spawn_blocking;
use tokio_postgres::Config;

use super::host::Host;

const MAX_BYTES: u64 = 16 << 20;

/// libpq looks up its default socket folder as `localhost`. These are the defaults of its common builds.
const DEFAULT_FOLDERS: [&str; 3] = ["/var/run/postgresql", "/run/postgresql", "/tmp"];

/// The result of a lookup. A failure matters only if the server asks for a password.
pub(super) struct Lookup {
    pub(super) password: Option<Vec<u8>>,
    /// Says where the password is from, or why there is none.
    pub(super) explanation: String,
}

/// Reads the file for each connection, so that a new password needs no restart.
pub(super) async fn look_up(path: &Path, host: &Host, config: &Config) -> Lookup {
    let (file, host) = (path.to_owned(), host.clone());
    let [user, database] =
        [config.get_user(), config.get_dbname()].map(|name| name.map(str::to_owned));
    let found = spawn_blocking(move || {
        let contents = read(&file)?;
        let user = user.map_or_else(whoami::username, Ok)?;
        let database = database.as_ref().unwrap_or(&user);
        find(&contents, &host, database, &user)
            .ok_or_else(|| io::Error::other(format!("no line matches {host}:{database}:{user}")))
    });
    let path = path.display();
    let (password, explanation) = match found.await.unwrap_or_else(|error| Err(error.into())) {
        Ok((line, password)) if password.is_empty() => {
            (None, format!("{path}: line {line} has no password"))
        }
        Ok((line, password)) => {
            let stray = stray_white_space(&password);
            (
                Some(password),
                format!("the password is from line {line} of {path}{stray}"),
            )
        }
        Err(error) => (None, format!("{path}: {error}")),
    };
    Lookup {
        password,
        explanation,
    }
}

/// As in libpq, these characters are part of the password, but an editor does not show them.
fn stray_white_space(password: &[u8]) -> &'static str {
    if password.contains(&b'\r') {
        ", whose lines must end with LF or CRLF"
    } else if password.trim_ascii() != password {
        ", including the white space around it"
    } else {
        ""
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a FIFO would block.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_BYTES {
        return Err(io::Error::other(
            "it must be a plain file of at most 16 MiB",
        ));
    }
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&metadata) & 0o077 != 0 {
        return Err(io::Error::other(
            "it is ignored because other users have access: run chmod 600 on it",
        ));
    }
    let mut contents = Vec::new();
    File::open(path)?
        .take(MAX_BYTES)
        .read_to_end(&mut contents)?;
    if contents.contains(&0) {
        return Err(io::Error::other("it contains NUL bytes: save it as UTF-8"));
    }
    Ok(contents)
}

/// Returns the number and the password of the first line that matches.
fn find(contents: &[u8], host: &Host, database: &str, user: &str) -> Option<(usize, Vec<u8>)> {
    let contents = contents
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(contents);
    let is_default = DEFAULT_FOLDERS.contains(&host.name.as_str());
    let port = host.port.to_string();
    (1..)
        .zip(contents.split(|byte| *byte == b'\n'))
        .find_map(|(number, mut line)| {
            while let Some(rest) = line.strip_suffix(b"\r") {
                line = rest;
            }
            if line.starts_with(b"#") {
                return None;
            }
            let rest = skip(line, &host.name)
                .or_else(|| skip(line, "localhost").filter(|_| is_default))?;
            let rest = [&port, database, user].into_iter().try_fold(rest, skip)?;
            Some((number, field(rest).0))
        })
}

/// Returns what follows the first field, if that is `*` or `expected`. The colons of an IPv6 address need no escapes.
fn skip<'a>(line: &'a [u8], expected: &str) -> Option<&'a [u8]> {
    if let Some(rest) = line.strip_prefix(b"*:") {
        return Some(rest);
    }
    let (mut value, mut rest) = field(line);
    while value.len() < expected.len() {
        let (more, after) = field(rest?);
        value.push(b':');
        value.extend(more);
        rest = after;
    }
    rest.filter(|_| value == expected.as_bytes())
}

/// Returns the first field without its escapes, and what follows its colon.
fn field(mut line: &[u8]) -> (Vec<u8>, Option<&[u8]>) {
    let mut value = Vec::new();
    loop {
        match line {
            [] => return (value, None),
            [b':', rest @ ..] => return (value, Some(rest)),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => {
                value.push(*byte);
                line = rest;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_line_gives_the_password() {
        for (contents, host, expected) in [
            ("h:7:db:u:p", "h", Some((1, "p"))),
            ("\u{feff}*:*:*:*:p\r\n", "h", Some((1, "p"))),
            (
                "#*:*:*:*:a\n\nh:8:*:*:b\nh:7:*:u:c\n*:*:*:*:d",
                "h",
                Some((4, "c")),
            ),
            (r"h:7:db:u:4\:K\\1:comment", "h", Some((1, r"4:K\1"))),
            (r"h:7:db:u: #p \", "h", Some((1, r" #p \"))),
            ("h:7:db:u:\n*:*:*:*:p", "h", Some((1, ""))),
            (r"\:\:1:7:db:u:p", "::1", Some((1, "p"))),
            ("::1:7:db:u:p", "::1", Some((1, "p"))),
            ("/srv/pg:7:db:u:p", "/srv/pg", Some((1, "p"))),
            ("localhost:7:db:u:p", "/var/run/postgresql", Some((1, "p"))),
            ("localhost:7:db:u:p", "/srv/pg", None),
            (r"\*:7:db:u:p", "h", None),
            ("h*:7:db:u:p\nH:7:db:u:p\n h:7:db:u:p\nh:7:db:u", "h", None),
        ] {
            let host = Host {
                name: host.to_owned(),
                address: None,
                port: 7,
            };
            let expected = expected.map(|(line, password)| (line, password.as_bytes().to_vec()));
            assert_eq!(
                find(contents.as_bytes(), &host, "db", "u"),
                expected,
                "{contents}"
            );
        }
    }
}
