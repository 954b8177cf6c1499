//! Members near their memory limit.

use crate::ensemble::clients::{PERSISTENT, connect, create};
use crate::ensemble::live_settings::{apply_config, config_text, wait_for_field};
use crate::ensemble::old_files::doctor;
use crate::ensemble::start;
use harness::Memory;
use zookeeper_client::Error;

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_add_data_are_refused_before_one_voter_reaches_its_memory_limit() {
    const LIMIT_BYTES: u64 = 64 << 20;
    let ensemble = start("SSS", "commitLogMaxBytes=8388608\n");
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    let small = &ensemble.members[ensemble.followers()[0]];
    let original = config_text(small);
    let limit = |bytes| apply_config(small, &format!("{original}\nmemoryLimitBytes={bytes}\n"));
    let wait_for_refusal = |refuses: bool| {
        wait_for_field(leader, "memory", |memory| (memory["refusingWrites"] == true) == refuses)
    };
    limit(1);
    wait_for_refusal(true);
    assert_eq!(wait_for_field(small, "memory", |memory| memory["low"] == true)["limitBytes"], 1);
    assert_eq!(leader.metric("zk_memory_refusing_writes"), Ok(1));
    assert!(doctor(leader).contains("memory limit"));
    limit(LIMIT_BYTES);
    wait_for_refusal(false);

    // The client sends twice the limit without waiting for replies.
    let client = connect(leader.client).await;
    let (paths, data): (Vec<_>, _) =
        ((0..256).map(|n| format!("/{n}")).collect(), vec![1; 512 << 10]);
    let mut created = Vec::new();
    for part in paths.chunks(32) {
        let sent: Vec<_> =
            part.iter().map(|path| client.create(path, &data, &PERSISTENT)).collect();
        for (path, reply) in part.iter().zip(sent) {
            match reply.await {
                Ok(_) => created.push(path),
                Err(error) => assert_eq!(error, Error::NotReadOnly),
            }
        }
    }
    assert!((16..96).contains(&created.len()), "{} nodes", created.len());
    connect(small.client).await.sync("/").await.unwrap();
    assert!(small.memory_bytes(Memory::Anonymous).unwrap() < LIMIT_BYTES);

    for path in created {
        client.delete(path, None).await.unwrap();
    }
    wait_for_refusal(false);
    create(&client, "/again", b"").await;
}
