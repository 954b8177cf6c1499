//! Sessions of the harness's client, which never reconnects: tests see what happens to each
//! connection.

use harness::wire::{code, op};
use harness::{Client, Connect, Context, Encoder, Outcome, Server, Session, disconnect};
use std::io;

/// Opens a session.
pub(crate) fn open(server: &Server) -> Outcome<Client> {
    Client::connect(server.client, &Connect::default()).context(server)
}

/// Continues a session on a new connection. The numbers of its requests must continue after
/// `last_xid`: servers tell the requests of a session apart by them, whichever connection they use.
pub(crate) fn resume(server: &Server, session: &Session, last_xid: i32) -> Outcome<Client> {
    let client = Client::connect(server.client, &Connect::resume(session)).context(server)?;
    if client.session != *session {
        let granted = client.session;
        return Err(format!("{server} granted {granted:?} instead of {session:?}"));
    }
    Ok(Client { last_xid, ..client })
}

/// Leaves a session without a client, and shortens its timeout to a second.
pub(crate) fn abandon(server: &Server, client: Client) -> Session {
    disconnect(client.stream);
    let session = client.session.with_timeout(1_000);
    // A slow server may expire the session before it confirms it.
    drop(Client::connect(server.client, &Connect::resume(&session)));
    session
}

/// Fails if the server lets a client continue the session.
pub(crate) fn expect_refusal(server: &Server, session: &Session) -> Outcome {
    let client = Client::connect(server.client, &Connect::resume(session)).context(server)?;
    if client.session.id == 0 {
        return Ok(());
    }
    Err(format!("{server} accepted {session:?}"))
}

/// Fails if a server's reply to `request` has another error code than the expected one.
pub(crate) fn expect(
    server: &Server,
    request: &str,
    code: io::Result<i32>,
    expected: i32,
) -> Outcome {
    match code {
        Ok(code) if code == expected => Ok(()),
        other => Err(format!("{server} answered {other:?} to {request}, not {expected}")),
    }
}

/// Waits until the server has applied all committed transactions, then looks for a node. Returns
/// the error code.
pub(crate) fn sync_and_find(client: &mut Client, path: &str) -> io::Result<i32> {
    let mut body = Encoder::default();
    let synced = client.ask(op::SYNC, &body.string("/").0)?;
    if synced.error != code::OK {
        return Ok(synced.error);
    }
    let mut body = Encoder::default();
    let reply = client.ask(op::EXISTS, &body.string(path).boolean(false).0)?;
    Ok(reply.error)
}
