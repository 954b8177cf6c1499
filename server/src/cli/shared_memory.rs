//! A tool that runs in a member's container shares its memory limit. At that limit, the kernel kills the
//! largest process, or all of them. So a tool that loads a tree stops before it gets there.

use super::{Exit, fail};
use crate::status::used_memory_bytes;
use std::thread;
use std::time::Duration;
use zk_config::Cgroup;

/// No tool fills memory faster.
const BYTES_PER_MS: u64 = 4 << 20;

/// From now on, ends this process if it endangers the others in its cgroup.
pub(super) fn stop_before_the_limit() {
    let Some(cgroup) = Cgroup::limiting() else {
        return;
    };

    thread::spawn(move || {
        while let Some((all_bytes, own_bytes)) = cgroup.used_bytes().zip(used_memory_bytes()) {
            let Some(spare_bytes) = spare_bytes(own_bytes, all_bytes, cgroup.limit_bytes) else {
                let problem = format!(
                    "stopped, because this command shares a memory limit of {} MiB with other \
                     processes, which the kernel would kill. Run it in a container of its own, or on a \
                     copy of the files",
                    cgroup.limit_bytes >> 20
                );
                let _for_main = fail(Exit::Failed, problem);
                std::process::exit(Exit::Failed as i32);
            };
            thread::sleep(Duration::from_millis(1 + spare_bytes / BYTES_PER_MS));
        }
    });
}

/// How much more this process may take. A tenth of the limit must stay free. Less will do for a small tool,
/// such as the shell that relieves a full member, and for one that is almost alone.
fn spare_bytes(own_bytes: u64, all_bytes: u64, limit_bytes: u64) -> Option<u64> {
    let others_bytes = all_bytes.saturating_sub(own_bytes);
    let margin_bytes = (limit_bytes / 10).min(own_bytes).min(others_bytes);
    limit_bytes.checked_sub(all_bytes + margin_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_tool_beside_a_large_process_stops_early() {
        assert_eq!(spare_bytes(290, 890, 1000), Some(10));
        assert_eq!(spare_bytes(310, 910, 1000), None);
        assert_eq!(spare_bytes(5, 990, 1000), Some(5), "a shell beside a full member");
        assert_eq!(spare_bytes(990, 990, 1000), Some(10), "alone");
    }
}
