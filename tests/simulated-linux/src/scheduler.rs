//! Simulated time, and the order of threads.
//!
//! Each simulated thread is a real one, so that thread-local variables work. But only one of them
//! runs. When it waits, it advances the time to the next event, and resumes that event's thread.

use crate::descriptors::{Descriptor, Fd};
use crate::disk::Disk;
use crate::network::Network;
use crate::seam;
use fastrand::Rng;
use std::backtrace::Backtrace;
use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::hash::{DefaultHasher, Hash};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// What all wall clocks show when a run starts, in seconds since 1970. They do not drift.
pub const START_SECONDS: u64 = 1_800_000_000;
/// Without this, a loop that waits for the clock to change would never end.
const CLOCK_READ: Duration = Duration::from_nanos(100);
const CLOCK_READS_MAX: u32 = 1_000_000;

/// The fixed properties of a host.
#[derive(Clone, Copy, Debug)]
pub struct Hardware {
    /// By how many millionths its monotonic clock is fast, or slow if negative.
    pub drift_ppm: i64,
    /// The longest time from the end of a thread's wait until it runs.
    pub wake_delay: Duration,
    /// The longest time that a packet from it takes.
    pub packet_delay: Duration,
    /// The bytes that each of its sockets can send before the other side has to read.
    pub socket_bytes: usize,
    /// The longest time that an fsync takes.
    pub sync_delay: Duration,
    /// The size of its disk.
    pub disk_bytes: u64,
    /// Whether its file system offers `O_DIRECT`.
    pub has_direct_io: bool,
}

impl Default for Hardware {
    fn default() -> Self {
        Hardware {
            drift_ppm: 0,
            wake_delay: Duration::from_micros(20),
            packet_delay: Duration::from_micros(200),
            socket_bytes: 256 << 10,
            sync_delay: Duration::from_micros(500),
            disk_bytes: 1 << 30,
            has_direct_io: false,
        }
    }
}

pub(crate) type HostId = usize;
pub(crate) type ProcessId = usize;
pub(crate) type ThreadId = usize;

pub(crate) struct HostState {
    pub(crate) name: String,
    pub(crate) hardware: Hardware,
    pub(crate) has_power: bool,
    pub(crate) used_memory_bytes: u64,
    pub(crate) disk: Disk,
}

#[derive(Default)]
pub(crate) struct ProcessState {
    pub(crate) host: HostId,
    pub(crate) has_ended: bool,
    /// While the process is paused, the events that would have resumed its threads.
    pub(crate) deferred: Option<Vec<Event>>,
    /// When another process last read bytes that this one had sent.
    pub(crate) last_read_at: Duration,
}

pub(crate) struct Thread {
    process: ProcessId,
    /// The real thread waits until this is 1.
    may_run: &'static AtomicU32,
    /// Counts its waits, so that the timeout of an earlier wait does not end a later one.
    waits: u64,
    waits_for: Option<Condition>,
    pub(crate) has_ended: bool,
}

/// What a thread can wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    Futex(usize),
    Descriptor(Fd),
    Disk(HostId),
    ThreadEnd(ThreadId),
    ProcessEnd(ProcessId),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Event {
    Resume(ThreadId, u64),
    Transmit(Fd),
    Keepalive(Fd),
    Reset(Fd),
}

/// The state of all hosts.
pub(crate) struct Kernel {
    pub(crate) now: Duration,
    pub(crate) random: Rng,
    /// Of all events, and all bytes that were sent or written.
    pub(crate) digest: DefaultHasher,
    pub(crate) hosts: Vec<HostState>,
    pub(crate) processes: Vec<ProcessState>,
    pub(crate) threads: Vec<Thread>,
    /// The threads by their `pthread_t`.
    pub(crate) pthreads: BTreeMap<libc::pthread_t, ThreadId>,
    pub(crate) descriptors: BTreeMap<Fd, Descriptor>,
    pub(crate) last_fd: Fd,
    pub(crate) network: Network,
    /// By time, and then in the order in which they were scheduled.
    events: BinaryHeap<Reverse<(Duration, u64, Event)>>,
    pub(crate) scheduled: u64,
    waiters: BTreeMap<Condition, Vec<ThreadId>>,
    /// Since the running thread last waited.
    clock_reads: u32,
}

pub(crate) static KERNEL: OnceLock<Mutex<Kernel>> = OnceLock::new();

thread_local! {
    /// `None` on a thread that is not simulated.
    pub(crate) static CURRENT: Cell<Option<ThreadId>> = const { Cell::new(None) };
}

/// Must not be held during a call of the C library.
pub(crate) fn kernel() -> MutexGuard<'static, Kernel> {
    let kernel = KERNEL.get().expect("a simulation is running");
    kernel.lock().unwrap_or_else(PoisonError::into_inner)
}

