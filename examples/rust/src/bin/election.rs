//! Group membership and master election: the members of a group know each other, and exactly one of them is the
//! master. When the master leaves or fails, the next member takes over.

use examples::{PERSISTENT, claim, connect, lock, retry};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use zookeeper_client::Error;

const MEMBERS: &str = "/examples/rust/group/members";
const ELECTION: &str = "/examples/rust/group/election";

/// The current number of masters.
static MASTERS: AtomicU32 = AtomicU32::new(0);

/// Joins the group, waits until it is the master, and leaves after a second.
async fn member(name: &str) -> Result<(), Error> {
    let client = connect().await?;
    let path = format!("{MEMBERS}/{name}");
    while !claim(&client, &path, b"").await? {
        println!("{name} waits until the session of an earlier run ends");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    println!("{name} joined the group");
    // The master is the member that has this lock.
    let node = lock::acquire(&client, ELECTION).await?;
    println!("{name} is the master");
    assert_eq!(MASTERS.fetch_add(1, Ordering::SeqCst), 0, "two masters");
    tokio::time::sleep(Duration::from_secs(1)).await;
    MASTERS.fetch_sub(1, Ordering::SeqCst);
    println!("{name} leaves");
    lock::release(&client, &node).await
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let observer = connect().await?;
    retry(|| observer.mkdir(MEMBERS, &PERSISTENT)).await?;
    retry(|| observer.mkdir(ELECTION, &PERSISTENT)).await?;
    let mut members = JoinSet::new();
    for name in ["ann", "bob", "cem", "dee", "eve"] {
        members.spawn(member(name));
    }
    let watch = async {
        loop {
            let (mut names, watcher) = retry(|| observer.list_and_watch_children(MEMBERS)).await?;
            names.sort();
            println!("{} members: {}", names.len(), names.join(", "));
            watcher.changed().await;
        }
    };
    let all_were_masters = async {
        while let Some(ended) = members.join_next().await {
            ended.expect("a member panicked")?;
        }
        Ok(())
    };
    tokio::select! {
        failed = watch => failed,
        ended = all_were_masters => {
            println!("each of the five was the master, and never two at a time");
            ended
        }
    }
}
