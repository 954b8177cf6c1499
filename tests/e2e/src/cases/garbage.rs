//! Sends invalid data to every port of every member.

use crate::network::{connect, in_cluster_network};
use crate::suite::Suite;
use crate::wait::ensure;
use harness::Outcome;
use harness::random::Rng;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::Duration;

/// How many connections are open at the same time at each port.
const OPEN_CONNECTIONS: usize = 40;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let before = suite.ensemble()?;
    let mut writer = suite.start_writer(&before, "garbage", 100)?;
    let mut count = 0;
    for member in &before.members {
        for port in [2181, 2888, 3888] {
            let address = format!("{}:{port}", member.address);
            count += in_cluster_network(&suite.environment, move || send_garbage(&address))?;
        }
    }
    note!("  {count} invalid messages");
    writer.wait_for_writes(100)?;
    let after = suite.ensemble()?;
    after.ensure_same_members(&before)?;
    ensure(after.leader == before.leader, || {
        format!("the leader changed from {} to {}", before.leader, after.leader)
    })?;
    suite.stop_and_verify(writer, &after).map(drop)
}

/// Sends each message over its own connection, and returns their number. Followers do not listen on
/// the quorum port.
fn send_garbage(address: &str) -> Outcome<usize> {
    if connect(address).is_err() {
        return Ok(0);
    }
    let messages = garbage();
    for message in &messages {
        let mut stream = connect(address)?;
        // The server may close the connection at any byte.
        let _ = stream.write_all(message);
        let _ = stream.shutdown(Shutdown::Write);
        let _ = stream.set_read_timeout(Some(Duration::from_millis(100)));
        let _ = stream.read(&mut [0_u8; 256]);
    }
    let mut incomplete = Vec::new();
    for _ in 0..OPEN_CONNECTIONS {
        let mut stream = connect(address)?;
        let _ = stream.write_all(&[0, 0]);
        incomplete.push(stream);
    }
    Ok(messages.len() + incomplete.len())
}

fn garbage() -> Vec<Vec<u8>> {
    let mut random = Rng::with_seed(1);
    let frame = |length: i32, body: &[u8]| [length.to_be_bytes().as_slice(), body].concat();
    let mut messages = vec![
        frame(-1, &[]),
        frame(i32::MAX, &[0; 16]),
        frame(i32::MIN, &[]),
        frame(0, &[]),
        frame(45, &[0xff; 45]),
        frame(8, &[0x7f; 3]),
        b"GET / HTTP/1.1\r\nHost: zookeeper\r\n\r\n".to_vec(),
        // The beginning of a TLS handshake.
        vec![0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03],
        // The version of the election protocol, a server id, and an address of 2 GB.
        [(-65_536_i64).to_be_bytes().as_slice(), &7_i64.to_be_bytes(), &i32::MAX.to_be_bytes()]
            .concat(),
        // The id of a server that is no member.
        [99_i64.to_be_bytes().as_slice(), &frame(40, &[0x55; 40])].concat(),
    ];
    messages.extend(
        [1, 7, 64, 4096, 65_536].map(|length| (0..length).map(|_| random.u8(..)).collect()),
    );
    messages
}
