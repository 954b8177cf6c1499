//! A proxy that delays all bytes, because not every kernel has netem.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, RwLock, mpsc};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// How long a relay holds bytes back, in each direction. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct Delay(Arc<RwLock<Duration>>);

impl Delay {
    /// Changes it for all relays that have it.
    pub fn set(&self, delay: Duration) {
        *self.0.write().expect("no holder panics") = delay;
    }

    /// Passes each connection on to `target`, until the program ends.
    pub fn relay(&self, listener: TcpListener, target: SocketAddr) {
        let delay = self.clone();
        spawn(move || {
            while let Ok((source, _)) = listener.accept() {
                let delay = delay.clone();
                spawn(move || {
                    let target = connect_patiently(target)?;
                    copy_delayed(source.try_clone()?, target.try_clone()?, delay.clone())?;
                    copy_delayed(target, source, delay)
                });
            }
        });
    }
}

/// Apache's follower repeats a refused connection to a new leader, but not one that a proxy has accepted.
fn connect_patiently(target: SocketAddr) -> io::Result<TcpStream> {
    let deadline = Instant::now() + Duration::from_secs(1);
    loop {
        match TcpStream::connect(target) {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(20)),
            result => return result,
        }
    }
}

fn copy_delayed(mut from: TcpStream, mut to: TcpStream, Delay(delay): Delay) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::channel();
    spawn(move || {
        let mut buffer = [0; 16 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now(), buffer[..count].to_vec())).is_ok()
        {}
    });
    spawn(move || {
        for (read_at, bytes) in chunks {
            let delay = *delay.read().expect("no holder panics");
            sleep(delay.saturating_sub(read_at.elapsed()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
