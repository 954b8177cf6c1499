//! What a test calls to start programs and to inject faults.

use crate::disk::{Disk, DiskFaults};
use crate::network::{Link, ip_of};
use crate::scheduler::{
    self, Condition, FAILURE, Hardware, HostId, HostState, KERNEL, Kernel, ProcessId, ProcessState,
    STARTER, TURNS, kernel, wait_for,
};
use crate::seam;
use std::hash::Hasher;
use std::net::Ipv4Addr;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// The real time for which one thread may run. After that, it loops or waits outside the simulation.
const TURN_MAX: Duration = Duration::from_secs(30);

/// A run that has ended.
#[derive(Debug)]
pub struct Run<T> {
    /// What its first program returned.
    pub result: T,
    /// The simulated time.
    pub duration: Duration,
    /// Of every event with its time, and of all bytes that were sent or written.
    pub digest: u64,
}

/// Runs `program` on a first host until it returns. A real process can do that only once, because
/// the static variables of the libraries are part of a run's initial state.
///
/// # Errors
/// A thread panicked, looped or made a system call that is not simulated, or all threads waited for
/// each other. The text has a backtrace.
pub fn run<T: Send + 'static>(
    seed: u64,
    program: impl FnOnce() -> T + Send + 'static,
) -> Result<Run<T>, String> {
    assert!(KERNEL.set(Mutex::new(Kernel::new(seed))).is_ok(), "this process has had its run");
    seam::use_one_arena();
    STARTER.get_or_init(thread::current);
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match scheduler::CURRENT.get() {
        Some(_) => scheduler::fail(panic.to_string()),
        None => report(panic),
    }));
    let (sender, results) = mpsc::channel();
    Host::new("test", Hardware::default()).spawn(move || {
        seam::forbid_other_system_calls();
        let result = program();
        let (duration, digest) = (now(), kernel().digest.finish());
        let _starter_gave_up = sender.send(Run { result, duration, digest });
        scheduler::stop()
    });
    let first = kernel().next_thread();
    scheduler::pass_turn(first);

    loop {
        let (turns, started) = (TURNS.load(Ordering::Relaxed), Instant::now());
        thread::park_timeout(TURN_MAX);
        if let Some((reason, backtrace)) = FAILURE.get() {
            return Err(format!("{reason}\n{backtrace}"));
        }
        if let Ok(run) = results.try_recv() {
            return Ok(run);
        }
        if started.elapsed() >= TURN_MAX && TURNS.load(Ordering::Relaxed) == turns {
            return Err(format!("a thread has not waited for {TURN_MAX:?} of real time"));
        }
    }
}

/// The true time since the start of the run. Reading it changes nothing.
#[must_use]
pub fn now() -> Duration {
    kernel().now
}

/// A machine with a name, an address, a clock and a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host(HostId);

impl Host {
    /// Adds a host. All hosts can resolve its name.
    #[must_use]
    pub fn new(name: &str, hardware: Hardware) -> Self {
        let (name, disk) = (name.to_owned(), Disk::new(hardware.disk_bytes));
        let hosts = &mut kernel().hosts;
        hosts.push(HostState { name, hardware, has_power: true, used_memory_bytes: 0, disk });
        Host(hosts.len() - 1)
    }

    /// The host of the calling thread, if that is simulated.
    #[must_use]
    pub fn current() -> Option<Self> {
        scheduler::CURRENT.get().map(|_| Host(kernel().host()))
    }

    /// Its name.
    #[must_use]
    pub fn name(self) -> String {
        kernel().hosts[self.0].name.clone()
    }

    /// Its address.
    #[must_use]
    pub fn ip(self) -> Ipv4Addr {
        ip_of(self.0)
    }

    /// Starts a process, which ends when `main` returns. The host has power from now on.
    pub fn spawn(self, main: impl FnOnce() + Send + 'static) -> Process {
        let process = {
            let mut kernel = kernel();
            kernel.hosts[self.0].has_power = true;
            kernel.processes.push(ProcessState { host: self.0, ..ProcessState::default() });
            kernel.processes.len() - 1
        };
        seam::spawn_first_thread(process, move || {
            main();
            kernel().end_process(process);
        });
        Process(process)
    }

    /// Runs `main` as a process, and waits for its result. `None` if a fault ended the process.
    pub fn call<T: Send + 'static>(self, main: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (sender, result) = mpsc::channel();
        let Process(process) = self.spawn(move || drop(sender.send(main())));
        let has_ended = |kernel: &mut Kernel| kernel.processes[process].has_ended.then_some(());
        wait_for(Condition::ProcessEnd(process), None, has_ended);
        result.try_recv().ok()
    }

    /// Ends its processes without closing their connections. The disk loses any part of what was not
    /// synced.
    pub fn cut_power(self) {
        kernel().cut_power(self.0);
    }

    /// Makes everything on its disk durable.
    pub fn sync(self) {
        kernel().hosts[self.0].disk.sync_everything();
    }

    /// Changes the faults of its disk.
    pub fn change_disk(self, change: impl FnOnce(&mut DiskFaults)) {
        let mut kernel = kernel();
        change(&mut kernel.hosts[self.0].disk.faults);
        kernel.wake_all(Condition::Disk(self.0));
    }

    /// Sets the memory that each of its processes reads as its own use. It is 0 at first: what the
    /// processes really allocate is not counted.
    pub fn set_used_memory(self, bytes: u64) {
        kernel().hosts[self.0].used_memory_bytes = bytes;
    }

    /// Sets the faults of the packets from this host to another.
    pub fn set_link(self, to: Host, link: Link) {
        kernel().network.links.insert((self.0, to.0), link);
    }

    /// Acts as a firewall that resets this host's side of its connections to `other`, and drops
    /// their later packets. The other side is not notified.
    pub fn reset_connections_to(self, other: Host) {
        kernel().reset_connections(self.0, other.0);
    }
}

/// A program that was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process(ProcessId);

impl Process {
    /// The process of the calling thread.
    #[must_use]
    pub fn current() -> Self {
        Process(kernel().process())
    }

    /// Whether it has not ended. It may be paused.
    #[must_use]
    pub fn is_running(self) -> bool {
        !kernel().processes[self.0].has_ended
    }

    /// SIGKILL.
    pub fn kill(self) {
        kernel().end_process(self.0);
    }

    /// SIGSTOP.
    pub fn pause(self) {
        kernel().processes[self.0].deferred.get_or_insert_default();
    }

    /// SIGCONT. The threads continue in a random order.
    pub fn resume(self) {
        let mut kernel = kernel();
        let mut deferred = kernel.processes[self.0].deferred.take().unwrap_or_default();
        kernel.random.shuffle(&mut deferred);
        for event in deferred {
            let now = kernel.now;
            kernel.schedule(now, event);
        }
    }

    /// When another process last read bytes that this one had sent.
    #[must_use]
    pub fn last_read_at(self) -> Duration {
        kernel().processes[self.0].last_read_at
    }
}
