//! The principals that clients ask for, and what the keytab lacks.

use super::problems::NAMED_OBJECTS_MAX;
use crate::crd::spec::Plaintext;
use crate::objects::Kind;
use crate::plan::certificates::outside_hosts;
use crate::plan::{Facts, Observed};
use crate::reasons::{Explanation, Reason};
use std::collections::BTreeSet;
use std::net::IpAddr;
use zk_protocol::server_list::Role;

/// `status.kerberosPrincipals`: a principal for each host name that clients may use. `None` without
/// Kerberos. Java's client asks for the name that reverse DNS gives for the address it connects to
/// (`SaslServerPrincipal.java`). kazoo passes the connect string's name to the Kerberos library.
pub(super) fn principals(observed: &Observed, facts: &Facts) -> Option<Vec<String>> {
    let cluster = &facts.effective;
    let kerberos = cluster.kerberos.as_ref()?;
    let service = |kind: Kind| {
        format!("{}.{}.svc.{}", kind.name(&cluster.name), cluster.namespace, cluster.domain)
    };
    let mut hosts = BTreeSet::from([service(Kind::ClientService)]);
    hosts.extend(cluster.alias_service.is_some().then(|| service(Kind::AliasService)));
    for member in cluster.members.iter().chain(&facts.roster.members) {
        hosts.extend([cluster.service_host(member), cluster.host(member)]);
        hosts.extend((member.role == Role::Observer).then(|| service(Kind::ObserverService)));
    }
    let outside = outside_hosts(cluster, observed, &facts.client_addresses).into_iter();
    // The name of an address depends on the clients' DNS.
    let names = outside.filter(|host| host.parse::<IpAddr>().is_err());
    hosts.extend(names.map(|name| name.to_lowercase()));

    let principal = |host| format!("{}/{host}@{}", kerberos.service, kerberos.realm);
    Some(hosts.into_iter().map(principal).collect())
}

/// Warns of the [`principals`] for which the keytab has no usable key.
pub(super) fn warning(observed: &Observed, facts: &Facts) -> Option<String> {
    let keytab = facts.keytab.as_ref()?;
    let mut missing = principals(observed, facts)?;
    missing.retain(|principal| !keytab.principals.contains(&principal.to_ascii_lowercase()));
    let count = missing.len();
    missing.truncate(NAMED_OBJECTS_MAX);
    (count > 0).then(|| {
        format!(
            "the keytab has no usable key for {count} of status.kerberosPrincipals, so clients that use \
             these names can't log in: add {}{}",
            missing.join(", "),
            if count > missing.len() { " and the others" } else { "" }
        )
    })
}

/// Warns if clients can use Kerberos without TLS. A recorded login could be replayed to another member:
/// all members have the key of the client Service, but each has its own replay cache.
pub(super) fn replay_warning(facts: &Facts) -> Option<String> {
    let cluster = &facts.effective;
    (cluster.kerberos.is_some() && cluster.plaintext != Plaintext::Denied).then(|| {
        "clients can log in by Kerberos without TLS, so somebody who records a login may replay \
         it for five minutes: move the clients to TLS, and set tls.clients.plaintext to Denied"
            .to_owned()
    })
}

/// The Secret has no usable keytab.
pub(super) fn problem(observed: &Observed, facts: &Facts) -> Option<Explanation> {
    let kerberos = facts.effective.kerberos.as_ref()?;
    let why = observed.secrets.keytab.as_ref()?.as_ref().err()?;
    let effect = match facts.keytab {
        Some(_) => "Members keep the last usable keytab",
        None => "Members serve, but nobody can log in by Kerberos",
    };
    Some(Reason::KeytabUnavailable.with(format!(
        "no usable keytab is in the key `{}` of the Secret {}: {why}. {effect}. Store one with the keys \
         of status.kerberosPrincipals there",
        kerberos.key, kerberos.secret
    )))
}
