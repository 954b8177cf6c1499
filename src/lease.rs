//! Leader election among the operators of one namespace, by a Lease.
//!
//! The Lease only avoids duplicate work: a holder may notice late that it lost the Lease.
//! Destructive writes are safe without it, as each names the object version it is based on.
//!
//! The holder states the Lease's duration, and asks for a longer one while the API server is slow. So
//! a slow API server delays a takeover, but does not leave the clusters without an operator.

use crate::error_text::describe;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::api::{Api, PostParams};
use std::time::Duration;
use tokio::time::Instant;

/// The name of the Lease.
pub(crate) const LEASE: &str = "zabra-operator";
/// How often the holder renews, and how often the others check.
const RENEW_INTERVAL: Duration = Duration::from_secs(4);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The times of the election. They grow together with the time that the API server needs.
#[derive(Clone, Copy)]
struct Timing {
    /// The limit for one attempt, which reads the Lease and then writes it.
    attempt: Duration,
}

impl Timing {
    const FASTEST: Self = Self { attempt: Duration::from_secs(4) };
    const SLOWEST: Self = Self { attempt: Duration::from_secs(64) };

    /// The times after an attempt that has failed after `took`.
    fn after_failure(self, took: Duration) -> Self {
        Self { attempt: (2 * took).clamp(self.attempt, Self::SLOWEST.attempt) }
    }

    /// The times after an attempt that has succeeded after `took`.
    ///
    /// The times shrink slowly, because a busy API server also answers some requests at once. Besides, a
    /// renewal may be stored although its answer is lost. That Lease must outlast the earlier deadline.
    fn after_success(self, took: Duration) -> Self {
        let shortest = Self::FASTEST.attempt.max(self.attempt * 7 / 8);
        Self { attempt: (2 * took).clamp(shortest, Self::SLOWEST.attempt) }
    }

    /// How long the others wait for a renewal: from 15 s to 4 min.
    fn lease(self) -> Duration {
        self.attempt * 15 / 4
    }

    /// How long the holder works without a renewal. It stops before another operator starts.
    fn renew_deadline(self) -> Duration {
        self.lease() - self.attempt
    }
}

/// This operator's part in the leader election.
pub struct Election {
    leases: Api<Lease>,
    namespace: String,
    identity: String,
    timing: Timing,
    /// Renew time and holder of another operator's lease, and when they last changed by the local
    /// clock. Clocks of different machines are never compared.
    last_seen: Option<(Option<MicroTime>, Option<String>, Instant)>,
}

enum Attempt {
    Acquired,
    HeldByOther(String),
}

impl Election {
    /// A candidate with the name `identity`.
    pub fn new(client: Client, namespace: &str, identity: String) -> Self {
        Self {
            leases: Api::namespaced(client, namespace),
            namespace: namespace.to_owned(),
            identity,
            timing: Timing::FASTEST,
            last_seen: None,
        }
    }

    /// Runs `work` while this operator holds the Lease. If the Lease is lost, the work is dropped, and
    /// begins anew once the Lease is acquired again. Returns when the work ends, or if `stop` resolves
    /// while no work runs.
    pub async fn lead(&mut self, stop: impl Future<Output = ()>, work: impl AsyncFn()) {
        let mut stop = std::pin::pin!(stop);
        loop {
            let deadline = tokio::select! {
                biased;
                () = &mut stop => return,
                deadline = self.acquire() => deadline,
            };
            tokio::select! {
                biased;
                cause = self.renew_until_lost(deadline) => {
                    tracing::warn!(
                        cause,
                        "lost the lease; this operator changes nothing until it acquires the lease again"
                    );
                }
                () = work() => return self.release().await,
            }
        }
    }

    /// Waits until this operator holds the lease. Returns the deadline of its first renewal.
    async fn acquire(&mut self) -> Instant {
        loop {
            let deadline = self.next_deadline();
            match self.attempt(deadline).await {
                Ok(Attempt::Acquired) => {
                    tracing::info!(identity = self.identity, "acquired the lease");
                    return deadline;
                }
                Ok(Attempt::HeldByOther(holder)) => {
                    tracing::debug!(holder, "the lease is held by another operator")
                }
                Err(error) => tracing::warn!(error, "cannot acquire the lease; retrying"),
            }
            tokio::time::sleep(RENEW_INTERVAL).await;
        }
    }

    /// Renews the lease until it is lost, and returns the cause. That is at the latest at the deadline of
    /// the last renewal, even if the API server does not answer.
    async fn renew_until_lost(&mut self, mut deadline: Instant) -> String {
        let mut pause = RENEW_INTERVAL;
        loop {
            tokio::time::sleep_until((Instant::now() + pause).min(deadline)).await;
            let next_deadline = self.next_deadline();
            match self.attempt(deadline).await {
                Ok(Attempt::Acquired) => (deadline, pause) = (next_deadline, RENEW_INTERVAL),
                Ok(Attempt::HeldByOther(holder)) => return format!("{holder} holds the lease"),
                Err(error) if Instant::now() >= deadline => return error,
                Err(error) => {
                    tracing::warn!(error, "cannot renew the lease; retrying");
                    pause = RETRY_INTERVAL;
                }
            }
        }
    }

