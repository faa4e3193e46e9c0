//! Describes the machine and the build that a benchmark ran on.

use procfs::{CpuInfo, Current, Meminfo};
use serde::{Deserialize, Serialize};

/// The hardware and kernel of the machine that a benchmark ran on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MachineInfo {
    /// CPU model name.
    pub cpu: String,
    /// Number of CPU cores.
    pub cores: usize,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Kernel name and release.
    pub kernel: String,
}

/// Describes the local machine.
pub(crate) fn this() -> MachineInfo {
    let cpus = CpuInfo::current().ok();
    let model = cpus.as_ref().and_then(|cpus| cpus.model_name(0).map(str::to_owned));
    let system = rustix::system::uname();
    let text = |text: &std::ffi::CStr| text.to_string_lossy().into_owned();
    MachineInfo {
        cpu: model.unwrap_or_else(|| std::env::consts::ARCH.to_owned()),
        cores: cpus.map_or(1, |cpus| cpus.num_cores()),
        memory_mib: Meminfo::current().map_or(0, |memory| memory.mem_total >> 20),
        kernel: format!("{} {}", text(system.sysname()), text(system.release())),
    }
}

/// Returns the Git commit that the build script recorded for this binary.
pub(crate) fn commit() -> &'static str {
    env!("CONCLAVE_COMMIT")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_has_cores_and_memory() {
        let machine = this();
        assert!(machine.cores >= 1 && machine.memory_mib > 100, "{machine:?}");
        assert!(!machine.cpu.is_empty() && machine.kernel.starts_with("Linux "), "{machine:?}");
    }
}
