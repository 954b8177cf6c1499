//! A client that sends one request at a time and never reconnects, so that a test sees what happens
//! to each connection.

use crate::digest_md5::responses;
use crate::wire::{Decoder, Encoder, code, create_mode, op, xid};
use crate::{Outcome, PATIENCE, wait_until};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

/// The bytes of a request's frame in front of its body: the length, the xid and the type.
pub const REQUEST_HEADER_BYTES: usize = 12;
/// Longer frames are errors.
const FRAME_MAX: usize = 64 << 20;
/// Errors that mean that the other side has closed the connection.
const CLOSED: [ErrorKind; 2] = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset];

/// A session, as its client keeps it between connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// Its id; 0 if the server refused the session.
    pub id: i64,
    /// What proves that a client owns the session.
    pub password: Vec<u8>,
    /// The timeout that the server granted, in milliseconds.
    pub timeout_ms: i32,
}

impl Session {
    /// The same session with another timeout, which [`Connect::resume`] then asks for.
    #[must_use]
    pub fn with_timeout(self, timeout_ms: i32) -> Self {
        Session { timeout_ms, ..self }
    }
}

/// A connect request. The default asks for a new session with a timeout of 10 s.
#[derive(Clone, Debug)]
pub struct Connect {
    /// The last transaction that the client has seen.
    pub last_zxid: i64,
    /// The timeout that it asks for, in milliseconds.
    pub timeout_ms: i32,
    /// The session that it continues, or 0.
    pub session: i64,
    /// That session's password.
    pub password: Vec<u8>,
    /// Whether it accepts a read-only server. `None` leaves the field out, as old clients do.
    pub read_only: Option<bool>,
}

impl Default for Connect {
    fn default() -> Self {
        Connect {
            last_zxid: 0,
            timeout_ms: 10_000,
            session: 0,
            password: vec![0; 16],
            read_only: Some(false),
        }
    }
}

impl Connect {
    /// Asks for a new session with a timeout.
    #[must_use]
    pub fn new_session(timeout: Duration) -> Self {
        let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        Connect { timeout_ms, ..Connect::default() }
    }

    /// Asks to continue a session.
    #[must_use]
    pub fn resume(session: &Session) -> Self {
        Connect {
            timeout_ms: session.timeout_ms,
            session: session.id,
            password: session.password.clone(),
            ..Connect::default()
        }
    }

    /// The request's frame.
    #[must_use]
    pub fn frame(&self) -> Vec<u8> {
        let mut out = Encoder::default();
        out.int(0).long(self.last_zxid).int(self.timeout_ms);
        out.long(self.session).buffer(&self.password);
        if let Some(read_only) = self.read_only {
            out.boolean(read_only);
        }
        frame(&out.0)
    }
}

/// A reply or a watch event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The request's number, or [`xid::EVENT`].
    pub xid: i32,
    /// The last transaction that the server has applied.
    pub zxid: i64,
    /// 0, or one of [`crate::wire::code`].
    pub error: i32,
    /// The result's record.
    pub body: Vec<u8>,
}

/// A connection with a session.
#[derive(Debug)]
pub struct Client<S = TcpStream> {
    /// The connection.
    pub stream: S,
    /// The session.
    pub session: Session,
    /// The number of the last request.
    pub last_xid: i32,
    /// Whether the server has no quorum, and serves only reads.
    pub is_read_only: bool,
}

impl Client {
    /// Connects without TLS and opens a session.
    ///
    /// # Errors
    /// The server can't be reached, or closes the connection.
    pub fn connect(server: SocketAddr, request: &Connect) -> io::Result<Self> {
        Client::open(connect_tcp(server)?, request)
    }

    /// The same with a time limit for connecting, and for each later read and write.
    ///
    /// # Errors
    /// The server can't be reached in time, or closes the connection.
    pub fn connect_timeout(
        server: SocketAddr,
        request: &Connect,
        limit: Duration,
    ) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&server, limit)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(limit))?;
        stream.set_write_timeout(Some(limit))?;
        Client::open(stream, request)
    }
}

#[allow(clippy::missing_errors_doc)]
impl<S: Read + Write> Client<S> {
    /// Opens a session on a connection. Fails if the server closes it.
    pub fn open(mut stream: S, request: &Connect) -> io::Result<Self> {
        stream.write_all(&request.frame())?;
        stream.flush()?;
        let response = read_frame(&mut stream)?.ok_or(ErrorKind::ConnectionReset)?;
        let mut input = Decoder(&response);
        let _protocol_version = input.int()?;
        let timeout_ms = input.int()?;
        let session = Session { id: input.long()?, password: input.buffer()?.to_vec(), timeout_ms };
        // The field is missing if the request lacked it.
        let is_read_only = input.boolean().unwrap_or(false);
        Ok(Client { stream, session, last_xid: 0, is_read_only })
    }

    /// Sends a request with the next number, and returns that number.
    pub fn send(&mut self, op: i32, body: &[u8]) -> io::Result<i32> {
        self.last_xid += 1;
        self.send_as(self.last_xid, op, body)?;
        Ok(self.last_xid)
    }

    /// Sends a request with a number of the caller's.
    pub fn send_as(&mut self, xid: i32, op: i32, body: &[u8]) -> io::Result<()> {
        self.stream.write_all(&request(xid, op, body))?;
        self.stream.flush()
    }

