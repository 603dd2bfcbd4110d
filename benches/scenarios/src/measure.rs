//! Measurements of the current process, on Linux.

use std::{fs, time::Duration};

use crate::network::Failure;

/// Returns the CPU time used by the live threads of this process.
pub fn cpu_time() -> Result<Duration, Failure> {
    let mut total = 0;
    for task in fs::read_dir("/proc/self/task")? {
        // The file is missing if the thread has just exited.
        let Ok(text) = fs::read_to_string(task?.path().join("schedstat")) else { continue };
        let nanos: u64 = text.split(' ').next().unwrap_or_default().parse()?;
        total += nanos;
    }
    Ok(Duration::from_nanos(total))
}

/// Returns the resident memory of this process, in KiB.
///
/// It is summed page by page, because the `statm` counters may lag by a fraction of a KiB for each of a thousand
/// connections.
pub(crate) fn resident_kib() -> Result<f64, Failure> {
    rollup_kib("Rss:")
}

/// Returns the resident memory without pages of code, in KiB. Those would outweigh a few connections.
pub(crate) fn anonymous_kib() -> Result<f64, Failure> {
    rollup_kib("Anonymous:")
}

fn rollup_kib(field: &str) -> Result<f64, Failure> {
    let text = fs::read_to_string("/proc/self/smaps_rollup")?;
    let line = text.lines().find_map(|line| line.strip_prefix(field)).ok_or("smaps_rollup lacks a field")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}

/// Returns the given percentile of `sorted`.
pub fn percentile(sorted: &[Duration], percent: usize) -> Option<Duration> {
    sorted.get(sorted.len() * percent / 100).or(sorted.last()).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_has_its_share_below() {
        let sorted: Vec<Duration> = (0..200).map(Duration::from_micros).collect();
        assert_eq!(percentile(&sorted, 50), Some(Duration::from_micros(100)));
        assert_eq!(percentile(&sorted, 99), Some(Duration::from_micros(198)));
        assert_eq!(percentile(&sorted, 100), Some(Duration::from_micros(199)));
        assert_eq!(percentile(&[], 50), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_process_that_works_uses_more_cpu_time() {
        let before = cpu_time().unwrap();
        let mut work = 1_u64;
        while cpu_time().unwrap() <= before {
            work = std::hint::black_box(work).wrapping_mul(3);
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn memory_that_is_touched_is_resident() {
        let before = resident_kib().unwrap();
        let block = std::hint::black_box(vec![1_u8; 32 << 20]);
        assert!(resident_kib().unwrap() - before > 30_000.0, "{}", block.len());
    }
}
