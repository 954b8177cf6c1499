//! Sessions that must not expire during failures.

use crate::client::{connect_string, connect_with, connector_for_3_4, ensure, open};
use harness::{Context, Ensemble, Outcome, PATIENCE};
use std::ops::Range;
use std::time::{Duration, Instant};
use zookeeper_client::{Client, CreateMode};

/// A session that must survive, with an ephemeral node.
pub(crate) struct LongSession {
    client: Client,
    path: String,
    czxid: i64,
}

impl LongSession {
    /// Opens a session for each index. All sessions know all servers, and first connect to the one
    /// with their index; the index after the last server is the first one again.
    pub(crate) async fn open(ensemble: &Ensemble, indexes: Range<usize>) -> Outcome<Vec<Self>> {
        let mut sessions = Vec::new();
        for index in indexes {
            let client = connect_with(connector_for_3_4, connect_string(ensemble, index)).await?;
            ensure(&client, "/sessions").await?;
            let path = format!("/sessions/{index}");
            client
                .create(&path, b"", &open(CreateMode::Ephemeral))
                .await
                .context(format!("create {path}"))?;
            let czxid = client.get_data(&path).await.context(&path)?.1.czxid;
            sessions.push(LongSession { client, path, czxid });
        }
        Ok(sessions)
    }

    /// Fails if a session has expired or its node was created again.
    pub(crate) async fn assert_alive(sessions: &[Self]) -> Outcome {
        for session in sessions {
            session.assert_owns_its_node().await?;
        }
        Ok(())
    }

    async fn assert_owns_its_node(&self) -> Outcome {
        let path = &self.path;
        let expected = Some((self.czxid, self.client.session_id().0));
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.client.check_stat(path).await {
                Ok(stat) if stat.map(|stat| (stat.czxid, stat.ephemeral_owner)) == expected => {
                    return Ok(());
                }
                Ok(other) => return Err(format!("{path} is not the same node: {other:?}")),
                Err(error) if self.client.state().is_terminated() => {
                    return Err(format!("the session of {path} ended: {error}"));
                }
                Err(error) if Instant::now() >= deadline => {
                    return Err(format!("can't read {path}: {error}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }
}
