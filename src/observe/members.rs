//! The members' reports about themselves: `GET /member`.

use crate::crd::names::PORT_ADMIN;
use crate::members::http::{Response, send_request};
use crate::members::tls::OperatorTls;
use crate::plan::observed::{MemberReport, ReportError};
use crate::spec::{ClusterMember, ServerId, ValidCluster};
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::Empty;
use std::net::IpAddr;
use std::time::Duration;
use tokio::net::lookup_host;

const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
const MEMBER_BODY_BYTES_MAX: usize = 64 * 1024;

/// Queries members for their reports. Tests use a simulated ensemble.
pub trait MemberReader: Send + Sync {
    /// The report of the member at this address.
    fn read<'a>(
        &'a self,
        member: &'a ClusterMember,
        ip: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<MemberReport, ReportError>>;

    /// Whether a host name resolves to this address.
    fn resolves<'a>(&'a self, host: &'a str, ip: &'a str) -> BoxFuture<'a, bool>;
}

/// Queries the members' AdminServers.
#[derive(Clone, Copy, Debug, Default)]
pub struct HttpMemberReader;

impl MemberReader for HttpMemberReader {
    fn read<'a>(
        &'a self,
        _: &'a ClusterMember,
        ip: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<MemberReport, ReportError>> {
        async move {
            let report = tokio::time::timeout(MEMBER_TIMEOUT, get_member(ip, tls));
            report.await.unwrap_or_else(|_| {
                Err(ReportError::Unreachable(format!(
                    "no answer within {} s",
                    MEMBER_TIMEOUT.as_secs()
                )))
            })
        }
        .boxed()
    }

    fn resolves<'a>(&'a self, host: &'a str, ip: &'a str) -> BoxFuture<'a, bool> {
        async move {
            let found = tokio::time::timeout(MEMBER_TIMEOUT, lookup_host((host, PORT_ADMIN))).await;
            let wanted: Option<IpAddr> = ip.parse().ok();
            let Ok(Ok(mut addresses)) = found else {
                return false;
            };
            addresses.any(|address| Some(address.ip()) == wanted)
        }
        .boxed()
    }
}

async fn get_member(ip: &str, tls: &OperatorTls) -> Result<MemberReport, ReportError> {
    let request = http::Request::get("/member").header("host", "member").body(Empty::new());
    let answer = send_request(ip, tls, request, MEMBER_BODY_BYTES_MAX).await;
    let Response { status, body } = answer.map_err(ReportError::Unreachable)?;
    if !status.is_success() {
        return Err(ReportError::Unreachable(format!("HTTP {status}")));
    }
    let bytes = body.map_err(ReportError::Unreachable)?;
    serde_json::from_slice(&bytes)
        .map_err(|error| ReportError::Unreachable(format!("invalid report: {error}")))
}

/// Checks that the report is this member's. Another pod may have taken over its address.
pub(super) fn check_identity(
    cluster: &ValidCluster,
    member: &ClusterMember,
    report: MemberReport,
) -> Result<MemberReport, ReportError> {
    if ServerId(report.server_id) != member.id {
        return Err(ReportError::WrongMember(format!(
            "{} answers as server {} instead of {}",
            member.pod, report.server_id, member.id
        )));
    }
    match &report.cluster_id {
        Some(id) if *id != cluster.cluster_id => Err(ReportError::WrongMember(format!(
            "the disk of {} belongs to cluster {id} instead of {}",
            member.pod, cluster.cluster_id
        ))),
        _ => Ok(report),
    }
}
