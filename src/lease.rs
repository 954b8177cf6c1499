//! Leader election among the operators of one namespace, by a Lease.
//!
//! The Lease only avoids duplicate work: a holder may notice late that it lost the Lease.
//! Destructive writes are safe without it, as each names the object version it is based on.

use crate::error_text::describe;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Client;
use kube::api::{Api, PostParams};
use std::time::Duration;
use tokio::time::Instant;

/// The name of the Lease.
pub(crate) const LEASE: &str = "zabra-operator";
const LEASE_SECONDS: i32 = 15;
/// How often the holder renews, and how often the others check.
const RENEW_INTERVAL: Duration = Duration::from_secs(4);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter than the lease duration, so that the holder stops before another operator starts.
const RENEW_DEADLINE: Duration = Duration::from_secs(11);

/// The lease was lost, with the cause.
#[derive(Debug, thiserror::Error)]
#[error("the lease {LEASE} was lost: {0}. This operator stops, as another one may take over")]
pub struct LeaseLost(String);

/// This operator's part in the leader election.
pub struct Election {
    leases: Api<Lease>,
    namespace: String,
    identity: String,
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
            last_seen: None,
        }
    }

    /// Waits until this operator holds the lease.
    pub async fn acquire(&mut self) {
        loop {
            // An unreachable API server may not even refuse the connection.
            match tokio::time::timeout(RENEW_INTERVAL, self.try_acquire()).await {
                Ok(Ok(Attempt::Acquired)) => {
                    return tracing::info!(identity = self.identity, "acquired the lease");
                }
                Ok(Ok(Attempt::HeldByOther(holder))) => {
                    tracing::debug!(holder, "the lease is held by another operator")
                }
                Ok(Err(error)) => {
                    tracing::warn!(error = describe(&error), "cannot acquire the lease; retrying")
                }
                Err(_) => tracing::warn!("the API server does not answer; retrying"),
            }
            tokio::time::sleep(RENEW_INTERVAL).await;
        }
    }

    /// Renews the lease until it is lost: at the latest `RENEW_DEADLINE` after the last renewal,
    /// even if the API server does not answer.
    pub async fn renew_until_lost(&mut self) -> LeaseLost {
        let (mut renewed, mut pause) = (Instant::now(), RENEW_INTERVAL);
        loop {
            let give_up = renewed + RENEW_DEADLINE;
            let begun = (Instant::now() + pause).min(give_up);
            tokio::time::sleep_until(begun).await;
            let attempt =
                tokio::time::timeout_at((begun + RENEW_INTERVAL).min(give_up), self.try_acquire())
                    .await;
            let trouble = match attempt {
                Ok(Ok(Attempt::Acquired)) => {
                    // Other operators count from when they see the renewal, which is later.
                    (renewed, pause) = (begun, RENEW_INTERVAL);
                    continue;
                }
                Ok(Ok(Attempt::HeldByOther(holder))) => {
                    return LeaseLost(format!("{holder} holds it"));
                }
                Ok(Err(error)) => describe(&error),
                Err(_) => "the API server does not answer".to_owned(),
            };
            if Instant::now() >= give_up {
                return LeaseLost(trouble);
            }
            tracing::warn!(trouble, "cannot renew the lease; retrying");
            pause = RETRY_INTERVAL;
        }
    }

    /// Releases the lease, so that the next operator need not wait for its expiry.
    pub async fn release(&self) {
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

    async fn try_acquire(&mut self) -> Result<Attempt, kube::Error> {
        let now = MicroTime(Timestamp::now());
        let Some(mut lease) = self.leases.get_opt(LEASE).await? else {
            let lease = Lease {
                metadata: ObjectMeta {
                    name: Some(LEASE.to_owned()),
                    namespace: Some(self.namespace.clone()),
                    ..ObjectMeta::default()
                },
                spec: Some(LeaseSpec {
                    holder_identity: Some(self.identity.clone()),
                    lease_duration_seconds: Some(LEASE_SECONDS),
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
        spec.lease_duration_seconds = Some(LEASE_SECONDS);
        spec.renew_time = Some(now);
        // The write fails if another operator wrote first: `lease` has the resourceVersion.
        // This operator's own delayed write causes a conflict, too, so only the next read decides.
        self.leases.replace(LEASE, &PostParams::default(), &lease).await?;
        Ok(Attempt::Acquired)
    }

    /// Whether the holder has not renewed for the lease duration, measured by the local clock.
    fn has_expired(&mut self, spec: &LeaseSpec) -> bool {
        let current = (spec.renew_time.clone(), spec.holder_identity.clone());
        let seconds = spec.lease_duration_seconds.unwrap_or(LEASE_SECONDS);
        let length = SignedDuration::from_secs(i64::from(seconds)).unsigned_abs();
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
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// An API server that stores one Lease and stops answering once `silent` is set.
    fn election(silent: Arc<AtomicBool>) -> Election {
        let stored = Arc::new(tokio::sync::Mutex::new(None));
        let service = tower::service_fn(move |request: Request<Body>| {
            let (stored, silent) = (stored.clone(), silent.clone());
            async move {
                if silent.load(Ordering::Relaxed) {
                    std::future::pending::<()>().await;
                }
                let is_read = request.method() == http::Method::GET;
                let body = request.into_body().collect_bytes().await?;
                let mut stored = stored.lock().await;
                if !is_read {
                    *stored = Some(body);
                }
                let not_found =
                    br#"{"kind":"Status","status":"Failure","reason":"NotFound","code":404}"#;
                let (code, body) = match &*stored {
                    Some(lease) => (200, lease.to_vec()),
                    None => (404, not_found.to_vec()),
                };
                let response = Response::builder().status(code).body(Body::from(body))?;
                Ok::<_, Box<dyn std::error::Error + Send + Sync>>(response)
            }
        });
        Election::new(Client::new(service, "n"), "n", "me".to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_gets_no_answer_stops_before_another_may_start() {
        let silent = Arc::new(AtomicBool::new(false));
        let mut election = election(silent.clone());
        election.acquire().await;
        let falls_silent = async {
            tokio::time::sleep(Duration::from_secs(9)).await;
            silent.store(true, Ordering::Relaxed);
            std::future::pending::<LeaseLost>().await
        };
        let start = Instant::now();
        let lost = tokio::select! {
            lost = election.renew_until_lost() => lost,
            lost = falls_silent => lost,
        };
        // It renewed the Lease after 4 and 8 s. Another holder may start 15 s after that.
        let held = start.elapsed();
        let renewed = 2 * RENEW_INTERVAL;
        assert!(held >= renewed + RENEW_DEADLINE, "it stopped after only {held:?}");
        assert!(
            held < renewed + Duration::from_secs(u64::from(LEASE_SECONDS.unsigned_abs())),
            "it stopped only after {held:?}"
        );
        assert!(lost.to_string().contains("does not answer"), "{lost}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_lease_is_acquired_once_the_api_server_answers_again() {
        let silent = Arc::new(AtomicBool::new(true));
        let mut election = election(silent.clone());
        let answers_again = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            silent.store(false, Ordering::Relaxed);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = election.acquire() => {}
            () = answers_again => {}
        }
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
        let start = Instant::now();
        election.renew_until_lost().await;
        assert!(start.elapsed() >= RENEW_DEADLINE);
    }
}
