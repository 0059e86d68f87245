use std::env;
use std::io;

use anstream::ColorChoice;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::error::exit::{Exit, NAGIOS_UNKNOWN};
use crate::error::failure::Failure;
use crate::error::features;
use crate::error::password::masked;
use crate::ui::blocking::write_styled;
use crate::ui::output::{Format, Output};

/// Shows the help or version that was asked for, or what is wrong with the arguments; the exit code.
pub(crate) fn answer(mut error: clap::Error) -> u8 {
    if let Some(ContextValue::String(command)) = error.get(ContextKind::InvalidSubcommand)
        && let Some(message) = features::missing_command(command)
    {
        error = clap::Error::raw(ErrorKind::InvalidSubcommand, message + "\n");
    }
    // `call --key K` means the key of a job.
    if error.kind() == ErrorKind::MissingRequiredArgument
        && let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg)
        && missing
            .iter()
            .any(|argument| argument.starts_with("--cert "))
        && env::args_os().any(|argument| argument == "call")
    {
        let instead = ContextValue::String("--job-key".to_owned());
        error.insert(ContextKind::SuggestedArg, instead);
    }
    if !error.use_stderr() {
        return print_help(&error.render());
    }
    let text = masked(error.render().ansi().to_string());
    // There is nowhere to report that this has failed.
    let _ = write_styled(io::stderr(), ColorChoice::Auto, text.as_bytes());
    let is_check = env::args_os().any(|argument| argument == "check");
    if env::args_os().any(|argument| argument == "--nagios")
        || is_check && value_of(&["--format"]).as_deref() == Some("nagios")
    {
        let mut output = Output::new(Format::Human, ColorChoice::Never, true);
        return match output.plain(format_args!("NACP UNKNOWN - {}", sentence(&error))) {
            Ok(()) => NAGIOS_UNKNOWN,
            Err(error) => written(Err(error)).number(),
        };
    }
    let Some(format) = format_asked_for() else {
        return Exit::Usage.number();
    };
    let failure = Failure::usage(sentence(&error));
    let mut output = Output::new(format, ColorChoice::Never, true);
    match output.failure_document("error", &failure) {
        Ok(()) => Exit::Usage.number(),
        Err(error) => written(Err(error)).number(),
    }
}

/// Prints help or the version, and returns the exit code.
pub(crate) fn print_help(text: &StyledStr) -> u8 {
    let text = text.ansi().to_string();
    written(write_styled(
        io::stdout(),
        ColorChoice::Auto,
        text.as_bytes(),
    ))
    .number()
}

/// How a run ends whose output could not be written: a reader that has gone wants no more.
pub(crate) fn written(result: io::Result<()>) -> Exit {
    match result {
        Ok(()) => Exit::Fine,
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Fine,
        Err(error) => {
            let failure = Failure::local("output", format!("cannot write the output: {error}"));
            let output = Output::new(Format::Human, ColorChoice::Auto, false);
            output.notes().failure("", &failure);
            Exit::Local
        }
    }
}

fn format_asked_for() -> Option<Format> {
    if env::args_os().any(|argument| argument == "--json") {
        return Some(Format::Json);
    }
    match value_of(&["-o", "--output"])?.as_str() {
        "json" => Some(Format::Json),
        "ndjson" => Some(Format::Ndjson),
        _ => None,
    }
}

/// The value of an option. The arguments could not be read, so they are looked through for this one
/// alone.
fn value_of(names: &[&str]) -> Option<String> {
    let arguments = || {
        env::args_os()
            .skip(1)
            .map(|text| text.to_string_lossy().into_owned())
    };
    let behind = arguments().zip(arguments().skip(1));
    let apart = behind
        .filter(|(name, _)| names.contains(&name.as_str()))
        .map(|(_, value)| value);
    let joined = arguments().filter_map(|argument| {
        let value = names.iter().find_map(|name| argument.strip_prefix(name))?;
        Some(value.trim_start_matches('=').to_owned()).filter(|value| !value.is_empty())
    });
    apart.chain(joined).next()
}

/// What is wrong, without usage and tips.
fn sentence(error: &clap::Error) -> String {
    if error.kind() == ErrorKind::MissingSubcommand {
        return "a command is missing".to_owned();
    }
    let rendered = masked(error.render().to_string());
    let sentence = rendered.split("\n\n").next().unwrap_or_default();
    let sentence = sentence.trim_start_matches("error: ");
    sentence.split_whitespace().collect::<Vec<_>>().join(" ")
}
