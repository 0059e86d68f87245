//! Probe, call and watch NACP apps.

fn main() -> std::process::ExitCode {
    nacp_cli::run()
}