    /// The deadline after an attempt that begins now. Other operators count from a later time, when they
    /// see the renewal.
    fn next_deadline(&self) -> Instant {
        Instant::now() + self.timing.renew_deadline()
    }

    /// Tries to get or keep the lease, and adapts the times to the result.
    async fn attempt(&mut self, deadline: Instant) -> Result<Attempt, String> {
        let begun = Instant::now();
        // An unreachable API server may not even refuse the connection.
        let limit = deadline.min(begun + self.timing.attempt);
        let result = match tokio::time::timeout_at(limit, self.try_acquire()).await {
            Ok(result) => result.map_err(|error| describe(&error)),
            Err(_) => Err("the API server does not answer".to_owned()),
        };
        self.timing = match result {
            Ok(_) => self.timing.after_success(begun.elapsed()),
            Err(_) => self.timing.after_failure(begun.elapsed()),
        };
        result
    }

    /// Releases the lease, so that the next operator need not wait for its expiry.
    async fn release(&self) {
        let Ok(Some(mut lease)) = self.leases.get_opt(LEASE).await else {
            return;
        };
        let Some(spec) = lease
            .spec
            .as_mut()
            .filter(|spec| spec.holder_identity.as_ref() == Some(&self.identity))
        else {
            return;
        };
        spec.holder_identity = Some(String::new());
        if let Err(error) = self.leases.replace(LEASE, &PostParams::default(), &lease).await {
            tracing::warn!(
                error = describe(&error),
                "the lease could not be released; it will expire"
            );
        }
    }

    /// Creates or renews the Lease, or takes it over if it is released or has expired.
    async fn try_acquire(&mut self) -> Result<Attempt, kube::Error> {
        let now = MicroTime(Timestamp::now());
        let seconds = self.timing.lease().as_secs().try_into().ok();
        let Some(mut lease) = self.leases.get_opt(LEASE).await? else {
            let lease = Lease {
                metadata: ObjectMeta {
                    name: Some(LEASE.to_owned()),
                    namespace: Some(self.namespace.clone()),
                    ..ObjectMeta::default()
                },
                spec: Some(LeaseSpec {
                    holder_identity: Some(self.identity.clone()),
                    lease_duration_seconds: seconds,
                    acquire_time: Some(now.clone()),
                    renew_time: Some(now),
                    ..LeaseSpec::default()
                }),
            };
            self.leases.create(&PostParams::default(), &lease).await?;
            return Ok(Attempt::Acquired);
        };
        let spec = lease.spec.get_or_insert_default();
        let holder = spec.holder_identity.clone().filter(|holder| !holder.is_empty());
        if holder.as_ref() != Some(&self.identity) {
            if let Some(holder) = holder
                && !self.has_expired(spec)
            {
                return Ok(Attempt::HeldByOther(holder));
            }
            spec.acquire_time = Some(now.clone());
            spec.lease_transitions = Some(spec.lease_transitions.unwrap_or(0) + 1);
        }
        spec.holder_identity = Some(self.identity.clone());
        spec.lease_duration_seconds = seconds;
        spec.renew_time = Some(now);
        // The write fails if another operator wrote first: `lease` has the resourceVersion.
        // This operator's own delayed write causes a conflict, too, so only the next read decides.
        self.leases.replace(LEASE, &PostParams::default(), &lease).await?;
        Ok(Attempt::Acquired)
    }

