//! The task that owns a session's connection. Source: `ClientCnxn.java`.

use super::watches::Watches;
use super::{Event, Request, relative};
use crate::connect::{Connector, Handshake};
use crate::wire::{AUTH_XID, decode, encode, read_frame, with_length, within, write_frame};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::Instant;
use zk_protocol::client::reply::{NOTIFICATION_XID, PING_XID};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{SessionId, Xid};
use zk_protocol::jute::JuteError;

const SET_WATCHES_XID: Xid = Xid(-8);
/// Reserved for the closeSession of a dropped session. Other requests have lower numbers.
const LAST_XID: Xid = Xid(i32::MAX);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

type Queue = mpsc::UnboundedReceiver<Request>;

/// What outlives a connection.
pub(super) struct State {
    pub(super) id: Arc<Mutex<SessionId>>,
    pub(super) answered_at: Arc<Mutex<Instant>>,
    pub(super) handshake: Handshake,
    pub(super) watches: Watches,
    pub(super) replaces_expired: bool,
    pub(super) root: String,
    pub(super) events: broadcast::Sender<Event>,
}

impl State {
    /// Serves the requests in `queue`, and reconnects after each lost connection, until the session
    /// is closed or dropped. If the session expires and is not replaced, all further requests fail.
    pub(super) async fn run<C: Connector>(
        mut self,
        mut connector: C,
        mut stream: C::Stream,
        mut queue: Queue,
    ) {
        while self.serve(stream, &mut queue).await.is_err() {
            self.notify(Event::Disconnected);
            let session = self.handshake.request.session;
            stream = loop {
                tokio::time::sleep(RECONNECT_INTERVAL).await;
                if queue.is_closed() {
                    return;
                }
                if let Ok(stream) = connector.connect(&mut self.handshake).await {
                    break stream;
                }
            };
            if self.handshake.request.session == session {
                self.notify(Event::Reconnected);
            } else {
                self.watches = Watches::default();
                self.notify(Event::Expired);
                if !self.replaces_expired {
                    while let Some(request) = queue.recv().await {
                        drop(request.reply.send(Err(ErrorCode::SESSION_EXPIRED)));
                    }
                    return;
                }
                *self.id.lock() = self.handshake.request.session;
            }
        }
    }

    fn notify(&self, event: Event) {
        // A session need not have a reader of its events.
        drop(self.events.send(event));
    }

    /// Runs one connection: restores the watches, sends requests and pings, and handles replies.
    /// Returns `Ok` once the server has answered a closeSession. Returns an error if the connection
    /// is lost, which fails all unanswered requests that were sent on it.
    async fn serve(
        &mut self,
        stream: impl AsyncRead + AsyncWrite,
        queue: &mut Queue,
    ) -> io::Result<()> {
        let (input, output) = tokio::io::split(stream);
        let (mut input, mut output) = (BufReader::new(input), BufWriter::new(output));
        let ping_interval =
            Duration::from_millis(self.handshake.request.timeout_ms.unsigned_abs().into()) / 3;
        let watches = self.watches.requests(self.handshake.request.last_zxid_seen);
        let sent = Mutex::new(HashMap::new());
        let send = async {
            for body in watches {
                write_frame(&mut output, &encode(SET_WATCHES_XID, OpCode::SET_WATCHES2, &body))
                    .await?;
            }
            for number in (1..LAST_XID.0).cycle() {
                // Requests that wait together share a system call, and the server handles them as a batch.
                if queue.is_empty() {
                    output.flush().await?;
                }
                let message = match tokio::time::timeout(ping_interval, queue.recv()).await {
                    Err(_) => encode(PING_XID, OpCode::PING, &[]),
                    Ok(None) => break,
                    // The request has timed out or was interrupted.
                    Ok(Some(request)) if request.reply.is_closed() => continue,
                    Ok(Some(request)) => {
                        let xid = if request.op == OpCode::AUTH { AUTH_XID } else { Xid(number) };
                        let message = encode(xid, request.op, &request.body);
                        sent.lock().insert(xid, request);
                        message
                    }
                };
                output.write_all(&with_length(&message)).await?;
            }
            // Without this request, the ensemble would keep a dropped session until it expires.
            let (op, reply) = (OpCode::CLOSE_SESSION, oneshot::channel().0);
            sent.lock().insert(LAST_XID, Request { op, body: Vec::new(), reply });
            write_frame(&mut output, &encode(LAST_XID, op, &[])).await?;
            std::future::pending().await
        };
        let receive = async {
            loop {
                let frame = within(ping_interval * 2, read_frame(&mut input)).await?;
                let answered = self.receive(&frame, &mut sent.lock());
                if answered.map_err(io::Error::other)? == Some(OpCode::CLOSE_SESSION) {
                    return Ok(());
                }
            }
        };
        tokio::select! {
            biased;
            result = receive => result,
            result = send => result,
        }
    }

    /// Handles a reply or an event. Returns the type of the request in `sent` that the frame
    /// answers, or `None` if there is none, as for events and pings.
    fn receive(
        &mut self,
        frame: &[u8],
        sent: &mut HashMap<Xid, Request>,
    ) -> Result<Option<OpCode>, JuteError> {
        let (xid, zxid, code, mut body) = decode(frame)?;
        if xid == NOTIFICATION_XID {
            let (event, _state, path) = (body.int()?, body.int()?, body.string()?);
            let name = self.watches.fire(event, &path);
            let path = relative(&self.root, &path);
            self.notify(Event::Watch { name, path });
        }
        let Some(request) = sent.remove(&xid) else {
            return Ok(None);
        };
        *self.answered_at.lock() = Instant::now();
        self.handshake.request.last_zxid_seen = zxid.max(self.handshake.request.last_zxid_seen);
        self.watches.record(request.op, &request.body, code)?;
        if (request.op, code) == (OpCode::AUTH, ErrorCode::OK) {
            self.handshake.logins.push(request.body);
        }
        let reply = (code == ErrorCode::OK).then(|| (zxid, body.rest().to_vec()));
        drop(request.reply.send(reply.ok_or(code)));
        Ok(Some(request.op))
    }
}
