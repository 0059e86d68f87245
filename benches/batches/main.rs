//! A million jobs through `nacp-cli`: how fast `submit` and `results` are, and what a deep queue with priorities and
//! concurrency keys, or one of jobs that wait, costs. Linux only.
//!
//! `cargo bench -p nacp-cli --bench batches -- [ROUNDS] [commands|depth|waiting]` prints the figures of each round of each part, or of that one.
#![expect(clippy::print_stdout, reason = "it prints its figures")]

mod commands;
mod comparison;
mod depth;
mod hub;
mod waiting;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[tokio::main]
async fn main() -> Outcome {
    if !cfg!(target_os = "linux") {
        return Err("this benchmark needs Linux, because it reads /proc".into());
    }
    let arguments: Vec<_> = std::env::args().collect();
    let (jobs, rounds) = match arguments.iter().any(|it| it == "--test") {
        true => (2000, 1),
        false => (1_000_000, 3),
    };
    let rounds = arguments
        .iter()
        .find_map(|it| it.parse().ok())
        .unwrap_or(rounds);
    let mut names = arguments.iter().map(String::as_str);
    let only = names.find(|it| ["commands", "depth", "waiting"].contains(it));
    let runs = |part| only.is_none_or(|only| only == part);
    for _ in 0..rounds {
        if runs("commands") {
            commands::run(jobs).await?;
        }
        if runs("depth") {
            depth::run(jobs).await?;
        }
        if runs("waiting") {
            waiting::run(jobs / 10).await?;
        }
    }
    Ok(())
}
