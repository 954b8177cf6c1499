//! The tools through a slow link.

use crate::tools::undo::{connect, create, script, start_with};
use crate::tools::{PROGRAM, run};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Accepts one connection, and gives it to `forward` with a new one to `server`.
fn relay<T: Send + 'static>(
    server: SocketAddr,
    forward: fn(TcpStream, TcpStream) -> T,
) -> (SocketAddr, JoinHandle<T>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accept = move || forward(listener.accept().unwrap().0, TcpStream::connect(server).unwrap());
    (address, thread::spawn(accept))
}

fn copy_in_background(from: &TcpStream, to: &TcpStream) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    to.set_nodelay(true).unwrap();
    thread::spawn(move || io::copy(&mut from, &mut to));
}

/// Collects the client's requests for 20 ms at a time. Returns how often it has passed some on.
fn count_round_trips(mut near: TcpStream, mut far: TcpStream) -> usize {
    copy_in_background(&far, &near);
    let (mut buffer, mut rounds) = (vec![0; 1 << 20], 0);
    while let Ok(1..) = near.peek(&mut buffer) {
        thread::sleep(Duration::from_millis(20));
        let length = near.read(&mut buffer).unwrap();
        far.write_all(&buffer[..length]).unwrap();
        rounds += 1;
    }
    rounds
}

#[test]
fn a_walk_takes_far_fewer_round_trips_than_the_tree_has_inner_nodes() {
    let ensemble = start_with("S", "");
    let leaves =
        Vec::from_iter((0..50).map(|number| format!("/solr/c{number:02}/leaders/shard/leader")));
    script(&ensemble, &String::from_iter(leaves.iter().map(|path| format!("create -p {path};"))));
    let (proxy, rounds) = relay(ensemble.members[0].client, count_round_trips);

    let mut list = Command::new(PROGRAM);
    let (code, listed, errors) = run(list.args([
        "shell",
        "--timeout=60",
        "--server",
        &proxy.to_string(),
        "ls",
        "-R",
        "/solr",
    ]));
    assert_eq!((code, listed.lines().count()), (0, 201), "{errors}");
    assert!(
        listed.lines().is_sorted() && listed.ends_with("/c49/leaders/shard/leader\n"),
        "{listed}"
    );
    let rounds = rounds.join().unwrap();
    assert!(rounds < 75, "{rounds} round trips for 151 inner nodes");
}

#[test]
fn commands_that_write_a_subtree_do_not_wait_for_each_node() {
    let ensemble = start_with("S", "");
    script(&ensemble, &String::from_iter((0..200).map(|number| format!("create -p /a/{number};"))));
    let file = ensemble.dir().join("a.json").display().to_string();
    let [export, import] = ["export /a", "import /b"].map(|command| format!("{command} {file}"));
    for command in [&export, &import, "setAcl -R /b world:anyone:rd", "deleteall /a"] {
        let (proxy, rounds) = relay(ensemble.members[0].client, count_round_trips);
        let mut shell = Command::new(PROGRAM);
        shell.args(["shell", "--timeout=60", "--server", &proxy.to_string()]);
        let (code, _, errors) = run(shell.args(command.split(' ')));
        assert_eq!(code, 0, "{command}: {errors}");
        let rounds = rounds.join().unwrap();
        assert!(rounds < 100, "{command}: {rounds} round trips for 201 nodes");
    }
    assert_eq!(script(&ensemble, "getAcl /b/199; ls /"), "world:anyone:dr\n[b, zookeeper]\n");
}

/// Passes on at most 1 MB of replies a second.
fn throttle_replies(mut near: TcpStream, mut far: TcpStream) {
    copy_in_background(&near, &far);
    let mut buffer = [0; 20_000];
    while let Ok(length @ 1..) = far.read(&mut buffer)
        && near.write_all(&buffer[..length]).is_ok()
    {
        thread::sleep(Duration::from_micros(length as u64));
    }
}

#[test]
fn a_request_does_not_time_out_while_the_replies_before_it_arrive() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    create(&mut client, "/a", "");
    (0..80).for_each(|number| create(&mut client, &format!("/a/{number}"), [b'x'; 50_000]));

    let proxy = relay(ensemble.members[0].client, throttle_replies).0.to_string();
    let mut find = Command::new(PROGRAM);
    find.args(["shell", "--timeout=3", "--server", &proxy, "find", "/a", "--data", "x"]);
    let (code, found, errors) = run(&mut find);
    assert_eq!((code, found.lines().count()), (0, 80), "{errors}");
}
