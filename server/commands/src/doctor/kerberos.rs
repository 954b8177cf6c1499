//! Compares the members' keytabs with each other, and with the principals that clients ask for.

use super::report::Severity::{self, Error, Warning};
use super::report::{Check, DoctorReport};
use std::collections::{BTreeMap, BTreeSet};
use zk_admin_api::kerberos::KerberosReport;

/// Reports keytabs that are missing, unreadable, outdated or incomplete, and logins without TLS.
/// `members` has each member's name and keytab. `expected` are the principals in the cluster's
/// status. Outside Kubernetes that list is empty, and each member may have a principal of its own.
pub(super) fn check(
    members: &[(&str, Option<&KerberosReport>)],
    expected: &[String],
    report: &mut DoctorReport,
) {
    if expected.is_empty() && members.iter().all(|(_, keytab)| keytab.is_none()) {
        return;
    }
    let mut newest = BTreeMap::<&str, u32>::new();
    for key in members.iter().filter_map(|(_, keytab)| *keytab).flat_map(|keytab| &keytab.keys) {
        let version = newest.entry(&key.principal).or_default();
        *version = key.version.max(*version);
    }
    // Members often share a keytab, and then get one finding together.
    let mut findings = BTreeMap::<_, Vec<&str>>::new();
    for (name, keytab) in members {
        let mut add = |severity, problem: String, advice: &'static str| {
            findings.entry((severity, problem, advice)).or_default().push(name);
        };
        let Some(KerberosReport { keys, error, accepts_plaintext }) = keytab else {
            let advice = "Configure Kerberos on every member. On Kubernetes, wait for the rollout.";
            add(Error, "clients can't log in by Kerberos".to_owned(), advice);
            continue;
        };
        if *accepts_plaintext && !keys.is_empty() {
            let problem = "clients can log in without TLS, so a recorded login may be replayed";
            let advice =
                "Require TLS: set client.requireTls, or spec.tls.clients.plaintext to Denied.";
            add(Warning, problem.to_owned(), advice);
        }
        if let Some(error) = error {
            let advice =
                "Correct the file. A member keeps its previous keys only until it restarts.";
            add(
                Severity::error_if(keys.is_empty()),
                format!("the keytab can't be read: {error}"),
                advice,
            );
        }
        let (mut missing, mut unsupported, mut outdated) = (Vec::new(), Vec::new(), Vec::new());
        for principal in BTreeSet::from_iter(keys.iter().map(|key| &key.principal).chain(expected))
        {
            // A KDC issues tickets for the newest version.
            let own = keys.iter().filter(|key| key.principal.eq_ignore_ascii_case(principal));
            match own.max_by_key(|key| (key.version, key.supported)) {
                None => missing.push(principal.clone()),
                Some(key) if !key.supported => {
                    unsupported.push(format!("{principal} ({})", key.cipher));
                }
                Some(key) if key.version < newest[key.principal.as_str()] => {
                    outdated.push(format!("{principal} (version {})", key.version));
                }
                Some(_) => {}
            }
        }
        for (severity, principals, problem, advice) in [
            (
                Warning,
                missing,
                "lacks",
                "Add the principals to the keytab: clients that use these names can't log in.",
            ),
            (
                Error,
                unsupported,
                "has an unsupported cipher for",
                "Create AES keys, such as with `ktadd -e aes256-cts-hmac-sha1-96:normal`.",
            ),
            (
                Warning,
                outdated,
                "has older keys than another member's for",
                "Give all members the newest keys. A changed Secret takes about two minutes.",
            ),
        ] {
            if !principals.is_empty() {
                add(severity, format!("the keytab {problem} {}", principals.join(", ")), advice);
            }
        }
    }
    for ((severity, problem, advice), names) in findings {
        let problem = format!("On {}, {problem}.", names.join(", "));
        report.add(severity, Check::Kerberos, problem, advice);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_admin_api::kerberos::KeyReport;

    fn keytab(keys: &[(&str, u32, &str)]) -> KerberosReport {
        let keys = keys.iter().map(|&(principal, version, cipher)| KeyReport {
            principal: principal.to_owned(),
            version,
            cipher: cipher.to_owned(),
            supported: cipher == "aes",
        });
        KerberosReport { keys: keys.collect(), ..KerberosReport::default() }
    }

    fn problems([a, b]: [Option<&KerberosReport>; 2], expected: &[&str]) -> String {
        let mut report = DoctorReport::default();
        let expected = Vec::from_iter(expected.iter().map(ToString::to_string));
        check(&[("a", a), ("b", b)], &expected, &mut report);
        report.findings.into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn a_principal_is_missing_only_if_the_status_lists_it() {
        let [a, b] = ["zk/a", "zk/b"].map(|name| keytab(&[(name, 1, "aes"), (name, 1, "rc4")]));
        assert_eq!(problems([Some(&a), Some(&b)], &[]), "");
        assert_eq!(problems([Some(&a); 2], &["zk/a", "zk/b"]), "On a, b, the keytab lacks zk/b.");
    }

    #[test]
    fn the_newest_key_must_be_supported_and_on_every_member() {
        let old = keytab(&[("zk", 1, "aes")]);
        let new = keytab(&[("zk", 2, "rc4"), ("zk", 1, "aes")]);
        assert_eq!(
            problems([Some(&old), Some(&new)], &[]),
            "On b, the keytab has an unsupported cipher for zk (rc4).\
             On a, the keytab has older keys than another member's for zk (version 1)."
        );
    }

    #[test]
    fn a_member_that_accepts_logins_without_tls_is_reported() {
        let secure = keytab(&[("zk", 1, "aes")]);
        let open = KerberosReport { accepts_plaintext: true, ..secure.clone() };
        assert!(
            problems([Some(&secure), Some(&open)], &[])
                .starts_with("On b, clients can log in without TLS")
        );
    }

    #[test]
    fn a_failed_reload_and_a_member_without_the_expected_kerberos_are_reported() {
        let failed = KerberosReport { error: Some("truncated".to_owned()), ..keytab(&[]) };
        assert_eq!(problems([None; 2], &[]), "");
        assert_eq!(problems([None; 2], &["zk"]), "On a, b, clients can't log in by Kerberos.");
        assert_eq!(
            problems([None, Some(&failed)], &[]),
            "On a, clients can't log in by Kerberos.On b, the keytab can't be read: truncated."
        );
    }
}
