//! CPU time and memory of a process, from `/proc`.

use std::{
    collections::HashMap,
    ffi::OsString,
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

/// Returns the CPU time of a process so far, user and system, with that of its ended children. The resolution
/// is 10 ms.
pub(crate) fn cpu(pid: u32) -> anyhow::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("the process has exited")?;
    // The process name may contain spaces. It ends with the last parenthesis.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |i: usize| fields.get(i).and_then(|f| f.parse::<u64>().ok()).unwrap_or(0);
    Ok(Duration::from_millis((11..=14).map(ticks).sum::<u64>() * 10))
}

/// Like [`cpu`], and adds the running children, such as the sessions of PostgreSQL.
pub(super) fn cpu_with_children(pid: u32) -> anyhow::Result<Duration> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))
        .context("the process has exited, or this kernel has no /proc/PID/task/*/children")?;
    // Fails if the child has just ended. Its parent then has its time.
    let of_children: Duration = children.split(' ').filter_map(|child| cpu(child.parse().ok()?).ok()).sum();
    Ok(of_children + cpu(pid)?)
}

/// A reading of the CPU time of a process, precise enough for single requests. The default is the start of
/// the process.
#[derive(Default)]
pub(super) struct CpuReading {
    /// Nanoseconds of each living thread.
    threads: HashMap<OsString, u64>,
    /// Includes ended threads, but is coarse.
    total: Duration,
}

impl CpuReading {
    pub(super) fn take(pid: u32) -> anyhow::Result<CpuReading> {
        let mut threads = HashMap::new();
        for thread in fs::read_dir(format!("/proc/{pid}/task")).context("the process has exited")? {
            let thread = thread?;
            // Fails if the thread has just ended.
            let Ok(stat) = fs::read_to_string(thread.path().join("schedstat")) else { continue };
            threads.insert(thread.file_name(), stat.split(' ').next().unwrap_or_default().parse()?);
        }
        ensure!(!threads.is_empty(), "this kernel has no /proc/PID/task/*/schedstat");
        Ok(CpuReading { threads, total: cpu(pid)? })
    }

    /// Returns the CPU time since an earlier reading. Up to 40 ms of threads that ended meanwhile can be
    /// missing.
    pub(super) fn since(&self, earlier: &CpuReading) -> Duration {
        /// User and system time are each rounded down to 10 ms.
        const ROUNDING: Duration = Duration::from_millis(20);
        let before = |thread| earlier.threads.get(thread).copied().unwrap_or(0);
        let living = self.threads.iter().map(|(thread, now)| now.saturating_sub(before(thread))).sum();
        Duration::from_nanos(living).max(self.total.saturating_sub(earlier.total + ROUNDING))
    }
}

/// A reading of how long the machine's processors have been idle.
pub(super) struct IdleTime {
    at: Instant,
    /// The mean of all processors.
    idle: Duration,
}

impl IdleTime {
    pub(super) fn read() -> anyhow::Result<IdleTime> {
        let stat = fs::read_to_string("/proc/stat")?;
        let processors = stat.lines().filter(|line| line.starts_with("cpu")).count() as u32 - 1;
        // The fields `idle` and `iowait` of the first line, in steps of 10 ms.
        let ticks = stat.split_whitespace().skip(4).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
        Ok(IdleTime { at: Instant::now(), idle: Duration::from_millis(10 * ticks) / processors })
    }

    pub(super) fn age(&self) -> Duration {
        self.at.elapsed()
    }

    /// Returns the share of the time since this reading in which the processors were busy, and reads again.
    pub(super) fn take_load(&mut self) -> anyhow::Result<f64> {
        let earlier = std::mem::replace(self, IdleTime::read()?);
        Ok(1.0 - self.idle.saturating_sub(earlier.idle).div_duration_f64(self.at - earlier.at))
    }
}

/// Returns the resident memory of a process in MiB.
pub(crate) fn rss_mib(pid: u32) -> anyhow::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).context("the process has exited")?;
    let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:")).context("no VmRSS")?;
    let kib: f64 =
        line.split_whitespace().next().and_then(|n| n.parse().ok()).context("VmRSS is not a number")?;
    Ok(kib / 1024.0)
}

/// Returns number and model of the processors, for the heading of a table.
pub(crate) fn machine() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let name = info.lines().find_map(|l| l.strip_prefix("model name")?.split_once(": ").map(|(_, n)| n));
    let count = std::thread::available_parallelism().map_or(0, |n| n.get());
    format!("{count} × {}", name.unwrap_or("unknown processor"))
}
