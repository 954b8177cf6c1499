//! The processes that hold the clients' connections. Each is this test program, started again, and
//! reads commands, one a line, from a connection to the test.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

/// The variable that makes this program a worker:
/// `CONTROL_ADDRESS WORKER_NUMBER WORKERS SESSIONS MEMBER_ADDRESS,…`.
pub(crate) const WORKER: &str = "MANY_SESSIONS_WORKER";
const WORKERS: usize = 2;
const TEST: &str =
    "many_sessions::half_of_twenty_thousand_sessions_expire_at_once_and_the_others_stay_responsive";

/// What the workers count.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Counter {
    /// 1 once the parents of all nodes exist.
    ParentsCreated,
    /// Sessions that have created their ephemeral node.
    Opened,
    /// Sessions that have set their watches.
    Watching,
    /// Events for deleted nodes.
    DeletedEvents,
    /// Events for changed children.
    ChildrenEvents,
    /// Connections of silent sessions that the server has closed.
    ClosedByServer,
    /// Sessions that ended with an error.
    Failed,
}

/// The number of counters.
pub(crate) const COUNTERS: usize = Counter::Failed as usize + 1;

struct Worker {
    child: Child,
    control: BufReader<TcpStream>,
}

pub(crate) struct Workers(Vec<Worker>);

impl Workers {
    pub(crate) fn start(members: &[SocketAddr], sessions: usize) -> Workers {
        let members = members.iter().map(SocketAddr::to_string);
        let members = members.collect::<Vec<_>>().join(",");
        let start = |number| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let control = listener.local_addr().unwrap();
            let task = format!("{control} {number} {WORKERS} {sessions} {members}");
            let child = Command::new(std::env::current_exe().unwrap())
                .args(["--exact", TEST, "--ignored", "--nocapture"])
                .env(WORKER, task)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .spawn()
                .unwrap();
            let (control, _) = listener.accept().unwrap();
            Worker { child, control: BufReader::new(control) }
        };
        Workers((0..WORKERS).map(start).collect())
    }

    pub(crate) fn send(&mut self, command: &str) {
        for worker in &mut self.0 {
            writeln!(worker.control.get_mut(), "{command}").unwrap();
        }
    }

    /// Reads a line of numbers from each worker.
    fn read_numbers(&mut self) -> Vec<Vec<usize>> {
        let read = |worker: &mut Worker| {
            let mut line = String::new();
            worker.control.read_line(&mut line).unwrap();
            assert!(line.ends_with('\n'), "a worker has ended");
            let numbers = line.split_whitespace();
            numbers.map(|number| number.parse().unwrap()).collect()
        };
        self.0.iter_mut().map(read).collect()
    }

    /// The sums of all workers' counters. Fails if a session has failed.
    pub(crate) fn counts<const N: usize>(&mut self, counters: [Counter; N]) -> [usize; N] {
        self.send("count");
        let numbers = self.read_numbers();
        let sum = |counter| numbers.iter().map(|of| of[counter as usize]).sum::<usize>();
        let failed = sum(Counter::Failed);
        assert_eq!(failed, 0, "sessions failed; the first error is above");
        counters.map(sum)
    }

    /// Waits until the workers end. Returns the durations of all pings since the command
    /// `disconnect`, in microseconds, sorted.
    pub(crate) fn finish(mut self) -> Vec<usize> {
        let mut pings = self.read_numbers().concat();
        for worker in &mut self.0 {
            assert!(worker.child.wait().unwrap().success());
        }
        pings.sort_unstable();
        pings
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        for worker in &mut self.0 {
            let _ = worker.child.kill();
            let _ = worker.child.wait();
        }
    }
}
