//! File descriptors, and edge-triggered epoll. All processes share one table, whose numbers are
//! never used twice.

use crate::disk::Inode;
use crate::scheduler::{Condition, Kernel, ProcessId};
use libc::{EBADF, EPOLLIN, c_int};

pub(crate) type Fd = c_int;
/// The error is a value for `errno`.
pub(crate) type Result<T = ()> = std::result::Result<T, c_int>;

pub(crate) struct Descriptor {
    pub(crate) process: ProcessId,
    pub(crate) kind: Kind,
    pub(crate) is_nonblocking: bool,
    /// The epoll instance that reports its events, and the token for them.
    pub(crate) epoll: Option<(Fd, u64)>,
}

pub(crate) enum Kind {
    File(OpenFile),
    /// A file below `/proc`, with the bytes that have not been read yet.
    KernelFile(Vec<u8>),
    /// Its state is in the network, which keeps it for a while after it is closed.
    Socket,
    /// With the descriptors that have changed since the last wait.
    Epoll(Vec<Fd>),
    /// Each write is an event.
    EventFd,
    /// The pipe for tokio's signals, which stays empty.
    Unused,
    /// Only epoll_ctl follows it to the original.
    Duplicate(Fd),
}

#[derive(Clone, Copy)]
pub(crate) struct OpenFile {
    pub(crate) inode: Inode,
    pub(crate) offset: u64,
    pub(crate) flags: c_int,
}

impl Kernel {
    pub(crate) fn next_fd(&mut self) -> Fd {
        self.last_fd += 1;
        self.last_fd
    }

    pub(crate) fn open(&mut self, kind: Kind) -> Fd {
        let fd = self.next_fd();
        self.open_as(fd, kind);
        fd
    }

    pub(crate) fn open_as(&mut self, fd: Fd, kind: Kind) {
        let process = self.process();
        self.descriptors
            .insert(fd, Descriptor { process, kind, is_nonblocking: false, epoll: None });
    }

    pub(crate) fn descriptor(&mut self, fd: Fd) -> Result<&mut Descriptor> {
        self.descriptors.get_mut(&fd).ok_or(EBADF)
    }

    pub(crate) fn file(&mut self, fd: Fd) -> Result<&mut OpenFile> {
        match &mut self.descriptor(fd)?.kind {
            Kind::File(file) => Ok(file),
            _ => Err(EBADF),
        }
    }

    pub(crate) fn close(&mut self, fd: Fd) {
        if let Some(Descriptor { kind: Kind::Socket, .. }) = self.descriptors.remove(&fd) {
            self.close_socket(fd);
        }
    }

    /// Wakes the threads that wait for this descriptor, directly or with epoll.
    pub(crate) fn notify(&mut self, fd: Fd) {
        self.wake_all(Condition::Descriptor(fd));
        if let Some(&Descriptor { epoll: Some((epoll, _)), .. }) = self.descriptors.get(&fd)
            && let Ok(Descriptor { kind: Kind::Epoll(changed), .. }) = self.descriptor(epoll)
            && !changed.contains(&fd)
        {
            changed.push(fd);
            self.wake_all(Condition::Descriptor(epoll));
        }
    }

    /// The `EPOLL` flags that hold now. Those of `poll` have the same values.
    pub(crate) fn readiness(&self, fd: Fd) -> c_int {
        match self.descriptors.get(&fd).map(|descriptor| &descriptor.kind) {
            Some(Kind::Socket) => self.socket_readiness(fd),
            Some(Kind::EventFd) => EPOLLIN,
            _ => 0,
        }
    }

    /// Takes up to `count` events of an epoll instance, each with its flags and its token.
    pub(crate) fn take_events(&mut self, epoll: Fd, count: usize) -> Vec<(c_int, u64)> {
        let Ok(Descriptor { kind: Kind::Epoll(changed), .. }) = self.descriptor(epoll) else {
            return Vec::new();
        };
        let changed: Vec<_> = changed.drain(..count.min(changed.len())).collect();
        let event = |fd| Some((self.readiness(fd), self.descriptors.get(&fd)?.epoll?.1));
        changed.into_iter().filter_map(event).filter(|(flags, _)| *flags != 0).collect()
    }
}
