//! What a cluster keeps of its source's TLS, and of its logins between members.
//!
//! Sources: `X509Util.java` and `QuorumPeerConfig.java`, and `libzookeeper.sh` of Bitnami's image.

use super::plan::read_entry;
use super::settings::{Server, Settings, is_on};
use super::{InheritedMemberTls, MemberLogins};
use crate::common::list_items;
use crate::compatibility::{ClientCertificates, InheritedClientTls, Store};
use zk_admin_api::member::ProtectionLevel;

/// Where a server's settings name a store.
#[derive(Clone, Copy)]
struct StoreNames {
    /// The beginning of its keys in zoo.cfg.
    keys: &'static str,
    /// The variable of Bitnami's image with its password.
    password_variable: &'static str,
}

const CLIENT_KEY_STORE: StoreNames =
    StoreNames { keys: "ssl.keyStore", password_variable: "ZOO_TLS_CLIENT_KEYSTORE_PASSWORD" };
const CLIENT_TRUST_STORE: StoreNames =
    StoreNames { keys: "ssl.trustStore", password_variable: "ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD" };
const MEMBER_KEY_STORE: StoreNames = StoreNames {
    keys: "ssl.quorum.keyStore",
    password_variable: "ZOO_TLS_QUORUM_KEYSTORE_PASSWORD",
};
const MEMBER_TRUST_STORE: StoreNames = StoreNames {
    keys: "ssl.quorum.trustStore",
    password_variable: "ZOO_TLS_QUORUM_TRUSTSTORE_PASSWORD",
};

/// What the source has, if anything. The error is an obstacle for the plan.
type Found<T> = Result<Option<T>, String>;

/// The source's TLS for clients. Removes the keys that it has read from `settings`.
pub(super) fn client_tls(server: Server<'_>, settings: &mut Settings) -> Found<InheritedClientTls> {
    let Some(port) = settings.values.remove("secureClientPort") else {
        return Ok(None);
    };
    let port = port.parse().map_err(|_| format!("secureClientPort {port} is not a number"))?;

    let client_auth = settings.values.remove("ssl.clientAuth").unwrap_or_default();
    let client_certificates = match client_auth.to_ascii_lowercase().as_str() {
        "none" => ClientCertificates::Ignored,
        "want" => ClientCertificates::Optional,
        _ => ClientCertificates::Required,
    };
    let key_store = find_store(server, settings, CLIENT_KEY_STORE);
    let trust_store = find_store(server, settings, CLIENT_TRUST_STORE);
    Ok(Some(InheritedClientTls {
        port: Some(port),
        key_store: Some(key_store?),
        trust_store: match client_certificates {
            ClientCertificates::Ignored => None,
            ClientCertificates::Optional | ClientCertificates::Required => Some(trust_store?),
        },
        client_certificates: Some(client_certificates),
    }))
}

/// The source's TLS between members. Removes the keys that it has read from `settings`.
pub(super) fn member_tls(server: Server<'_>, settings: &mut Settings) -> Found<InheritedMemberTls> {
    let mut flag = |key: &str| settings.values.remove(key).map(|value| is_on(&value));
    let ssl_quorum = flag("sslQuorum").unwrap_or(false);
    let port_unification = flag("portUnification").unwrap_or(false);
    let verifies_hosts = flag("ssl.quorum.hostnameVerification").unwrap_or(true);
    let level = ProtectionLevel::of_tls(ssl_quorum, port_unification);
    if level == ProtectionLevel::Off {
        return Ok(None);
    }

    let key_store = find_store(server, settings, MEMBER_KEY_STORE)?;
    let trust_store = find_store(server, settings, MEMBER_TRUST_STORE)?;
    Ok(Some(InheritedMemberTls { level, key_store, trust_store, verifies_hosts }))
}

/// The source's logins between members. Removes the keys that it has read from `settings`.
pub(super) fn member_logins(server: Server<'_>, settings: &mut Settings) -> Found<MemberLogins> {
    let level = ProtectionLevel::of_logins(|key| {
        settings.values.get(key).is_some_and(|value| is_on(value))
    });
    settings.values.retain(|key, _| !key.starts_with("quorum.auth."));
    if level == ProtectionLevel::Off {
        return Ok(None);
    }

    let mut users_in = |variable: &str| {
        let missing = || {
            format!(
                "the members log in to each other, but not by Bitnami's variable {variable}: \
                 turn those logins off first"
            )
        };
        server.variable(variable, settings).ok_or_else(missing)
    };
    let own_user = users_in("ZOO_QUORUM_LEARNER_USER")?.to_owned();
    let accepted_users =
        Vec::from_iter(list_items(users_in("ZOO_QUORUM_SERVER_USERS")?).map(str::to_owned));

    let passwords_in = |variable: &str, count: usize| {
        let entry = server.entry_of_variable(variable).filter(|entry| {
            read_entry(server.objects, entry).is_some_and(|list| list_items(&list).count() == count)
        });
        entry.ok_or_else(|| {
            format!(
                "the members log in to each other, but no Secret has one password for each user \
                 in {variable}: set auth.quorum.existingSecret of the chart"
            )
        })
    };
    Ok(Some(MemberLogins {
        level,
        own_user,
        own_password: passwords_in("ZOO_QUORUM_LEARNER_PASSWORD", 1)?,
        accepted_passwords: passwords_in("ZOO_QUORUM_SERVER_PASSWORDS", accepted_users.len())?,
        accepted_users,
    }))
}

/// The Secrets with a store and with its password.
fn find_store(
    server: Server<'_>,
    settings: &mut Settings,
    names: StoreNames,
) -> Result<Store, String> {
    let StoreNames { keys, password_variable } = names;
    // The content shows the store's type.
    let [location, password, password_path, _type] =
        ["location", "password", "passwordPath", "type"]
            .map(|key| settings.values.remove(&format!("{keys}.{key}")));

    let location = location
        .ok_or_else(|| format!("the ensemble uses TLS without {keys}.location: set that key"))?;
    let secret_ref = server.entry_of_store(&location).ok_or_else(|| {
        format!(
            "{keys}.location {location} comes from no Secret of the pod: mount that file from a \
             Secret"
        )
    })?;
    if secret_ref.key.is_none() {
        // The password only protects the copy that the init container makes.
        return Ok(Store { secret_ref, password_secret_ref: None, password: None });
    }

    let password_secret_ref = match password_path {
        Some(path) => server.entry_of_file(&path),
        None => server.entry_of_variable(password_variable),
    };
    let of_variable =
        server.definition_of(password_variable).and_then(|variable| variable.value.clone());
    Ok(Store { secret_ref, password_secret_ref, password: password.or(of_variable) })
}
