//! How our own programs talk to a member: a ZooKeeper [`Session`], and [`http`] requests to its
//! AdminServer. This crate opens no connection and knows no TLS. Its caller provides the streams, so
//! they can lead through `kubectl port-forward`, or be verified with the operator's certificates.
//!
//! | module | content |
//! | --- | --- |
//! | `session` | [`Session`]: the requests, and the task that keeps the session alive |
//! | `connect` | [`Connector`], which the caller implements, and the [`Handshake`] with its logins |
//! | `wire` | frames |
//! | `words` | [`four_letter_word`] |
//! | [`http`] | one request on one connection |
//!
//! ```
//! use tokio::net::TcpStream;
//! use zk_client::{Connector, Handshake, Session, SessionOptions};
//!
//! struct Plaintext(&'static str);
//!
//! impl Connector for Plaintext {
//!     type Stream = TcpStream;
//!     type Error = std::io::Error;
//!
//!     async fn connect(&mut self, handshake: &mut Handshake) -> std::io::Result<TcpStream> {
//!         handshake.perform(TcpStream::connect(self.0).await?).await
//!     }
//! }
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! match Session::open(Plaintext("127.0.0.1:1"), SessionOptions::default()).await {
//!     Ok(session) => println!("{:?}", session.children("/").await),
//!     Err(error) => println!("no server listens there: {error}"),
//! }
//! # });
//! ```

mod connect;
pub mod http;
mod session;
mod wire;
mod words;

pub use connect::{Connector, Handshake, Login, SessionOptions};
pub use session::{
    Event, RequestError, Session, WatchKind, read_children, read_data, read_multi_error, relative,
};
pub use wire::{RESPONSE_BYTES_MAX, within};
pub use words::four_letter_word;
