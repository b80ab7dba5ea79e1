//! What Linux tells of this process. Elsewhere nothing is known, and nothing depends on it.

use std::fs::{read_dir, read_to_string};

/// Ticks a second in which the kernel reports processor time; the same on every architecture that we run on.
const TICKS: f64 = 100.0;

/// Bytes of this process that are in memory.
pub fn resident_bytes() -> Option<u64> {
    bytes_in(&read_to_string("/proc/self/status").ok()?, "VmRSS:")
}

/// Bytes of memory that the machine has.
pub fn machine_bytes() -> Option<u64> {
    bytes_in(&read_to_string("/proc/meminfo").ok()?, "MemTotal:")
}

/// The usual metrics of a process: name, help and value.
pub fn metrics() -> Option<[(&'static str, &'static str, f64); 7]> {
    // The program's name stands in brackets and may hold anything; proc(5) numbers the field behind it 3.
    let stat = read_to_string("/proc/self/stat").ok()?;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
    let first = |path, name| number_in(&read_to_string(path).ok()?, name).map(|number| number as f64);
    Some([
        ("process_cpu_seconds_total", "user and system CPU time, in seconds", (field(14)? + field(15)?) / TICKS),
        ("process_threads", "number of threads", field(20)?),
        (
            "process_start_time_seconds",
            "process start time, in seconds since the Unix epoch",
            first("/proc/stat", "btime")? + field(22)? / TICKS,
        ),
        ("process_virtual_memory_bytes", "virtual memory size, in bytes", field(23)?),
        ("process_resident_memory_bytes", "resident memory size, in bytes", resident_bytes()? as f64),
        ("process_open_fds", "number of open files and connections", read_dir("/proc/self/fd").ok()?.count() as f64),
        (
            "process_max_fds",
            "maximum number of open files and connections",
            first("/proc/self/limits", "Max open files")?,
        ),
    ])
}

/// The first number behind a name in a table of the kernel's.
fn number_in(table: &str, name: &str) -> Option<u64> {
    table.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The kernel counts memory in KiB.
fn bytes_in(table: &str, name: &str) -> Option<u64> {
    Some(number_in(table, name)? << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_tells() {
        assert_eq!(bytes_in("VmPeak:\t 9 kB\nVmRSS:\t  2048 kB\n", "VmRSS:"), Some(2 << 20));
        assert_eq!(bytes_in("VmRSS: many", "VmRSS:"), None);
        assert!(resident_bytes().unwrap() > 1 << 20 && machine_bytes() > resident_bytes());
        let value = |wanted| metrics().unwrap().into_iter().find(|(name, ..)| *name == wanted).unwrap().2;
        assert!(value("process_start_time_seconds") > 1.7e9 && value("process_threads") >= 1.0);
        assert!(value("process_open_fds") < value("process_max_fds"));
    }
}
