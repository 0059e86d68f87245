#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| nacp_fuzz::values(data));

#[cfg(not(fuzzing))]
fn main() {}
