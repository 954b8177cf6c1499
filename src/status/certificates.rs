//! Warnings about certificates that work, but not for every client or not for long.

use super::problems::NAMED_OBJECTS_MAX;
use crate::certificates::{CertificateFacts, CertificateUse, PROVIDED_AUTHORITY_FILE};
use crate::crd::compatibility::Store;
use crate::crd::names::ANNOTATION_ROTATE_AUTHORITIES;
use crate::objects::Kind;
use crate::plan::Facts;
use crate::plan::observed::Observed;
use crate::spec::{ClientCertificateSource, InvalidTime, ValidCluster};
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use std::collections::BTreeSet;

/// Certificates that are not used, replaced or renewed, and hosts that the certificate for clients lacks.
pub(super) fn warnings(cluster: &ValidCluster, observed: &Observed, facts: &Facts) -> Vec<String> {
    let files = &observed.objects.certificates;
    let is_provided = files.members.contains_key(PROVIDED_AUTHORITY_FILE);
    let mut warnings = Vec::new();
    if let Some(Err(InvalidTime(value))) = &cluster.authorities_since {
        warnings.push(format!(
            "no certificate is replaced, because the annotation {ANNOTATION_ROTATE_AUTHORITIES} is \
             '{value:.64}': set it to the current time, written as 2026-01-31T12:00:00Z"
        ));
    }
    // A smaller difference may be that between two clocks.
    if let Some(Ok(since)) = cluster.authorities_since
        && since.duration_since(observed.now).as_mins() > 0
    {
        warnings.push(format!(
            "no certificate is replaced before {since}, the time in the annotation \
             {ANNOTATION_ROTATE_AUTHORITIES}: check its time zone"
        ));
    }
    for usage in CertificateUse::ALL {
        let Some(pem) = files.certificate(usage) else {
            continue;
        };
        let is_provided = is_provided && usage == CertificateUse::Clients;
        let inherited = inherited_key_store(cluster, usage);
        let certificate = CertificateFacts::of(pem);
        if let Some(certificate) = certificate.filter(|found| found.expires_soon(observed.now)) {
            warnings.push(format!(
                "the members' certificate for connections of {} expires at {}: {}",
                usage.as_str(),
                certificate.not_after,
                match inherited {
                    Some(store) =>
                        format!("put a new one into the Secret {}", store.secret_ref.name),
                    None => how_to_renew(cluster, is_provided),
                }
            ));
        }
        // The clients of an adopted ensemble use the names that they have always used.
        let missing = if is_provided && inherited.is_none() {
            hosts_not_covered(facts, pem)
        } else {
            Vec::new()
        };
        if !missing.is_empty() {
            warnings.push(format!(
                "the certificate for clients does not name {}: clients that connect there with TLS refuse it",
                missing.join(", ")
            ));
        }
    }
    warnings
}

/// The key store that an adopted cluster has kept of its source for this use, if any.
fn inherited_key_store(cluster: &ValidCluster, usage: CertificateUse) -> Option<&Store> {
    match (usage, &cluster.client_certificate) {
        (CertificateUse::Members, _) => {
            cluster.constraints.member_tls.as_ref().map(|tls| &tls.key_store)
        }
        (CertificateUse::Clients, ClientCertificateSource::KeyStore(store)) => Some(store),
        (CertificateUse::Clients, _) => None,
    }
}

/// What to do about a certificate that expires soon. `is_provided` means that the operator has not
/// issued it.
fn how_to_renew(cluster: &ValidCluster, is_provided: bool) -> String {
    match &cluster.client_certificate {
        _ if cluster.paused => {
            "the operator changes nothing while spec.paused is set, so remove that field".to_owned()
        }
        ClientCertificateSource::Secret(name) if is_provided => {
            format!("put a new one into the Secret {name}")
        }
        ClientCertificateSource::Issuer { .. } if is_provided => {
            let name = Kind::Certificate.name(&cluster.name);
            format!(
                "cert-manager should have renewed it. `kubectl describe certificate {name}` shows why it \
                 has not"
            )
        }
        _ => "the operator should have renewed it. Its log shows why it has not".to_owned(),
    }
}

/// The hosts in the binding and in status that the certificate `pem` does not name. A long list is
/// shortened, and ends with the number of the others.
fn hosts_not_covered(facts: &Facts, pem: &str) -> Vec<String> {
    let effective = &facts.effective;
    let der = CertificateDer::from_pem_slice(pem.as_bytes());
    let Some(certificate) = der.as_ref().ok().and_then(|der| ParsedCertificate::try_from(der).ok())
    else {
        return Vec::new();
    };
    let endpoint = effective.client_endpoint();
    let host = |address: &str| {
        let (host, _) = address.rsplit_once(':')?;
        Some(host.trim_matches(['[', ']']).to_owned())
    };
    let members = effective.members.iter().map(|member| effective.service_host(member));
    let hosts: BTreeSet<String> = facts
        .client_addresses
        .values()
        .chain([&endpoint])
        .filter_map(|address| host(address))
        .chain(members)
        .collect();
    let is_covered = |host: &String| {
        let name = ServerName::try_from(host.as_str());
        name.is_ok_and(|name| verify_server_name(&certificate, &name).is_ok())
    };
    let mut missing: Vec<String> = hosts.into_iter().filter(|host| !is_covered(host)).collect();
    let more = missing.len().saturating_sub(NAMED_OBJECTS_MAX);
    missing.truncate(NAMED_OBJECTS_MAX);
    if more > 0 {
        missing.push(format!("{more} more"));
    }
    missing
}
