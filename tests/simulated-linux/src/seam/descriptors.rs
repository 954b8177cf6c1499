//! Calls for several kinds of descriptors, and waits for their events.

use super::{files, sockets, unsupported};
use crate::descriptors::{Fd, Kind};
use crate::scheduler::{Condition, kernel, wait_for};
use libc::{c_int, c_uint, c_ulong, c_void, epoll_event, iovec, pollfd};
use std::slice;
use std::time::Duration;

/// A negative timeout means none.
fn deadline(timeout_ms: c_int) -> Option<Duration> {
    u64::try_from(timeout_ms).ok().map(|ms| kernel().deadline(Duration::from_millis(ms)))
}

replace! {
    fn read(fd: Fd, buffer: *mut c_void, count: usize) -> isize {
        let buffer = buffer.cast();
        if matches!(kernel().descriptor(fd)?.kind, Kind::Socket) {
            return sockets::receive(fd, count, 0).map(|bytes| super::copy_out(&bytes, buffer));
        }
        files::read(fd, None, count).map(|bytes| super::copy_out(&bytes, buffer))
    }

    fn write(fd: Fd, buffer: *const c_void, count: usize) -> isize {
        if fd <= libc::STDERR_FILENO {
            return Ok(real!(write(fd: Fd, buffer: *const c_void, count: usize) -> isize));
        }
        let (mut locked, bytes) = (kernel(), slice::from_raw_parts(buffer.cast(), count));
        let is_socket = match locked.descriptor(fd)?.kind {
            Kind::EventFd => {
                locked.notify(fd);
                return Ok(count.cast_signed());
            }
            ref kind => matches!(kind, Kind::Socket),
        };
        drop(locked);
        if is_socket { sockets::send_bytes(fd, bytes) } else { files::write(fd, None, bytes) }
    }

    fn writev(fd: Fd, parts: *const iovec, count: c_int) -> isize {
        let parts = slice::from_raw_parts(parts, count as usize).iter();
        let parts = parts.map(|part| slice::from_raw_parts(part.iov_base.cast(), part.iov_len));
        let bytes: Vec<u8> = parts.collect::<Vec<_>>().concat();
        Ok(write(fd, bytes.as_ptr().cast(), bytes.len()))
    }

    fn close(fd: Fd) -> c_int {
        kernel().close(fd);
        Ok(0)
    }

    fn fcntl(fd: Fd, command: c_int, argument: usize) -> c_int {
        let mut kernel = kernel();
        match command {
            libc::F_GETFD => Ok(libc::FD_CLOEXEC),
            libc::F_GETFL if kernel.descriptor(fd)?.is_nonblocking => Ok(libc::O_NONBLOCK),
            libc::F_GETFL => Ok(0),
            libc::F_SETFL => {
                kernel.descriptor(fd)?.is_nonblocking = argument as c_int & libc::O_NONBLOCK != 0;
                if let Ok(file) = kernel.file(fd) {
                    file.flags |= argument as c_int & libc::O_DIRECT;
                }
                Ok(0)
            }
            libc::F_DUPFD_CLOEXEC => Ok(kernel.open(Kind::Duplicate(fd))),
            other => unsupported("the fcntl command", other),
        }
    }

    fn ioctl(fd: Fd, request: c_ulong, argument: *mut c_int) -> c_int {
        if request != libc::FIONBIO {
            unsupported("the ioctl request", request.cast_signed());
        }
        kernel().descriptor(fd)?.is_nonblocking = *argument != 0;
        Ok(0)
    }

    fn socketpair(_domain: c_int, _kind: c_int, _protocol: c_int, pair: *mut [Fd; 2]) -> c_int {
        *pair = [(); 2].map(|()| kernel().open(Kind::Unused));
        Ok(0)
    }

    fn eventfd(_initial: c_uint, _flags: c_int) -> Fd {
        Ok(kernel().open(Kind::EventFd))
    }

    fn epoll_create1(_flags: c_int) -> Fd {
        Ok(kernel().open(Kind::Epoll(Vec::new())))
    }

    fn epoll_ctl(epoll: Fd, operation: c_int, fd: Fd, event: *mut epoll_event) -> c_int {
        let mut kernel = kernel();
        let epoll = match kernel.descriptor(epoll)?.kind {
            Kind::Duplicate(original) => original,
            _ => epoll,
        };
        let descriptor = kernel.descriptor(fd)?;
        descriptor.epoll = (operation != libc::EPOLL_CTL_DEL).then(|| (epoll, (*event).u64));
        kernel.notify(fd);
        Ok(0)
    }

    fn epoll_wait(epoll: Fd, events: *mut epoll_event, count: c_int, timeout_ms: c_int) -> c_int {
        let found = wait_for(Condition::Descriptor(epoll), deadline(timeout_ms), |kernel| {
            Some(kernel.take_events(epoll, count as usize)).filter(|found| !found.is_empty())
        });
        let found = found.unwrap_or_default();
        for (index, (flags, token)) in found.iter().enumerate() {
            events.add(index).write(epoll_event { events: *flags as u32, u64: *token });
        }
        Ok(found.len() as c_int)
    }

    fn poll(polled: *mut pollfd, count: c_ulong, timeout_ms: c_int) -> c_int {
        if count != 1 {
            unsupported("a poll whose count is", count.cast_signed());
        }
        let pollfd { fd, events, .. } = *polled;
        let found = wait_for(Condition::Descriptor(fd), deadline(timeout_ms), |kernel| {
            let wanted = events | libc::POLLERR | libc::POLLHUP;
            Some(kernel.readiness(fd) as i16 & wanted).filter(|found| *found != 0)
        });
        (*polled).revents = found.unwrap_or(0);
        Ok(found.is_some().into())
    }
}
