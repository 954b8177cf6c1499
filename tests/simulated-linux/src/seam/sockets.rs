//! Sockets and names.

use crate::descriptors::{Fd, Result};
use crate::network::{Options, State, ip_of};
use crate::scheduler::{Condition, Event, Kernel, kernel, wait_for};
use libc::{EAGAIN, addrinfo, c_char, c_int, c_void, sockaddr_in, socklen_t};
use std::ffi::CStr;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

fn from_c(address: &sockaddr_in) -> SocketAddrV4 {
    SocketAddrV4::new(u32::from_be(address.sin_addr.s_addr).into(), u16::from_be(address.sin_port))
}

unsafe fn write_address(address: SocketAddrV4, out: *mut sockaddr_in, length: *mut socklen_t) {
    *out = sockaddr_in {
        sin_family: libc::AF_INET as u16,
        sin_port: address.port().to_be(),
        sin_addr: libc::in_addr { s_addr: address.ip().to_bits().to_be() },
        sin_zero: [0; 8],
    };
    *length = size_of::<sockaddr_in>() as socklen_t;
}

/// On a blocking socket, repeats `attempt` while it would block.
fn block<T>(
    fd: Fd,
    timeout: fn(Options) -> Option<Duration>,
    mut attempt: impl FnMut(&mut Kernel) -> Result<T>,
) -> Result<T> {
    let mut locked = kernel();
    if locked.descriptor(fd)?.is_nonblocking {
        return attempt(&mut locked);
    }
    let deadline = timeout(locked.socket(fd)?.options).map(|timeout| locked.deadline(timeout));
    drop(locked);
    let attempt =
        |kernel: &mut Kernel| Some(attempt(kernel)).filter(|result| !matches!(result, Err(EAGAIN)));
    wait_for(Condition::Descriptor(fd), deadline, attempt).unwrap_or(Err(EAGAIN))
}

pub(super) fn receive(fd: Fd, count: usize, flags: c_int) -> Result<Vec<u8>> {
    let peeks = flags & libc::MSG_PEEK != 0;
    block(fd, |options| options.read_timeout, |kernel| kernel.receive(fd, count, peeks))
}

pub(super) fn send_bytes(fd: Fd, bytes: &[u8]) -> Result<isize> {
    block(fd, |socket| socket.write_timeout, |kernel| kernel.send(fd, bytes))
        .map(usize::cast_signed)
}

/// What `getaddrinfo` returns.
#[repr(C)]
struct Found {
    info: addrinfo,
    address: sockaddr_in,
}