fn current_thread() -> ThreadId {
    CURRENT.get().expect("this thread is simulated")
}

impl Kernel {
    pub(crate) fn new(seed: u64) -> Self {
        Kernel {
            now: Duration::ZERO,
            random: Rng::with_seed(seed),
            digest: DefaultHasher::new(),
            hosts: Vec::new(),
            processes: Vec::new(),
            threads: Vec::new(),
            pthreads: BTreeMap::new(),
            descriptors: BTreeMap::new(),
            last_fd: 2,
            network: Network::default(),
            events: BinaryHeap::new(),
            scheduled: 0,
            waiters: BTreeMap::new(),
            clock_reads: 0,
        }
    }

    /// The running thread's process.
    pub(crate) fn process(&self) -> ProcessId {
        self.threads[current_thread()].process
    }

    /// The running thread's host.
    pub(crate) fn host(&self) -> HostId {
        self.processes[self.process()].host
    }

    pub(crate) fn hardware(&self) -> Hardware {
        self.hosts[self.host()].hardware
    }

    /// Between a quarter of `longest` and all of it.
    pub(crate) fn delay(&mut self, longest: Duration) -> Duration {
        let nanos = longest.as_nanos() as u64;
        Duration::from_nanos(self.random.u64(nanos / 4..=nanos))
    }

    pub(crate) fn wall_clock(&self) -> Duration {
        Duration::from_secs(START_SECONDS) + self.now
    }

    /// The hosts have started a day apart.
    pub(crate) fn monotonic_clock(&self) -> Duration {
        let nanos = self.now.as_nanos() * self.clock_rate() / 1_000_000;
        Duration::from_hours(24 * (1 + self.host() as u64)) + Duration::from_nanos(nanos as u64)
    }

    fn clock_rate(&self) -> u128 {
        (1_000_000 + self.hardware().drift_ppm) as u128
    }

    /// The time at which `timeout` has passed on this host's clock.
    pub(crate) fn deadline(&self, timeout: Duration) -> Duration {
        let nanos = (timeout.as_nanos() * 1_000_000).div_ceil(self.clock_rate());
        self.now + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    pub(crate) fn count_clock_read(&mut self) {
        self.now += CLOCK_READ;
        self.clock_reads += 1;
        if self.clock_reads == CLOCK_READS_MAX {
            fail(format!("{} reads the clock in a busy loop", self.hosts[self.host()].name));
        }
    }

    pub(crate) fn schedule(&mut self, at: Duration, event: Event) {
        self.scheduled += 1;
        self.events.push(Reverse((at, self.scheduled, event)));
    }

    fn resume_after(&mut self, at: Duration, id: ThreadId) {
        let Thread { process, waits, .. } = self.threads[id];
        let delay = self.delay(self.hosts[self.processes[process].host].hardware.wake_delay);
        self.schedule(at + delay, Event::Resume(id, waits));
    }

    /// The real thread must call [`wait_for_turn`] first.
    pub(crate) fn add_thread(&mut self, process: ProcessId) -> (ThreadId, &'static AtomicU32) {
        let (id, may_run) = (self.threads.len(), &*Box::leak(Box::default()));
        self.threads.push(Thread { process, may_run, waits: 0, waits_for: None, has_ended: false });
        self.resume_after(self.now, id);
        (id, may_run)
    }

    /// Ends the waits of up to `count` threads. Returns their number.
    pub(crate) fn wake(&mut self, condition: Condition, count: usize) -> usize {
        let Some(mut waiters) = self.waiters.remove(&condition) else {
            return 0;
        };
        waiters.retain(|id| !self.processes[self.threads[*id].process].has_ended);
        let count = count.min(waiters.len());
        for id in waiters.drain(..count) {
            self.threads[id].waits_for = None;
            self.resume_after(self.now, id);
        }
        if !waiters.is_empty() {
            self.waiters.insert(condition, waiters);
        }
        count
    }

    pub(crate) fn wake_all(&mut self, condition: Condition) {
        self.wake(condition, usize::MAX);
    }

    /// Its threads never run again, and its memory is never freed.
    pub(crate) fn end_process(&mut self, process: ProcessId) {
        self.processes[process].has_ended = true;
        let own = self.descriptors.iter().filter(|(_, descriptor)| descriptor.process == process);
        for fd in own.map(|(fd, _)| *fd).collect::<Vec<_>>() {
            self.close(fd);
        }
        self.wake_all(Condition::ProcessEnd(process));
    }

    pub(crate) fn cut_power(&mut self, host: HostId) {
        self.hosts[host].has_power = false;
        self.network.sockets.retain(|_, socket| socket.host != host);
        for process in 0..self.processes.len() {
            if self.processes[process].host == host && !self.processes[process].has_ended {
                self.end_process(process);
            }
        }
        self.hosts[host].disk.cut_power(&mut self.random);
    }

    /// Processes events up to the first that resumes a thread.
    pub(crate) fn next_thread(&mut self) -> &'static AtomicU32 {
        self.clock_reads = 0;
        TURNS.fetch_add(1, Ordering::Relaxed);
        loop {
            let Some(Reverse((at, _, event))) = self.events.pop() else {
                fail("all threads wait for each other".to_owned());
            };
            self.now = self.now.max(at);
            (self.now, event).hash(&mut self.digest);
            match event {
                Event::Transmit(fd) => self.transmit(fd),
                Event::Keepalive(fd) => self.send_keepalive(fd),
                Event::Reset(fd) => self.break_connection(fd, libc::ECONNRESET),
                Event::Resume(id, waits) => {
                    let thread = &mut self.threads[id];
                    let process = &mut self.processes[thread.process];
                    match &mut process.deferred {
                        _ if thread.waits != waits || process.has_ended => {}
                        Some(deferred) => deferred.push(event),
                        None => {
                            thread.waits += 1;
                            return thread.may_run;
                        }
                    }
                }
            }
        }
    }
}

