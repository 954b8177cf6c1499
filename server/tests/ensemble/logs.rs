//! A server whose standard error is a pipe, as in a container.

use crate::ensemble::configure;
use harness::{Client, Connect, Server};
use std::fs::File;
use std::{io, thread};

/// Starts the server. Returns the unread pipe.
fn start_and_fill_pipe(server: &mut Server) -> File {
    let path = server.dir.join("pipe");
    harness::create_fifo(&path).unwrap();
    server.wrapper = Vec::from(["sh", "-c", "exec \"$@\" 2>pipe", "sh"].map(Into::into));
    server.options = vec!["--log-level=debug".into()];
    server.start().unwrap();
    let pipe = File::open(path).unwrap();
    server.wait_until_it_serves().unwrap();
    cause_lines(server);
    pipe
}

/// Causes more lines than a pipe holds: one for each closed connection.
fn cause_lines(server: &Server) {
    for _ in 0..1_000 {
        server.ask("ruok").expect("the server answers");
    }
}

#[test]
fn a_server_serves_and_stops_while_its_log_is_not_read() {
    let mut ensemble = configure("S", "");
    let server = &mut ensemble.members[0];
    let _pipe = start_and_fill_pipe(server);
    let mut client = Client::connect(server.client, &Connect::default()).unwrap();
    assert_eq!(client.create("/n", b"", 0).unwrap(), 0);
    assert!(server.terminate().unwrap().success());
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn a_log_that_is_read_again_reports_the_dropped_lines_and_continues() {
        let mut ensemble = configure("S", "");
        let server = &mut ensemble.members[0];
        let mut pipe = start_and_fill_pipe(server);
        let has_dropped = (0..20).any(|_| {
            cause_lines(server);
            server.metric("zk_log_lines_dropped").unwrap() > 0
        });
        assert!(has_dropped);
        let mut log = File::create(server.dir.join("log.txt")).unwrap();
        thread::spawn(move || io::copy(&mut pipe, &mut log));
        server.wait_for_line(&["dropped log lines"]).unwrap();
        server.stop().unwrap();
        server.wait_for_line(&["stopping", "SIGTERM"]).unwrap();
    }
}
