//! Sessions that continue on a new connection while requests of the old one are outstanding.

use crate::ensemble::clients::{connect, create};
use crate::ensemble::start;
use harness::wire::{code, op};
use harness::{Client, Connect, Encoder, PATIENCE, Server, wait_until};

/// Sends a write to `/n`. Like kazoo, the client numbers its requests from 1 on every connection.
fn send_set_data(client: &mut Client, version: i32) {
    let mut body = Encoder::default();
    body.string("/n").null().int(version);
    client.send(op::SET_DATA, &body.0).unwrap();
}

/// Receives the number and the error code of a reply.
fn receive_result(client: &mut Client) -> (i32, i32) {
    let reply = client.receive().unwrap();
    (reply.xid, reply.error)
}

fn wait_for_outstanding(member: &Server, count: usize) {
    let line = format!("Outstanding: {count}\n");
    wait_until(line.trim_end(), PATIENCE, || {
        member.ask("srvr").is_some_and(|text| text.contains(&line))
    })
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_gets_its_own_result_at_every_member_while_one_of_a_lost_connection_is_outstanding()
{
    // Paused members must stay in the quorum.
    let ensemble = start("SSSSs", "syncLimit=200\n");
    let client = connect(ensemble.connect_string()).await;
    create(&client, "/n", b"").await;
    let leader = ensemble.leader().unwrap();
    let mut followers = ensemble.followers();
    let follower = followers.remove(0);
    for index in [leader, follower, 4] {
        let member = &ensemble.members[index];
        let mut lost = Client::connect(member.client, &Connect::default()).unwrap();
        assert_ne!(lost.session.id, 0, "the session is refused");
        // Without these two members there is no quorum.
        for paused in &followers {
            ensemble.members[*paused].pause().unwrap();
        }
        send_set_data(&mut lost, -1);
        wait_for_outstanding(member, 1);
        let session = lost.session.clone();
        drop(lost);
        wait_for_outstanding(member, 0);
        let mut next = Client::connect(member.client, &Connect::resume(&session)).unwrap();
        assert_eq!(next.session.id, session.id, "the session is refused");
        send_set_data(&mut next, 77);
        wait_for_outstanding(member, 1);
        for paused in &followers {
            ensemble.members[*paused].resume().unwrap();
        }
        let mode = member.mode();
        assert_eq!(receive_result(&mut next), (1, code::BAD_VERSION), "{mode:?}");
        send_set_data(&mut next, -1);
        assert_eq!(receive_result(&mut next), (2, code::OK), "{mode:?}");
    }
}
