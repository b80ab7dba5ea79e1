//! What a run cost, as the kernel accounts it: CPU seconds of a process, its peak memory, and how busy the machine was
//! with other work. Linux only; elsewhere the figures are absent.

use std::fs;

/// The program that runs the nodes: this one, or another build of it for a comparison.
pub fn server_program() -> std::io::Result<std::path::PathBuf> {
    std::env::var_os("BENCH_SERVER").map_or_else(std::env::current_exe, |path| Ok(path.into()))
}

/// CPU seconds (user and system) that a process and its finished threads have used.
pub fn cpu_seconds(pid: u32) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may hold spaces; fields are counted after it.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks: f64 = fields.get(11)?.parse::<f64>().ok()? + fields.get(12)?.parse::<f64>().ok()?;
    Some(ticks / ticks_per_second())
}

/// Peak resident memory of a process in bytes.
pub fn peak_rss_bytes(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Busy and total CPU seconds of the whole machine since it started.
pub fn machine_seconds() -> Option<(f64, f64)> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    let fields: Vec<f64> =
        stat.lines().next()?.split_whitespace().skip(1).filter_map(|field| field.parse().ok()).collect();
    // user nice system idle iowait irq softirq steal
    let total: f64 = fields.iter().take(8).sum();
    let idle = fields.get(3)? + fields.get(4)?;
    Some(((total - idle) / ticks_per_second(), total / ticks_per_second()))
}

/// The unit of the kernel's CPU accounts: fixed at 100 a second towards user space on Linux.
fn ticks_per_second() -> f64 {
    100.0
}

/// The processor's name and the count of cores, for the report.
pub fn machine() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .map(|rest| rest.trim_start_matches([' ', '\t', ':']));
    let cores = std::thread::available_parallelism().map_or(0, |cores| cores.get());
    format!("{}, {cores} cores", model.unwrap_or("unknown processor"))
}
