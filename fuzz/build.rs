//! Links the `node` target without libFuzzer's comparison tracing.
//!
//! Tracing copies compared values into the input. That helps a parser, but this target's input is a list of choices, and
//! tracing would take about half of its time. `cargo fuzz --no-trace-compares` would need a second build of every dependency.

use std::path::Path;
use std::{env, fs, io};

const HOOKS: [&str; 10] = [
    "cmp1",
    "cmp2",
    "cmp4",
    "cmp8",
    "const_cmp1",
    "const_cmp2",
    "const_cmp4",
    "const_cmp8",
    "switch",
    "pc_indir",
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    // The linkers of macOS and Windows have no `--wrap`.
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux");
    if !is_linux || env::var_os("CARGO_CFG_FUZZING").is_none() {
        return Ok(());
    }
    let hooks = HOOKS.map(|hook| format!("__sanitizer_cov_trace_{hook}"));
    for hook in &hooks {
        println!("cargo::rustc-link-arg-bin=node=-Wl,--wrap={hook}");
    }
    // In C, because exporting a symbol from Rust is unsafe. The linker's driver compiles it.
    let stubs = hooks.map(|hook| format!("void __wrap_{hook}(void) {{}}\n"));
    let source = Path::new(&env::var_os("OUT_DIR").expect("Cargo sets it")).join("hooks.c");
    println!("cargo::rustc-link-arg-bin=node=-O2");
    println!("cargo::rustc-link-arg-bin=node={}", source.display());
    fs::write(source, stubs.concat())
}
