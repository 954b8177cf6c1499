//! Configuration: a node contains a setting, and all applications use a new value as soon as it is written.

use examples::{PERSISTENT, connect, retry};
use std::time::Duration;
use tokio::task::JoinSet;
use zookeeper_client::Error;

const TIMEOUT: &str = "/examples/rust/configuration/timeout";
const LAST: &str = "10";

/// Prints each value of the setting, until the last one.
async fn application(number: u32) -> Result<(), Error> {
    let client = connect().await?;
    loop {
        // A single request reads the node and sets the watch, so no change between them is missed.
        let (value, stat, watcher) = retry(|| client.get_and_watch_data(TIMEOUT)).await?;
        let value = String::from_utf8_lossy(&value).into_owned();
        println!("application {number} uses a timeout of {value} s (version {})", stat.version);
        if value == LAST {
            return Ok(());
        }
        // A watch reports one change. After several quick changes, the application may read only the last value.
        watcher.changed().await;
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let operator = connect().await?;
    retry(|| operator.mkdir(TIMEOUT, &PERSISTENT)).await?;
    retry(|| operator.set_data(TIMEOUT, b"0", None)).await?;

    let mut applications = JoinSet::new();
    for number in 1..=3 {
        applications.spawn(application(number));
    }
    for value in 1..=10 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        println!("an operator writes {value}");
        let text = value.to_string();
        retry(|| operator.set_data(TIMEOUT, text.as_bytes(), None)).await?;
    }
    while let Some(ended) = applications.join_next().await {
        ended.expect("an application panicked")?;
    }
    println!("all applications use the last value");
    Ok(())
}