    /// Whether the holder has not renewed for the lease duration, measured by the local clock.
    fn has_expired(&mut self, spec: &LeaseSpec) -> bool {
        let current = (spec.renew_time.clone(), spec.holder_identity.clone());
        let seconds = spec.lease_duration_seconds.and_then(|seconds| seconds.try_into().ok());
        let length = seconds.map_or(Timing::FASTEST.lease(), Duration::from_secs);
        match &self.last_seen {
            Some((time, holder, since)) if (time, holder) == (&current.0, &current.1) => {
                since.elapsed() > length
            }
            _ => {
                self.last_seen = Some((current.0, current.1, Instant::now()));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Request, Response};
    use kube::client::Body;
    use std::future::pending;
    use std::sync::{Arc, Mutex};
    use tokio::time::sleep;

    const NEVER: u64 = 1_000_000;

    /// The seconds that a request takes, by the second at which it is sent and by its method.
    type Delay = fn(u64, &http::Method) -> u64;

    /// A client of an API server that stores one Lease. A write is stored before its answer is delayed.
    fn client(stored: &Arc<Mutex<Option<Lease>>>, delay: Delay) -> Client {
        let (stored, start) = (stored.clone(), Instant::now());
        let service = tower::service_fn(move |request: Request<Body>| {
            let stored = stored.clone();
            async move {
                let seconds = delay(start.elapsed().as_secs(), request.method());
                let body = request.into_body().collect_bytes().await.unwrap();
                let (code, body) =
                    answer(&mut stored.lock().unwrap(), serde_json::from_slice(&body).ok());
                sleep(Duration::from_secs(seconds)).await;
                Response::builder().status(code).body(Body::from(body.into_bytes()))
            }
        });
        Client::new(service, "n")
    }

    fn answer(stored: &mut Option<Lease>, written: Option<Lease>) -> (u16, String) {
        if let Some(mut written) = written {
            let version = stored.as_ref().and_then(|lease| lease.metadata.resource_version.clone());
            if written.metadata.resource_version != version {
                return (409, r#"{"status":"Failure","reason":"Conflict","code":409}"#.to_owned());
            }
            written.metadata.resource_version = Some(version.unwrap_or_default() + "1");
            *stored = Some(written);
        }
        match stored {
            Some(lease) => (200, serde_json::to_string(lease).unwrap()),
            None => (404, r#"{"status":"Failure","reason":"NotFound","code":404}"#.to_owned()),
        }
    }

    /// Runs operators for ten minutes. Each starts 100 s after the one before. Returns the seconds in which
    /// each has worked.
    async fn seconds_of_work<const N: usize>(delays: [Delay; N]) -> [Vec<u64>; N] {
        let (stored, start) = (Arc::default(), Instant::now());
        let worked = delays.map(|_| Mutex::new(Vec::new()));
        let operators = (0..N).map(async |index| {
            let mut election =
                Election::new(client(&stored, delays[index]), "n", index.to_string());
            sleep(Duration::from_secs(100 * index as u64)).await;
            let work = async || loop {
                worked[index].lock().unwrap().push(start.elapsed().as_secs());
                sleep(Duration::from_secs(1)).await;
            };
            election.lead(pending(), work).await;
            panic!("the operator has ended");
        });
        let all = futures::future::join_all(operators);
        tokio::time::timeout(Duration::from_secs(600), all).await.unwrap_err();
        worked.map(|seconds| seconds.into_inner().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_gets_no_answer_stops_before_another_starts() {
        let [first, second] =
            seconds_of_work([|at, _| if at < 201 { 0 } else { NEVER }, |_, _| 0]).await;
        // The last renewal was at 200 s.
        assert_eq!(first.last(), Some(&210));
        assert!((215..=224).contains(&second[0]), "{}", second[0]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_operator_that_has_lost_the_lease_works_again_once_the_api_server_answers() {
        let [worked] =
            seconds_of_work([|at, _| if (20..80).contains(&at) { NEVER } else { 0 }]).await;
        assert!((31..80).all(|second| !worked.contains(&second)), "{worked:?}");
        assert!((150..600).all(|second| worked.contains(&second)), "{worked:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_operator_keeps_the_lease_although_each_request_takes_many_seconds() {
        let delays: [Delay; 4] =
            [|at, _| if at % 60 < 45 { 10 } else { 0 }, |_, _| 3, |_, _| 10, |_, _| 25];
        for delay in delays {
            let [worked] = seconds_of_work([delay]).await;
            assert!((150..600).all(|second| worked.contains(&second)), "{worked:?}");
        }
        let [_, second] = seconds_of_work([|_, _| 10, |_, _| 0]).await;
        assert_eq!(second, [0; 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_stops_in_time_if_the_answer_to_a_shorter_lease_is_lost() {
        // The attempt at 76 s asks for 4 min, and succeeds at once. So the next one asks for less.
        let delay: Delay = |at, method| match at {
            76 => 0,
            80 if method == http::Method::GET => 0,
            _ => NEVER,
        };
        let [first, second] = seconds_of_work([delay, |_, _| 0]).await;
        assert_eq!(first.first(), Some(&76));
        assert!(first.last() < second.first(), "{first:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_retries_after_conflicts_until_its_deadline() {
        let service = tower::service_fn(async |request: Request<Body>| {
            let (code, body) = match *request.method() {
                http::Method::GET => (200, r#"{"spec":{"holderIdentity":"me"}}"#),
                _ => (409, r#"{"status":"Failure","reason":"Conflict","code":409}"#),
            };
            Response::builder().status(code).body(Body::from(body.as_bytes().to_vec()))
        });
        let mut election = Election::new(Client::new(service, "n"), "n", "me".to_owned());
        let deadline = election.next_deadline();
        election.renew_until_lost(deadline).await;
        assert!(Instant::now() >= deadline);
    }
}
