//! Tasks for connections that have not identified themselves yet.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use tokio::task::JoinHandle;

/// Runs at most `max` tasks. One more aborts the oldest task of the address that has the most, so a
/// host that keeps opening connections closes only its own.
#[derive(Debug)]
pub(crate) struct BoundedTasks {
    max: usize,
    /// Oldest first; some may have ended.
    tasks: Vec<(IpAddr, JoinHandle<()>)>,
}

impl BoundedTasks {
    pub(crate) fn new(max: usize) -> Self {
        BoundedTasks { max, tasks: Vec::new() }
    }

    /// Starts `task` for a connection from `from`. If that exceeds the limit, aborts another task, and
    /// waits until it has closed its connection. Without that wait, a flood of connections could use up
    /// the open files.
    pub(crate) async fn spawn<F>(&mut self, from: IpAddr, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.push((from, tokio::spawn(task)));
        if self.tasks.len() > self.max {
            self.tasks.retain(|(_, task)| !task.is_finished());
        }
        if self.tasks.len() > self.max
            && let Some(index) = self.oldest_of_busiest_address()
        {
            let (_, task) = self.tasks.remove(index);
            task.abort();
            let _is_cancelled = task.await;
        }
    }

    /// The index in `tasks` of the oldest task of the address that has the most tasks.
    fn oldest_of_busiest_address(&self) -> Option<usize> {
        let mut counts = BTreeMap::<_, usize>::new();
        for (address, _) in &self.tasks {
            *counts.entry(address).or_default() += 1;
        }
        let most = counts.values().max();
        self.tasks.iter().position(|(address, _)| counts.get(address) == most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    #[tokio::test]
    async fn one_task_too_many_ends_the_oldest_running_one_of_the_busiest_address() {
        let mut tasks = BoundedTasks::new(3);
        let (ends, mut ended) = mpsc::unbounded_channel();
        let mut run = async |name: &'static str, forever: bool| {
            let end = SendNameOnDrop(name, ends.clone());
            let from = IpAddr::from([10, 0, 0, u8::from(name == "member")]);
            tasks
                .spawn(from, async move {
                    let _end = end;
                    if forever {
                        std::future::pending::<()>().await;
                    }
                })
                .await;
        };
        run("member", true).await;
        run("first", true).await;
        run("short", false).await;
        assert_eq!(ended.recv().await, Some("short"));
        run("second", true).await;
        run("third", true).await;
        assert_eq!(ended.recv().await, Some("first"));
        assert!(ended.try_recv().is_err());
    }

    struct SendNameOnDrop(&'static str, mpsc::UnboundedSender<&'static str>);

    impl Drop for SendNameOnDrop {
        fn drop(&mut self) {
            let _nobody_listens = self.1.send(self.0);
        }
    }
}
