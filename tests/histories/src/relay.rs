//! A proxy that delays all bytes, because not every kernel has netem.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// Passes each connection on to `target`, with `delay` in each direction.
pub(crate) fn relay(listener: &TcpListener, target: SocketAddr, delay: Duration) -> io::Result<()> {
    loop {
        let (source, _) = listener.accept()?;
        spawn(move || {
            let target = connect_patiently(target)?;
            copy_delayed(source.try_clone()?, target.try_clone()?, delay)?;
            copy_delayed(target, source, delay)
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

fn copy_delayed(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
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
            sleep(delay.saturating_sub(read_at.elapsed()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