    /// Reads the next reply or event. Fails if the server has closed the connection.
    pub fn receive(&mut self) -> io::Result<Reply> {
        let content = read_frame(&mut self.stream)?.ok_or(ErrorKind::ConnectionReset)?;
        let mut input = Decoder(&content);
        Ok(Reply {
            xid: input.int()?,
            zxid: input.long()?,
            error: input.int()?,
            body: input.0.to_vec(),
        })
    }

    /// Sends a request and returns its reply. Events that arrive before it are dropped.
    pub fn ask(&mut self, op: i32, body: &[u8]) -> io::Result<Reply> {
        let number = self.send(op, body)?;
        loop {
            let reply = self.receive()?;
            if reply.xid == number {
                return Ok(reply);
            }
            if reply.xid != xid::EVENT {
                let text = format!("reply {} to request {number}", reply.xid);
                return Err(io::Error::other(text));
            }
        }
    }

    /// Logs in with the scheme `digest`, as `NAME:PASSWORD`; returns the error code. Call it before
    /// any other request, or after its reply.
    pub fn add_digest_auth(&mut self, credentials: &str) -> io::Result<i32> {
        let mut out = Encoder::default();
        out.int(0).string("digest").string(credentials);
        self.send_as(xid::AUTH, op::AUTH, &out.0)?;
        self.receive().map(|reply| reply.error)
    }

    /// Becomes the superuser of [`crate::http::SUPER_DIGEST`]. Fails if the server refuses the login.
    pub fn log_in_as_superuser(&mut self) -> io::Result<()> {
        match self.add_digest_auth("super:test")? {
            code::OK => Ok(()),
            error => Err(io::Error::other(format!("the superuser's login: error {error}"))),
        }
    }

    /// Logs in with SASL DIGEST-MD5. Fails if the server refuses the login.
    pub fn log_in_by_sasl(&mut self, user: &str, password: &str) -> io::Result<()> {
        let mut exchange = |token: &str| {
            Decoder(&self.ask(op::SASL, &Encoder::default().string(token).0)?.body).string()
        };
        let (response, proof) =
            responses(&exchange("")?, user, password, None).ok_or(ErrorKind::InvalidData)?;
        if exchange(&response)? == proof { Ok(()) } else { Err(ErrorKind::PermissionDenied.into()) }
    }

    /// Shares the ensemble, as the superuser. The first attempt may only make it use keyed passwords.
    pub fn share_ensemble(&mut self) -> Outcome {
        wait_until("sharing to begin", PATIENCE, || {
            self.create("/zookeeper/config/tenants", b"", create_mode::PERSISTENT).ok()
                == Some(code::OK)
        })
    }

    /// Creates a node that everybody may use; returns the error code.
    pub fn create(&mut self, path: &str, data: &[u8], create_mode: i32) -> io::Result<i32> {
        let mut out = Encoder::default();
        out.string(path).buffer(data).open_acl().int(create_mode);
        self.ask(op::CREATE, &out.0).map(|reply| reply.error)
    }

    /// Closes the session; returns the error code.
    pub fn close(&mut self) -> io::Result<i32> {
        self.ask(op::CLOSE_SESSION, &[]).map(|reply| reply.error)
    }
}

/// Opens a connection without TLS and without a session.
///
/// # Errors
/// The server can't be reached.
pub fn connect_tcp(server: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(server)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Closes a connection and waits until the server has closed it too. Without the wait, a session
/// that reconnects at once may lose its new connection: Java first removes the old connection
/// from its list and later closes whichever connection the session has by then.
/// Source: `NIOServerCnxn.java` close, `NIOServerCnxnFactory.java` removeCnxn.
pub fn disconnect(mut stream: TcpStream) {
    // Both fail if the server has already closed the connection.
    let _closed = stream.shutdown(Shutdown::Write);
    let _rest = io::copy(&mut stream, &mut io::sink());
}

/// A request's frame.
#[must_use]
pub fn request(xid: i32, op: i32, body: &[u8]) -> Vec<u8> {
    let mut out = Encoder::default();
    out.int(xid).int(op);
    out.0.extend(body);
    frame(&out.0)
}

/// A frame: the content behind its length.
#[must_use]
pub fn frame(content: &[u8]) -> Vec<u8> {
    let mut out = Encoder::default();
    out.buffer(content);
    out.0
}

/// Reads a frame's content; `None` if the other side has closed the connection.
///
/// # Errors
/// The connection fails within the frame or times out, or the frame is longer than 64 MiB.
pub fn read_frame(stream: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    match stream.read_exact(&mut length) {
        Ok(()) => {}
        Err(error) if CLOSED.contains(&error.kind()) => return Ok(None),
        Err(error) => return Err(error),
    }
    let length = usize::try_from(i32::from_be_bytes(length)).map_err(io::Error::other)?;
    if length > FRAME_MAX {
        return Err(io::Error::other(format!("a frame of {length} bytes")));
    }
    let mut content = vec![0; length];
    stream.read_exact(&mut content)?;
    Ok(Some(content))
}

/// Waits until the other side closes the connection or sends a byte. Returns whether it closed it.
///
/// # Errors
/// It did neither before the stream's timeout.
pub fn is_closed(stream: &mut impl Read) -> io::Result<bool> {
    match stream.read(&mut [0]) {
        Ok(count) => Ok(count == 0),
        Err(error) if CLOSED.contains(&error.kind()) => Ok(true),
        Err(error) => Err(error),
    }
}