/// Lets other threads run until `condition` is signalled or the deadline has passed. Returns whether
/// it was signalled.
pub(crate) fn wait(
    mut locked: MutexGuard<'_, Kernel>,
    condition: Option<Condition>,
    deadline: Option<Duration>,
) -> bool {
    let me = current_thread();
    locked.threads[me].waits_for = condition;
    if let Some(condition) = condition {
        locked.waiters.entry(condition).or_default().push(me);
    }
    if let Some(deadline) = deadline {
        locked.resume_after(deadline, me);
    }
    let (own, next) = (locked.threads[me].may_run, locked.next_thread());
    drop(locked);
    if !std::ptr::eq(own, next) {
        pass_turn(next);
        wait_for_turn(own);
    }
    let mut locked = kernel();
    let Some(unmet) = locked.threads[me].waits_for.take() else {
        return true;
    };
    if let Some(waiters) = locked.waiters.get_mut(&unmet) {
        waiters.retain(|id| *id != me);
    }
    false
}

/// Repeats `attempt` whenever `condition` is signalled, until it has a result or the deadline has
/// passed.
pub(crate) fn wait_for<T>(
    condition: Condition,
    deadline: Option<Duration>,
    mut attempt: impl FnMut(&mut Kernel) -> Option<T>,
) -> Option<T> {
    loop {
        let mut locked = kernel();
        let result = attempt(&mut locked);
        if result.is_some() || deadline.is_some_and(|deadline| deadline <= locked.now) {
            return result;
        }
        wait(locked, Some(condition), deadline);
    }
}

pub(crate) fn sleep(duration: Duration) {
    let locked = kernel();
    let deadline = locked.deadline(duration);
    wait(locked, None, Some(deadline));
}

/// The real thread ends without the simulation.
pub(crate) fn end_thread() {
    let mut locked = kernel();
    let me = current_thread();
    locked.threads[me].has_ended = true;
    locked.wake_all(Condition::ThreadEnd(me));
    let next = locked.next_thread();
    drop(locked);
    CURRENT.set(None);
    pass_turn(next);
}

pub(crate) fn pass_turn(may_run: &AtomicU32) {
    may_run.store(1, Ordering::Release);
    seam::real_futex(may_run, libc::FUTEX_WAKE, 1);
}

pub(crate) fn wait_for_turn(may_run: &AtomicU32) {
    while may_run.swap(0, Ordering::Acquire) == 0 {
        seam::real_futex(may_run, libc::FUTEX_WAIT, 0);
    }
}

/// How often a thread has waited.
pub(crate) static TURNS: AtomicU64 = AtomicU64::new(0);
/// Why a run ended early.
pub(crate) static FAILURE: OnceLock<(String, Backtrace)> = OnceLock::new();
/// The thread that started the run.
pub(crate) static STARTER: OnceLock<std::thread::Thread> = OnceLock::new();

/// Ends the run with an error.
pub(crate) fn fail(reason: String) -> ! {
    CURRENT.set(None);
    FAILURE.get_or_init(|| (reason, Backtrace::force_capture()));
    stop()
}

/// Ends the run: no simulated thread runs again.
pub(crate) fn stop() -> ! {
    CURRENT.set(None);
    if let Some(starter) = STARTER.get() {
        starter.unpark();
    }
    loop {
        wait_for_turn(&AtomicU32::new(0));
    }
}
