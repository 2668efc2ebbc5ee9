//! Memory and CPU usage of this process, and the default memory limit of a search.

use std::time::Duration;

use sysinfo::{MemoryRefreshKind, ProcessRefreshKind, ProcessesToUpdate, System};

/// The resources that a process uses.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Physical memory that it uses now, in bytes.
    pub resident_bytes: u64,
    /// Time that all its threads have spent on a processor.
    pub cpu_time: Duration,
}

/// Returns what this process uses, or `None` if the system does not tell, as in a browser.
pub fn usage() -> Option<Usage> {
    let pid = sysinfo::get_current_pid().ok()?;
    let wanted = ProcessRefreshKind::nothing().with_memory().with_cpu();
    let mut system = System::new().ok()?;
    system.refresh_processes_specifics(
        ProcessesToUpdate::Some(&[pid]),
        false,
        wanted.without_tasks(),
    );

    let process = system.process(pid)?;
    Some(Usage {
        resident_bytes: process.memory(),
        cpu_time: Duration::from_millis(process.accumulated_cpu_time()),
    })
}

/// Returns the physical memory that this process uses now, in bytes. It is 0 if the system does not tell.
pub fn current() -> u64 {
    usage().map_or(0, |usage| usage.resident_bytes)
}

/// Returns a memory limit for searches, in bytes: three quarters of the machine's free memory, or of the container's.
/// `None` if that is unknown. A search stops at its limit, before the system kills the process.
pub fn sensible_limit() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());

    // What macOS calls available includes the memory that other programs are using.
    let free = system.total_memory().saturating_sub(system.used_memory());
    if free == 0 {
        return None;
    }
    let of_container = system
        .cgroup_limits()
        .map_or(free, |limits| limits.total_memory);
    Some(free.min(of_container) / 4 * 3)
}
