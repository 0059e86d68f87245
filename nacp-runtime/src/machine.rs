//! The memory available to this process.

use std::fs;
use std::path::Path;

/// Returns the least of the machine's memory and the limits of the process's cgroups, in bytes. Known on Linux only.
pub fn system_memory() -> Option<u64> {
    cfg!(any(target_os = "linux", target_os = "android"))
        .then(|| memory_from(|path| fs::read_to_string(path).ok()))?
}

fn memory_from(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    // Version 2 has an empty controller list.
    let hierarchies = [("", "memory.max"), ("memory", "memory.limit_in_bytes")];
    let files = hierarchies.into_iter().flat_map(|(controller, file)| {
        let root = Path::new("/sys/fs/cgroup").join(controller);
        let own = Path::new(own_cgroup(&groups, controller).unwrap_or_default());
        own.ancestors()
            .map(move |group| root.join(group).join(file))
    });
    let limits = files.filter_map(|file| bytes(&read(&file)?));
    let machine = read(Path::new("/proc/meminfo")).as_deref().and_then(total);
    limits.chain(machine).min()
}

/// Returns the process's cgroup, relative to the root of the controller's hierarchy.
fn own_cgroup<'a>(groups: &'a str, controller: &str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers
            .split(',')
            .any(|name| name == controller)
            .then(|| path.trim_start_matches('/'))
    })
}

/// Parses a limit. `max` means that there is none.
fn bytes(text: &str) -> Option<u64> {
    text.trim().parse().ok().filter(|&bytes| bytes > 0)
}

fn total(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    bytes(line.trim().strip_suffix("kB")?)?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_own_cgroup_and_its_ancestors_applies() {
        let cases = [
            ("0::/slice/unit", "slice/unit/memory.max", "2048\n", 2048),
            ("0::/slice/unit", "slice/memory.max", "2048\n", 2048),
            ("0::/slice/unit", "slice/unit/memory.max", "max\n", 16384),
            ("0::/slice/unit", "slice/other/memory.max", "2048\n", 16384),
            (
                "2:cpu:/a\n1:memory:/b",
                "memory/b/memory.limit_in_bytes",
                "2048",
                2048,
            ),
            ("", "memory.max", "2048", 2048),
        ];
        for (groups, file, limit, expected) in cases {
            let file = format!("/sys/fs/cgroup/{file}");
            let files = [
                ("/proc/self/cgroup", groups),
                ("/proc/meminfo", "MemTotal:  16 kB\n"),
                (&file, limit),
            ];
            let read = |path: &Path| {
                Some(
                    files
                        .iter()
                        .find(|(name, _)| Path::new(name) == path)?
                        .1
                        .to_owned(),
                )
            };
            assert_eq!(memory_from(read), Some(expected), "{file}");
        }
        assert_eq!(memory_from(|_| None), None);
    }
}
