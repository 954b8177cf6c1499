//! Makes the real kernel refuse every system call whose result could depend on the real machine. So
//! no code can bypass the simulation unnoticed, except with `time` and `gettimeofday`, which need no
//! system call and which Rust's standard library does not use. Source: seccomp(2).

use libc::{c_int, c_long, c_void, siginfo_t, sock_filter};

/// Memory, real threads, and messages on standard error.
const ALLOWED: &[c_long] = &[
    libc::SYS_futex,
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_clone,
    libc::SYS_clone3,
    libc::SYS_rseq,
    libc::SYS_set_robust_list,
    libc::SYS_rt_sigprocmask,
    libc::SYS_sigaltstack,
    libc::SYS_sched_getaffinity,
    libc::SYS_prctl,
    libc::SYS_gettid,
    libc::SYS_exit,
    libc::SYS_write,
];

/// Call this before the first thread starts. With several arenas, malloc reads files below `/proc`.
pub(crate) fn use_one_arena() {
    // SAFETY: it takes no pointer.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
}

/// Applies to the calling thread, and to all threads that it starts.
pub(crate) fn forbid_other_system_calls() {
    let instruction = |code: u32, skipped: usize, k: u32| sock_filter {
        code: code as u16,
        jt: skipped as u8,
        jf: 0,
        k,
    };
    let mut filter = vec![instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    for (index, number) in ALLOWED.iter().enumerate() {
        filter.push(instruction(
            libc::BPF_JMP | libc::BPF_JEQ,
            ALLOWED.len() - index,
            *number as u32,
        ));
    }
    filter.push(instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_TRAP));
    filter.push(instruction(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW));
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };

    // SAFETY: the kernel copies the structures, which are valid.
    let is_installed = unsafe {
        use_one_processor();
        let mut action: libc::sigaction = std::mem::zeroed();
        (action.sa_sigaction, action.sa_flags) = (report as *const () as usize, libc::SA_SIGINFO);
        libc::sigaction(libc::SIGSYS, &action, std::ptr::null_mut()) == 0
            && libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
            && libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &program) == 0
    };
    assert!(is_installed, "can't install a seccomp filter: {}", std::io::Error::last_os_error());
}

/// Programs then count one processor on every machine. And a thread passes its turn several times as
/// fast to a thread on the same processor, if that does not preempt it.
unsafe fn use_one_processor() {
    let mut processors = std::mem::zeroed();
    libc::CPU_SET(libc::sched_getcpu() as usize, &mut processors);
    assert_eq!(libc::sched_setaffinity(0, size_of_val(&processors), &processors), 0);
    let _only_costs_time = libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
}

unsafe extern "C" fn report(_: c_int, signal: *mut siginfo_t, _: *mut c_void) {
    const SI_SYSCALL_OFFSET: usize = 24;
    super::unsupported("the system call", *signal.byte_add(SI_SYSCALL_OFFSET).cast::<c_int>())
}
