//! A member without a quorum in read-only mode.

use crate::ensemble::clients::{PERSISTENT, connect, create};
use crate::ensemble::start;
use harness::{PATIENCE, wait_until};
use std::time::Duration;
use zookeeper_client::{Client, Error};

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_quorum_serves_read_only_clients_until_the_quorum_returns() {
    // Java's read-only clients send `isro`, so this mode allows the word by itself.
    let mut ensemble = start("SSS", "readonlymode.enabled=true\n4lw.commands.whitelist=srvr\n");
    let address = ensemble.members[0].client;
    let client = connect(address).await;
    create(&client, "/kept", b"data").await;
    drop(client);

    ensemble.members[1].kill();
    ensemble.members[2].kill();
    let remaining = &ensemble.members[0];
    remaining.wait_for_mode("read-only").unwrap();
    assert_eq!(remaining.ask("isro").as_deref(), Some("ro"));
    let reader = Client::connector()
        .with_readonly(true)
        .with_detached()
        .connect(&address.to_string())
        .await
        .unwrap();
    let (data, _) = reader.get_data("/kept").await.unwrap();
    assert_eq!(data, b"data");
    let refused = reader.create("/more", b"", &PERSISTENT).await;
    let is_refused = matches!(refused, Err(Error::NotReadOnly));
    assert!(is_refused, "a write without a quorum: {refused:?}");
    let read_write = Client::connector()
        .with_connection_timeout(Duration::from_secs(1))
        .with_session_timeout(Duration::from_secs(2))
        .connect(&address.to_string())
        .await;
    assert!(read_write.is_err(), "a client that needs a read-write server was accepted");

    ensemble.members[1].start().unwrap();
    wait_until("a read-write server", PATIENCE, || {
        let mode = ensemble.members[0].mode();
        matches!(mode.as_deref(), Some("leader" | "follower"))
    })
    .unwrap();
    let client = connect(address).await;
    create(&client, "/more", b"").await;
}
