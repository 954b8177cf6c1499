//! A distributed lock: several workers change one value, and no change is lost.

use examples::{PERSISTENT, connect, lock, retry};
use std::time::Duration;
use tokio::task::JoinSet;
use zookeeper_client::Error;

const LOCK: &str = "/examples/rust/lock";
const STOCK: &str = "/examples/rust/stock";

async fn worker(name: &str) -> Result<(), Error> {
    let client = connect().await?;
    for _ in 0..5 {
        let node = lock::acquire(&client, LOCK).await?;
        let (stock, _) = retry(|| client.get_data(STOCK)).await?;
        let stock: u32 = String::from_utf8_lossy(&stock).parse().unwrap_or(0);
        tokio::time::sleep(Duration::from_millis(400)).await;
        let new_stock = (stock + 1).to_string();
        // The server executes this only if the lock's node exists. After a pause that is longer than its session
        // timeout, a worker has lost the lock. Then this fails.
        retry(|| async {
            let mut transaction = client.new_multi_writer();
            transaction.add_check_version(&node, -1)?;
            transaction.add_set_data(STOCK, new_stock.as_bytes(), None)?;
            Ok(transaction.commit().await?)
        })
        .await?;
        println!("{name} had the lock and changed the stock from {stock} to {new_stock}");
        lock::release(&client, &node).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = connect().await?;
    for path in [LOCK, STOCK] {
        retry(|| client.mkdir(path, &PERSISTENT)).await?;
    }
    retry(|| client.set_data(STOCK, b"0", None)).await?;
    let mut workers = JoinSet::new();
    for name in ["ann", "bob", "cem"] {
        workers.spawn(worker(name));
    }
    while let Some(ended) = workers.join_next().await {
        ended.expect("a worker panicked")?;
    }
    retry(|| client.sync(STOCK)).await?;
    let (stock, _) = retry(|| client.get_data(STOCK)).await?;
    assert_eq!(stock, b"15", "a change was lost");
    println!("15 changes by three workers, and the stock is 15");
    Ok(())
}
