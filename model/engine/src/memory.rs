//! Memory usage of this process, and a limit for searches. Linux only: elsewhere, the usage is 0, and there is no
//! limit.

use std::fs;

/// Returns the physical memory that this process uses now, in bytes.
pub fn current() -> u64 {
    of_status("VmRSS:")
}

/// Returns the highest memory usage since the process started, in bytes.
pub fn peak() -> u64 {
    of_status("VmHWM:")
}

/// Returns a memory limit for searches, in bytes: three quarters of the machine's free memory, or of the container's.
/// `None` if that is unknown. A search stops at its limit, before the system kills the process.
pub fn sensible_limit() -> Option<u64> {
    let free = field(&fs::read_to_string("/proc/meminfo").ok()?, "MemAvailable:")?;
    let of_container = [
        "/sys/fs/cgroup/memory.max",
        "/sys/fs/cgroup/memory/memory.limit_in_bytes",
    ]
    .iter()
    .filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok());
    Some(of_container.fold(free, u64::min) / 4 * 3)
}

fn of_status(name: &str) -> u64 {
    fs::read_to_string("/proc/self/status")
        .ok()
        .and_then(|text| field(&text, name))
        .unwrap_or(0)
}

/// Returns the value of a line such as `VmRSS:   1234 kB`, in bytes. `name` is its start: `VmRSS:`.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace()
        .next()?
        .parse::<u64>()
        .ok()
        .map(|kib| kib * 1024)
}