replace! {
    fn socket(domain: c_int, kind: c_int, _protocol: c_int) -> Fd {
        if domain != libc::AF_INET {
            return Err(libc::EAFNOSUPPORT);
        }
        let mut kernel = kernel();
        let fd = kernel.open_socket();
        kernel.descriptor(fd)?.is_nonblocking = kind & libc::SOCK_NONBLOCK != 0;
        Ok(fd)
    }

    fn bind(fd: Fd, address: *const sockaddr_in, _length: socklen_t) -> c_int {
        kernel().bind(fd, from_c(&*address)).map(|()| 0)
    }

    fn listen(fd: Fd, _backlog: c_int) -> c_int {
        kernel().socket(fd)?.state = State::Listening(Default::default());
        Ok(0)
    }

    fn accept4(listener: Fd, from: *mut sockaddr_in, length: *mut socklen_t, flags: c_int) -> Fd {
        let fd = block(listener, |_| None, |kernel| kernel.accept(listener))?;
        let mut kernel = kernel();
        kernel.descriptor(fd)?.is_nonblocking = flags & libc::SOCK_NONBLOCK != 0;
        write_address(kernel.socket(fd)?.remote, from, length);
        Ok(fd)
    }

    fn connect(fd: Fd, address: *const sockaddr_in, _length: socklen_t) -> c_int {
        kernel().connect(fd, from_c(&*address))?;
        let connected = block(fd, |_| None, |kernel| match kernel.socket(fd)? {
            socket if socket.state == State::Connecting => Err(EAGAIN),
            socket => socket.error.take().map_or(Ok(0), Err),
        });
        connected.map_err(|error| if error == EAGAIN { libc::EINPROGRESS } else { error })
    }

    fn recv(fd: Fd, buffer: *mut u8, count: usize, flags: c_int) -> isize {
        receive(fd, count, flags).map(|bytes| super::copy_out(&bytes, buffer))
    }

    fn send(fd: Fd, buffer: *const u8, count: usize, _flags: c_int) -> isize {
        send_bytes(fd, std::slice::from_raw_parts(buffer, count))
    }

    fn shutdown(fd: Fd, _direction: c_int) -> c_int {
        kernel().shut_down(fd).map(|()| 0)
    }

    fn getsockname(fd: Fd, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
        write_address(kernel().socket(fd)?.local, address, length);
        Ok(0)
    }

    fn getpeername(fd: Fd, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
        match kernel().socket(fd)? {
            socket if socket.state == State::Connected => write_address(socket.remote, address, length),
            _ => return Err(libc::ENOTCONN),
        }
        Ok(0)
    }

    fn setsockopt(fd: Fd, level: c_int, name: c_int, value: *const c_void, _length: socklen_t) -> c_int {
        let number = || (*value.cast::<c_int>()) as u64;
        let timeout = || {
            let time = *value.cast::<libc::timeval>();
            let duration = Duration::new(time.tv_sec as u64, 1_000 * time.tv_usec as u32);
            if duration.is_zero() { None } else { Some(duration) }
        };
        let mut kernel = kernel();
        let now = kernel.now;
        let options = &mut kernel.socket(fd)?.options;
        match (level, name) {
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO) => options.read_timeout = timeout(),
            (libc::SOL_SOCKET, libc::SO_SNDTIMEO) => options.write_timeout = timeout(),
            (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => {
                options.user_timeout = Some(Duration::from_millis(number()));
            }
            (libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT) => options.unsent_bytes_max = Some(number() as usize),
            (libc::IPPROTO_TCP, libc::TCP_KEEPINTVL) => {
                let interval = *options.keepalive_interval.insert(Duration::from_secs(number()));
                kernel.schedule(now + interval, Event::Keepalive(fd));
            }
            // The others have no effect on this network. That includes `TCP_THIN_LINEAR_TIMEOUTS`: the promises
            // must also hold on a busy link, where Linux ignores it.
            _ => {}
        }
        Ok(0)
    }

    fn getsockopt(fd: Fd, level: c_int, name: c_int, value: *mut c_int, _length: *mut socklen_t) -> c_int {
        if (level, name) != (libc::SOL_SOCKET, libc::SO_ERROR) {
            super::unsupported("the socket option", name);
        }
        *value = kernel().socket(fd)?.error.take().unwrap_or(0);
        Ok(0)
    }

    fn getaddrinfo(
        name: *const c_char, _service: *const c_char, _hints: *const addrinfo, out: *mut *mut Found
    ) -> c_int {
        let name = CStr::from_ptr(name).to_string_lossy();
        let host = kernel().hosts.iter().position(|host| host.name == name).map(ip_of);
        let Some(ip) = host.or((name == "localhost").then_some(Ipv4Addr::LOCALHOST)) else {
            return Ok(libc::EAI_NONAME);
        };
        // The real `freeaddrinfo` frees this.
        let found = libc::calloc(1, size_of::<Found>()).cast::<Found>();
        let Found { info, address } = &mut *found;
        write_address(SocketAddrV4::new(ip, 0), address, &mut info.ai_addrlen);
        (info.ai_family, info.ai_addr) = (libc::AF_INET, std::ptr::from_mut(address).cast());
        *out = found;
        Ok(0)
    }
}
