//! Repeated views of an ensemble, each within a time limit.

use super::Options;
use super::poll::Poller;
use super::view::{MemberRow, View};
use crate::arguments::zxid;
use crate::target::{Target, TargetError};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use zk_admin_api::usage::{Measure, Window};
use zk_protocol::server_list::HostPort;

/// How long a view waits for a member. A later answer counts for the next view.
const PATIENCE: Duration = Duration::from_secs(2);
const POD_ROWS: usize = 10;

/// Reads an ensemble again and again. Rates are those since the last view.
pub struct Monitor<'a> {
    target: &'a Target,
    poller: Poller<'a>,
    /// For each server that has answered `srvr`: when it did, and the requests that it had received.
    received: BTreeMap<String, (Instant, f64)>,
}

impl<'a> Monitor<'a> {
    /// Finds the members.
    pub async fn new(target: &'a Target) -> Result<Self, TargetError> {
        let mut poller = Poller::new(target).await?;
        poller.pod_rows = POD_ROWS;
        Ok(Monitor { target, poller, received: BTreeMap::new() })
    }

    /// A single view, which waits for each member up to the target's timeout.
    pub async fn read_once(mut self, window: Window, sort: Measure) -> View {
        let options = Options { interval: PATIENCE, window, sort };
        self.poller.read_all(options).await;
        self.poller.view(options)
    }

    /// The next view. If no member's AdminServer answers, as with Apache's servers, the members' rows come
    /// from the four-letter word `srvr`.
    pub async fn read(&mut self, window: Window, sort: Measure) -> View {
        let options = Options { interval: PATIENCE, window, sort };
        let _late_members_are_marked =
            tokio::time::timeout(PATIENCE, self.poller.read_all(options)).await;
        let mut view = self.poller.view(options);

        if self.target.has_observer() || self.poller.require_an_answer().is_err() {
            let answers = self.target.with_timeout(PATIENCE).ask_servers("srvr").await;
            if answers.iter().any(|(_, answer)| answer.is_ok()) {
                let rows = answers.into_iter().map(|(server, answer)| self.row(&server, answer));
                view.members = rows.collect();
            }
        }
        view
    }

    /// Source of the answer's lines: `StatCommand.java`, `ServerStats.java`.
    fn row(&mut self, server: &HostPort, answer: std::io::Result<String>) -> MemberRow {
        let name = server.to_string();
        let text = answer.unwrap_or_else(|error| error.to_string());
        let field = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        let Some(role) = field("Mode: ") else {
            let problem = Some(format!("{name}: {}", text.lines().next().unwrap_or("no answer")));
            return MemberRow { name, role: "unknown".to_owned(), problem, ..MemberRow::default() };
        };

        let now = Instant::now();
        let received = field("Received: ").and_then(|count| count.parse().ok());
        let requests_per_second = received.and_then(|count: f64| {
            let (then, earlier) = self.received.insert(name.clone(), (now, count))?;
            (count >= earlier).then(|| (count - earlier) / (now - then).as_secs_f64())
        });
        MemberRow {
            name,
            role: role.to_owned(),
            requests_per_second,
            connections: field("Connections: ").and_then(|count| count.parse().ok()),
            epoch: field("Zxid: ").and_then(|text| zxid(text).ok()).map(|zxid| zxid.epoch()),
            ..MemberRow::default()
        }
    }
}
