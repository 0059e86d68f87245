//! Generates manual pages.

use std::path::PathBuf;
use std::{fs, io};

use clap::Args;
use clap_mangen::Man;
use serde::Serialize;

use crate::error::failure::{Failure, Stop};
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli man | man -l -                 read it
  nacp-cli man --dir /usr/share/man/man1  a page for each command, too";

/// Print the manual page, or write all pages into a folder
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ManArgs {
    /// Write a page for each command into this folder
    #[arg(long, value_name = "FOLDER")]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Serialize)]
struct Page {
    page: String,
}

/// Where they were written to.
#[derive(Serialize)]
struct Pages {
    pages: Vec<String>,
}

pub(crate) fn run(
    args: &ManArgs,
    mut program: clap::Command,
    output: &mut Output,
) -> Result<(), Stop> {
    let Some(dir) = &args.dir else {
        let page = page(Man::new(program))?;
        output.human(page.trim_end())?;
        return Ok(output.document("man", Page { page }, None)?);
    };
    program.build();
    let failed = |error: io::Error| {
        Failure::local("man", format!("cannot write to {}: {error}", dir.display()))
    };
    fs::create_dir_all(dir).map_err(failed)?;
    let mut pages = Vec::new();
    for command in std::iter::once(&program).chain(program.get_subcommands().filter(is_ours)) {
        let name = match command.get_name() {
            "nacp-cli" => "nacp-cli.1".to_owned(),
            command => format!("nacp-cli-{command}.1"),
        };
        let path = dir.join(name);
        fs::write(&path, page(Man::new(command.clone()))?).map_err(failed)?;
        pages.push(path.display().to_string());
    }
    Ok(output.document("man", Pages { pages }, None)?)
}

/// `help` shows what the others have.
fn is_ours(command: &&clap::Command) -> bool {
    command.get_name() != "help"
}

fn page(man: Man) -> Result<String, Failure> {
    let mut page = Vec::new();
    let rendered = man.render(&mut page);
    rendered.map_err(|error| Failure::local("man", error.to_string()))?;
    Ok(String::from_utf8_lossy_owned(page))
}
