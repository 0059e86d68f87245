#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    nacp_fuzz::spools(data, |read| allocation_counter::measure(read).bytes_max);
});

#[cfg(not(fuzzing))]
fn main() {}
