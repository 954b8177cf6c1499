//! A reference for one write through a follower: its six messages and three syncs, without any
//! processing. Threads with blocking sockets stand for the members.

use crate::floor::{BareLog, measure_repeated};
use crate::results::Figures;
use harness::{Context, Outcome};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc;
use std::time::Duration;

const REQUEST: u8 = 1;
const PROPOSAL: u8 = 2;
const ACK: u8 = 3;
const COMMIT: u8 = 4;
const REPLY: u8 = 5;

pub(crate) fn measure(length: Duration) -> Outcome<Figures> {
    run(length).context("replicate writes without a server")
}

fn run(length: Duration) -> io::Result<Figures> {
    let (client, to_client) = connect()?;
    let ((first, to_first), (second, to_second)) = (connect()?, connect()?);
    let leader = &Leader {
        followers: [to_first, to_second],
        durable: Default::default(),
        committed: AtomicU64::new(0),
    };
    let (first_log, second_log, mut leader_log) =
        (BareLog::new()?, BareLog::new()?, BareLog::new()?);
    let (to_log, proposals) = mpsc::channel();
    // A thread ends with its first error. Then the client's read times out.
    client.set_read_timeout(Some(Duration::from_secs(10)))?;
    std::thread::scope(|scope| {
        scope.spawn(|| -> io::Result<()> {
            loop {
                send(&first, receive(&to_client)?)?;
            }
        });
        scope.spawn(|| follow(&first, first_log, Some(&to_client)));
        scope.spawn(|| follow(&second, second_log, None));
        for (follower, to_log) in [to_log.clone(), to_log].into_iter().enumerate() {
            scope.spawn(move || leader.serve(follower, &to_log));
        }
        scope.spawn(move || {
            proposals.iter().try_for_each(|()| {
                leader_log.append()?;
                leader.acknowledge(leader.followers.len())
            })
        });
        let figures = measure_repeated(length, || {
            send(&client, REQUEST)?;
            receive(&client).map(drop)
        });
        for socket in [&client, &first, &second] {
            let _already_closed = socket.shutdown(Shutdown::Both);
        }
        figures
    })
}

struct Leader {
    followers: [TcpStream; 2],
    /// How many writes each member has synced; the leader is last.
    durable: [AtomicU64; 3],
    committed: AtomicU64,
}

impl Leader {
    fn serve(&self, follower: usize, to_log: &mpsc::Sender<()>) -> io::Result<()> {
        loop {
            if receive(&self.followers[follower])? == ACK {
                self.acknowledge(follower)?;
            } else {
                self.broadcast(PROPOSAL)?;
                to_log.send(()).map_err(io::Error::other)?;
            }
        }
    }

    fn acknowledge(&self, member: usize) -> io::Result<()> {
        let write = self.durable[member].fetch_add(1, SeqCst) + 1;
        let members = self.durable.iter().filter(|it| it.load(SeqCst) >= write);
        if members.count() >= 2 && self.committed.fetch_max(write, SeqCst) < write {
            self.broadcast(COMMIT)?;
        }
        Ok(())
    }

    fn broadcast(&self, message: u8) -> io::Result<()> {
        self.followers.iter().try_for_each(|to| send(to, message))
    }
}

fn follow(leader: &TcpStream, mut log: BareLog, client: Option<&TcpStream>) -> io::Result<()> {
    loop {
        if receive(leader)? == PROPOSAL {
            log.append()?;
            send(leader, ACK)?;
        } else if let Some(client) = client {
            send(client, REPLY)?;
        }
    }
}

/// Both ends of a new connection.
fn connect() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let ends = (
        TcpStream::connect(listener.local_addr()?)?,
        listener.accept()?.0,
    );
    ends.0.set_nodelay(true)?;
    ends.1.set_nodelay(true)?;
    Ok(ends)
}

fn send(mut socket: &TcpStream, message: u8) -> io::Result<()> {
    socket.write_all(&[message])
}

fn receive(mut socket: &TcpStream) -> io::Result<u8> {
    let mut message = [0];
    socket.read_exact(&mut message)?;
    Ok(message[0])
}
