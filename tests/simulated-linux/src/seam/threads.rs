//! Threads, clocks and random numbers.

use super::unsupported;
use crate::descriptors::Result;
use crate::scheduler::{
    CURRENT, Condition, ProcessId, ThreadId, end_thread, kernel, sleep, wait, wait_for,
    wait_for_turn,
};
use libc::{c_int, c_long, c_uint, c_void, clockid_t, pthread_attr_t, pthread_t, timespec};
use std::ptr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

type Main = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

struct Start {
    id: ThreadId,
    may_run: &'static AtomicU32,
    main: Box<dyn FnOnce()>,
}

/// Destructors of thread-local variables run in reverse order, and can wake other threads. This one
/// is registered first.
struct EndOfThread;

impl Drop for EndOfThread {
    fn drop(&mut self) {
        end_thread();
    }
}

unsafe extern "C" fn start_thread(start: *mut c_void) -> *mut c_void {
    thread_local! {
        static END: EndOfThread = const { EndOfThread };
    }
    let start = Box::from_raw(start.cast::<Start>());
    wait_for_turn(start.may_run);
    END.with(|_| CURRENT.set(Some(start.id)));
    (start.main)();
    ptr::null_mut()
}

unsafe fn create_thread(
    process: ProcessId,
    attributes: *const pthread_attr_t,
    main: Box<dyn FnOnce()>,
) -> pthread_t {
    let (id, may_run) = kernel().add_thread(process);
    let start = Box::into_raw(Box::new(Start { id, may_run, main })).cast();
    let mut created = 0;
    let (thread, main) = (&raw mut created, start_thread);
    let error = real!(
        pthread_create(
            thread: *mut pthread_t,
            attributes: *const pthread_attr_t,
            main: Main,
            start: *mut c_void,
        ) -> c_int
    );
    assert_eq!(error, 0, "the real machine refuses another thread");
    kernel().pthreads.insert(created, id);
    created
}

pub(crate) fn spawn_first_thread(process: ProcessId, main: impl FnOnce() + Send + 'static) {
    // SAFETY: `main` may move to another thread, and nothing joins that.
    unsafe { libc::pthread_detach(create_thread(process, ptr::null(), Box::new(main))) };
}

pub(crate) fn real_futex(word: &AtomicU32, operation: c_int, value: u32) {
    let (number, operation) = (libc::SYS_futex, operation | libc::FUTEX_PRIVATE_FLAG);
    let timeout = ptr::null();
    // SAFETY: the word outlives the call.
    unsafe {
        real!(
            syscall(
                number: c_long,
                word: &AtomicU32,
                operation: c_int,
                value: u32,
                timeout: *const timespec,
            ) -> c_long
        );
    }
}

fn duration(time: &timespec) -> Duration {
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn futex(
    word: &AtomicU32,
    operation: c_int,
    value: u32,
    timeout: Option<&timespec>,
) -> Result<i64> {
    let (mut locked, condition) = (kernel(), Condition::Futex(word.as_ptr().addr()));
    let timeout = match operation & !libc::FUTEX_PRIVATE_FLAG {
        libc::FUTEX_WAKE => return Ok(locked.wake(condition, value as usize) as i64),
        libc::FUTEX_WAIT => timeout.map(duration),
        libc::FUTEX_WAIT_BITSET => {
            timeout.map(|at| duration(at).saturating_sub(locked.monotonic_clock()))
        }
        other => unsupported("the futex operation", other),
    };
    if word.load(Ordering::Relaxed) != value {
        return Err(libc::EAGAIN);
    }
    let deadline = timeout.map(|timeout| locked.deadline(timeout));
    if wait(locked, Some(condition), deadline) { Ok(0) } else { Err(libc::ETIMEDOUT) }
}

replace! {
    fn pthread_create(
        thread: *mut pthread_t, attributes: *const pthread_attr_t, main: Main, argument: *mut c_void
    ) -> c_int {
        let process = kernel().process();
        *thread = create_thread(process, attributes, Box::new(move || _ = main(argument)));
        Ok(0)
    }

    fn pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int {
        let id = kernel().pthreads[&thread];
        wait_for(Condition::ThreadEnd(id), None, |kernel| {
            kernel.threads[id].has_ended.then_some(())
        });
        Ok(real!(pthread_join(thread: pthread_t, result: *mut *mut c_void) -> c_int))
    }

    fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long {
        match number {
            libc::SYS_futex => {
                let timeout = (b as c_int & !libc::FUTEX_PRIVATE_FLAG != libc::FUTEX_WAKE).then_some(d);
                let timeout = timeout.and_then(|address| (address as *const timespec).as_ref());
                futex(&*(a as *const AtomicU32), b as c_int, c as u32, timeout)
            }
            libc::SYS_getrandom => Ok(getrandom(a as *mut u8, b, 0) as c_long),
            // The guard decides.
            _ => Ok(real!(syscall(
                number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize
            ) -> c_long)),
        }
    }

    fn sched_yield() -> c_int {
        sleep(Duration::ZERO);
        Ok(0)
    }

    fn nanosleep(time: *const timespec, _left: *mut timespec) -> c_int {
        sleep(duration(&*time));
        Ok(0)
    }

    fn clock_nanosleep(
        _clock: clockid_t, flags: c_int, time: *const timespec, left: *mut timespec
    ) -> c_int {
        if flags != 0 {
            unsupported("sleeping with the flags", flags);
        }
        Ok(nanosleep(time, left))
    }

    fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
        let mut kernel = kernel();
        kernel.count_clock_read();
        let now = match clock {
            libc::CLOCK_REALTIME => kernel.wall_clock(),
            libc::CLOCK_MONOTONIC => kernel.monotonic_clock(),
            other => unsupported("the clock", other),
        };
        *time = timespec { tv_sec: now.as_secs() as i64, tv_nsec: now.subsec_nanos().into() };
        Ok(0)
    }

    fn getrandom(buffer: *mut u8, count: usize, _flags: c_uint) -> isize {
        let mut bytes = vec![0; count];
        kernel().random.fill(&mut bytes);
        Ok(super::copy_out(&bytes, buffer))
    }

    fn getpid() -> c_int {
        Ok(1 + kernel().process() as c_int)
    }

    fn setpriority(_kind: c_uint, _id: c_uint, _nice: c_int) -> c_int {
        Ok(0)
    }

    fn sysinfo(machine: *mut libc::sysinfo) -> c_int {
        machine.write_bytes(0, 1);
        ((*machine).totalram, (*machine).mem_unit) = (4 << 30, 1);
        Ok(0)
    }

    fn getrlimit64(_resource: c_uint, limit: *mut libc::rlimit64) -> c_int {
        limit.write(libc::rlimit64 { rlim_cur: libc::RLIM64_INFINITY, rlim_max: libc::RLIM64_INFINITY });
        Ok(0)
    }
}
