//! How much memory the control groups of this process allow: that of a service or a container, and all around it. The
//! processors that they allow are counted by the standard library (`std::thread::available_parallelism`).

use std::fs;
use std::path::{Path, PathBuf};

/// Files with a limit in bytes: of version 2, and of version 1. Beyond `high` the kernel slows the process down.
const LIMITS_V2: &[&str] = &["memory.max", "memory.high"];
const LIMITS_V1: &[&str] = &["memory.limit_in_bytes"];

/// A mounted hierarchy of control groups that limits memory.
struct Hierarchy {
    /// The group of this process, and its parents as far as they can be seen from here.
    groups: Vec<PathBuf>,
    limits: &'static [&'static str],
}

/// The smallest limit, in bytes; `None` where there is none.
pub fn memory_max() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
    smallest(&hierarchies(&groups, &mounts), |path| fs::read_to_string(path).ok())
}

fn smallest(hierarchies: &[Hierarchy], read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let folders = hierarchies.iter().flat_map(|own| own.groups.iter().map(|group| (group, own.limits)));
    let files = folders.flat_map(|(group, limits)| limits.iter().map(|limit| group.join(limit)));
    // "max" is no number, and no limit.
    files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
}

/// Reads `/proc/self/cgroup` and `/proc/self/mountinfo`.
fn hierarchies(groups: &str, mounts: &str) -> Vec<Hierarchy> {
    groups.lines().filter_map(|line| hierarchy(line, mounts)).collect()
}

/// A line is `number:controllers:path`; version 2 has no controllers.
fn hierarchy(line: &str, mounts: &str) -> Option<Hierarchy> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (controllers, group) = (fields.next()?, fields.next()?);
    let (kind, limits) = match controllers {
        "" => ("cgroup2", LIMITS_V2),
        some if some.split(',').any(|name| name == "memory") => ("cgroup", LIMITS_V1),
        _ => return None,
    };
    let (root, mounted_at) = mounts.lines().find_map(|mount| mounted(mount, kind))?;

    // A container may see its own group as the root of the mount, and still be told the path from the machine's.
    let within = Path::new(group).strip_prefix(root).unwrap_or(Path::new(""));
    let own = mounted_at.join(within);
    let groups = own.ancestors().take_while(|folder| folder.starts_with(&mounted_at)).map(Path::to_owned).collect();
    Some(Hierarchy { groups, limits })
}

/// What part of a hierarchy a mount shows, and where. A line is
/// `id parent device root point options - kind source options`.
fn mounted<'a>(mount: &'a str, kind: &str) -> Option<(&'a str, PathBuf)> {
    let (location, file_system) = mount.split_once(" - ")?;
    let mut about = file_system.split(' ');
    let is_memory = |options: &str| options.split(',').any(|name| name == "memory");
    if about.next()? != kind || kind == "cgroup" && !about.nth(1).is_some_and(is_memory) {
        return None;
    }
    let mut location = location.split(' ').skip(3);
    Some((location.next()?, PathBuf::from(location.next()?)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const V2: &str = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1: &str = "33 32 0:29 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n\
                      36 32 0:31 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory";

    #[test]
    fn the_smallest_limit_of_all_groups_counts() {
        let check = |groups: &str, mounts: &str, files: &[(&str, &str)], expected: Option<u64>| {
            let files: BTreeMap<&Path, &str> = files.iter().map(|(path, text)| (Path::new(path), *text)).collect();
            let found = smallest(&hierarchies(groups, mounts), |path| files.get(path).map(|text| (*text).to_owned()));
            assert_eq!(found, expected, "{groups} {files:?}");
        };
        let service = "0::/system.slice/reckoner.service\n";
        let own = "/sys/fs/cgroup/system.slice/reckoner.service/memory.max";
        check(service, V2, &[], None);
        check(service, V2, &[(own, "max\n")], None);
        check(service, V2, &[(own, "1000\n"), ("/sys/fs/cgroup/system.slice/memory.max", "2000\n")], Some(1_000));
        check(service, V2, &[(own, "max\n"), ("/sys/fs/cgroup/system.slice/memory.max", "2000\n")], Some(2_000));
        check(
            service,
            V2,
            &[(own, "3000"), ("/sys/fs/cgroup/system.slice/reckoner.service/memory.high", "5")],
            Some(5),
        );
        check(service, V2, &[("/sys/fs/cgroup/other.slice/memory.max", "1")], None);
        check("0::/\n", V2, &[("/sys/fs/cgroup/memory.max", "7")], Some(7));

        let groups = "5:cpu,cpuacct:/a\n4:memory:/docker/b\n0::/docker/b\n";
        check(groups, V1, &[("/sys/fs/cgroup/memory/docker/b/memory.limit_in_bytes", "9")], Some(9));
        check(groups, V1, &[("/sys/fs/cgroup/memory/docker/memory.limit_in_bytes", "8")], Some(8));
        check(groups, V1, &[("/sys/fs/cgroup/cpu/a/memory.limit_in_bytes", "8")], None);

        // A container whose own group is mounted as the root.
        let mount = "36 32 0:31 /docker/b /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory";
        check(groups, mount, &[("/sys/fs/cgroup/memory/memory.limit_in_bytes", "6")], Some(6));
        check("nonsense", "nonsense", &[], None);
    }
}
