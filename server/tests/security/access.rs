//! Requests about identities and access control lists.

use harness::wire::{ALL, code, op};
use harness::{Client, Decoder, Encoder, Reply};
use std::io::{Read, Write};

/// The access control list of a node that every client may use.
pub(crate) const OPEN: [(i32, &str, &str); 1] = [(ALL, "world", "anyone")];

pub(crate) trait Access {
    fn request(&mut self, op: i32, body: &Encoder) -> Reply;

    /// Returns the error code.
    fn auth(&mut self, scheme: &str, credentials: &str) -> i32 {
        let mut body = Encoder::default();
        body.int(0).string(scheme).string(credentials);
        self.request(op::AUTH, &body).error
    }

    /// Returns the error code.
    fn create_with_acl(&mut self, path: &str, acl: &[(i32, &str, &str)]) -> i32 {
        let mut body = Encoder::default();
        body.string(path).buffer(b"data").acl(acl).int(0);
        self.request(op::CREATE, &body).error
    }

    /// Reads a node's data; returns the error code.
    fn read(&mut self, path: &str) -> i32 {
        let reply = self.request(op::GET_DATA, Encoder::default().string(path).boolean(false));
        reply.error
    }

    /// Returns `scheme:id` for each entry of a node's list, or the error code.
    fn acl(&mut self, path: &str) -> Result<Vec<String>, i32> {
        let reply = self.request(op::GET_ACL, Encoder::default().string(path));
        if reply.error != code::OK {
            return Err(reply.error);
        }
        let entries = Decoder(&reply.body).acl().unwrap().into_iter();
        Ok(entries.map(|(_, scheme, id)| format!("{scheme}:{id}")).collect())
    }

    /// Returns `scheme:name` for each identity that the server gives the client, but its address.
    fn who_am_i(&mut self) -> Vec<String> {
        let reply = self.request(op::WHO_AM_I, &Encoder::default());
        assert_eq!(reply.error, code::OK);
        let mut body = Decoder(&reply.body);
        (0..body.int().unwrap())
            .map(|_| format!("{}:{}", body.string().unwrap(), body.string().unwrap()))
            .filter(|identity| !identity.starts_with("ip:"))
            .collect()
    }
}

impl<S: Read + Write> Access for Client<S> {
    fn request(&mut self, op: i32, body: &Encoder) -> Reply {
        self.ask(op, &body.0).unwrap()
    }
}
