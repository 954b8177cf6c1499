//! The members' files and settings for Kerberos.

use super::pod::AUTH_DIRECTORY;
use crate::spec::{Keytab, ValidKerberos};
use k8s_openapi::api::core::v1::Secret;
use std::fmt::Display;

/// The file in the members' Secret. It is a copy, so that logins survive a mistake in the original.
pub(super) const KEYTAB_FILE: &str = "keytab";
const JAAS_FILE: &str = "jaas.conf";

/// The name and the text of the JAAS file beside zoo.cfg. With the principal `*`, a member accepts
/// tickets for every principal in its keytab, and also starts without a keytab.
pub(super) fn jaas_file() -> (&'static str, String) {
    let text = format!(
        "Server {{\n  com.sun.security.auth.module.Krb5LoginModule required\n  useKeyTab=true \
         storeKey=true keyTab=\"{AUTH_DIRECTORY}/{KEYTAB_FILE}\" principal=\"*\";\n}};\n"
    );
    (JAAS_FILE, text)
}

/// The keytab in the members' Secret.
pub(crate) fn stored_keytab(auth_secret: &Secret) -> Option<Keytab> {
    Keytab::parse(&auth_secret.data.as_ref()?.get(KEYTAB_FILE)?.0).ok()
}

pub(super) fn write_settings(kerberos: &ValidKerberos, mut line: impl FnMut(&str, &dyn Display)) {
    line("java.security.auth.login.config", &format!("/conf/{JAAS_FILE}"));
    line("java.security.krb5.realm", &kerberos.realm);
    line("security.auth_to_local", &kerberos.rules.replace('\\', r"\\"));
    line("kerberos.removeHostFromPrincipal", &kerberos.removes_host);
    line("kerberos.removeRealmFromPrincipal", &kerberos.removes_realm);
    let owners =
        kerberos.owner_principals.as_ref().map_or("*".to_owned(), |listed| listed.join(","));
    line("kerberos.ownerPrincipals", &owners);
}
