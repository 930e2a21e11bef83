//! Memory limits derived from the container's cgroup and the host's memory.

/// The memory limit files of cgroup v2 and cgroup v1.
const CONTAINER_LIMITS: [&str; 2] =
    ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];

/// Environment variable that is set if several nodes run in one container.
const SHARE_VARIABLE: &str = "BOREALIS_MEMORY_SHARE";

/// Minimum memory that an instance needs for everything other than rows.
const OVERHEAD_BYTES_MIN: usize = 96 << 20;

/// Returns the container's memory limit divided by `container_divisor` or the host's memory divided by
/// `host_divisor`, whichever is less. The host is shared with other nodes. Returns `usize::MAX` if neither is
/// known.
pub fn memory_limit_fraction(container_divisor: usize, host_divisor: usize) -> usize {
    let host = node_os::host::memory_bytes();
    let shares =
        [container_limit().map(|bytes| bytes / container_divisor), host.map(|bytes| bytes / host_divisor)];
    shares.into_iter().flatten().min().unwrap_or(usize::MAX)
}

/// Returns the size of an instance's row cache if none is configured.
pub fn default_cache_bytes() -> usize {
    cache_bytes_for(node_os::host::memory_bytes(), container_limit())
}

/// Several instances may share a host, but a container's memory belongs to one.
fn cache_bytes_for(host: Option<usize>, container: Option<usize>) -> usize {
    (host.unwrap_or(0) / 16).clamp(256 << 20, 1 << 30).min(container.map_or(usize::MAX, |limit| limit / 2))
}

/// Returns the memory available for an instance's cached rows and open transactions: the container's limit
/// minus an allowance for threads, statements, packets and incoming replicated transactions. Unlimited
/// outside a container.
pub fn row_memory_budget() -> usize {
    container_limit().map_or(usize::MAX, subtract_overhead)
}

fn subtract_overhead(container_limit: usize) -> usize {
    (container_limit - container_limit / 4)
        .min(container_limit.saturating_sub(OVERHEAD_BYTES_MIN))
        .max(container_limit / 2)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Returns this process's share of the container's memory limit, if there is a limit.
fn container_limit() -> Option<usize> {
    let limit = CONTAINER_LIMITS.iter().filter_map(|path| read(path).trim().parse::<usize>().ok()).min()?;
    Some(std::env::var(SHARE_VARIABLE).ok().and_then(|share| apply_share(limit, &share)).unwrap_or(limit))
}

/// Multiplies a limit by a fraction such as `4/19`. Returns `None` unless the fraction is above 0 and at most 1.
fn apply_share(limit: usize, share: &str) -> Option<usize> {
    let (part, whole) = share.split_once('/')?;
    let (part, whole): (usize, usize) = (part.parse().ok()?, whole.parse().ok()?);
    (1..=whole).contains(&part).then(|| limit / whole * part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_container_reserves_a_larger_share_for_overhead() {
        let rests = [100, 256, 1024, 4096].map(|mebibytes| subtract_overhead(mebibytes << 20) >> 20);
        assert_eq!(rests, [50, 160, 768, 3072]);
    }

    #[test]
    fn share_divides_the_container_limit() {
        let shares = ["4/20", "1/1", "0/4", "5/4", "1/0", "half"].map(|share| apply_share(1000, share));
        assert_eq!(shares, [Some(200), Some(1000), None, None, None, None]);
    }

    #[test]
    fn fraction_of_the_host_memory_is_in_bytes() {
        assert!(memory_limit_fraction(2, 16) > 1 << 20, "this machine has some");
    }

    #[test]
    fn default_cache_follows_the_host_and_the_container() {
        assert_eq!(cache_bytes_for(None, None), 256 << 20);
        assert_eq!(cache_bytes_for(Some(8 << 30), None), 512 << 20);
        assert_eq!(cache_bytes_for(Some(64 << 30), None), 1 << 30);
        assert_eq!(cache_bytes_for(Some(64 << 30), Some(256 << 20)), 128 << 20);
    }
}
