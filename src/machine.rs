//! What the machine has.

use std::fs;

/// Returns the memory of the machine or container in bytes. Known on Linux only.
pub(crate) fn memory() -> Option<u64> {
    let container = [
        "/sys/fs/cgroup/memory.max",
        "/sys/fs/cgroup/memory/memory.limit_in_bytes",
    ];
    let container = container.map(|path| bytes(fs::read_to_string(path).ok()?.trim()));
    let machine = fs::read_to_string("/proc/meminfo").ok();
    container
        .into_iter()
        .flatten()
        .chain(machine.as_deref().and_then(total))
        .min()
}

/// A limit, if there is one: `max` is none.
fn bytes(text: &str) -> Option<u64> {
    text.parse().ok().filter(|&bytes| bytes > 0)
}

fn total(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(bytes(line.trim().strip_suffix("kB")?.trim())? * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_read() {
        let meminfo = "MemTotal:       16384 kB\nMemFree:         1024 kB\n";
        assert_eq!(total(meminfo), Some(16 << 20));
        assert_eq!((bytes("max"), bytes("1024")), (None, Some(1024)));
        assert_eq!(memory().is_some(), cfg!(target_os = "linux"));
    }
}
