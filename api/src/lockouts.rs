//! Predicts which clients a change of a cluster's spec can cut off, whether or not members restart.

use crate::names::{PORT_CLIENT, PORT_SECURE_CLIENT};
use crate::quantity::parse_quantity;
use serde_json::Value;

const UNLISTED: &str = "all clients that the list lacks";
const ANONYMOUS: &str = "clients without a login";
const NO_OWNERS: &str = "the principals that ownerPrincipals lacks";
const BY_CERTIFICATE: &str = "clients that log in with a certificate";
const DISTRUSTING: &str = "clients that do not trust the new certificate";
const CONNECTIONS: &str = "the connections above the new limit";
const REQUESTS: &str = "the requests above the new limit";

/// Who may lose access by the change of the field at `path` between two specs, as a phrase.
pub(crate) fn locks_out(path: &[&str], specs: [&Value; 2]) -> Option<String> {
    let [before, after] = specs.map(|spec| path.iter().fold(spec, |value, key| &value[key]));
    let change = Change { specs, before, after };
    let stops = before.as_i64() > Some(0) && after.as_i64().unwrap_or(0) == 0;
    match path {
        ["replicas"] => if_so(stops, "all clients"),
        ["observers", "replicas"] => if_so(stops, "the clients of the observers' Service"),
        ["auth", "kerberos", field, ..] => change.of_kerberos(field),
        ["auth", field @ ..] => change.of_auth(field),
        ["tls", "clients", "plaintext"] => if_so(after == "Denied", "clients without TLS"),
        ["tls", "clients", "issuerRef" | "secretRef", _] => Some(DISTRUSTING.to_owned()),
        ["compatibility", field @ ..] => change.of_compatibility(field),
        ["services", field @ ..] => change.of_services(field),
        ["networkPolicy", field] => change.of_network_policy(field),
        ["config", key] => change.of_config(key),
        _ => None,
    }
}

/// The old and the new value of a field, and the specs that have them.
struct Change<'a> {
    specs: [&'a Value; 2],
    before: &'a Value,
    after: &'a Value,
}

impl Change<'_> {
    fn of_auth(&self, field: &[&str]) -> Option<String> {
        let [required_login, requires_login] = self.specs.map(requires_login);
        match field {
            // Sharing closes `/` to clients without a login, even where it serves them.
            ["userNamespaces"] if is_empty(self.before) && !is_empty(self.after) => {
                let kerberos = &self.specs[1]["auth"]["kerberos"];
                let refuses_principals = self.specs[0]["auth"]["kerberos"].is_object()
                    && kerberos.is_object()
                    && !has_wildcard(&kerberos["ownerPrincipals"]);
                match (required_login, refuses_principals) {
                    (false, true) => Some(format!("{ANONYMOUS}, and {NO_OWNERS}")),
                    (false, false) => Some(ANONYMOUS.to_owned()),
                    (true, _) => if_so(refuses_principals, NO_OWNERS),
                }
            }
            ["userNamespaces"] => self.removed("the ZooKeeperUsers in"),
            ["requireAuthentication"] => if_so(requires_login && !required_login, ANONYMOUS),
            // A user whose password comes from another place counts as removed.
            ["users"] => {
                let lost =
                    items(self.before).filter(|user| !items(self.after).any(|kept| kept == *user));
                list("the users", lost.map(|user| text(&user["name"])))
            }
            ["superuser", "passwordSecretRef", _] => {
                Some("clients with the superuser's former password".to_owned())
            }
            ["namespaceQuota" | "maxUserQuota", "nodes" | "bytes" | "logBytesPerDay"] => {
                if_so(self.lowers_limit(), "the writes of teams above the new limit")
            }
            _ => None,
        }
    }

    fn of_kerberos(&self, field: &str) -> Option<String> {
        const RENAMED: &str = "the principals whose names in ACLs change";
        let has_kerberos = self.specs.iter().all(|spec| spec["auth"]["kerberos"].is_object());
        match field {
            "realm" => if_so(!self.before.is_null(), "the principals of that realm"),
            _ if !has_kerberos => None,
            "authToLocal" => Some(RENAMED.to_owned()),
            "removeHostFromPrincipal" | "removeRealmFromPrincipal" => {
                if_so(self.before == true || self.after == true, RENAMED)
            }
            "ownerPrincipals" if has_wildcard(self.after) => None,
            "ownerPrincipals" if has_wildcard(self.before) => Some(NO_OWNERS.to_owned()),
            "ownerPrincipals" => self.removed("the principals"),
            "namespacePrincipals" => {
                let lost = items(self.before).flat_map(|team| {
                    let same =
                        items(self.after).filter(|new| new["namespace"] == team["namespace"]);
                    let kept = Vec::from_iter(same.flat_map(|new| texts(&new["principals"])));
                    texts(&team["principals"]).into_iter().filter(move |name| !kept.contains(name))
                });
                list("the principals", lost)
            }
            _ => None,
        }
    }

    fn of_compatibility(&self, field: &[&str]) -> Option<String> {
        match field {
            ["accessLists"] => if_so(self.before == "Ignore", "clients that the ACLs do not admit"),
            ["clientTls", "port"] => self.moved_port(PORT_SECURE_CLIENT),
            ["clientTls", "keyStore", "secretRef", _] => Some(DISTRUSTING.to_owned()),
            ["clientTls", "trustStore", "secretRef", _] => {
                if self.specs[0]["compatibility"]["clientTls"]["trustStore"].is_object() {
                    return Some("clients with a certificate of the former CAs".to_owned());
                }
                // Beside other CAs, no certificate satisfies `requireAuthentication`.
                if_so(requires_login(self.specs[1]), BY_CERTIFICATE)
            }
            ["clientTls", "clientCertificates"] if self.after == "Required" => {
                Some("TLS clients without a certificate".to_owned())
            }
            ["clientTls", "clientCertificates"] => if_so(self.after == "Ignored", BY_CERTIFICATE),
            _ => None,
        }
    }

    fn of_services(&self, field: &[&str]) -> Option<String> {
        let Change { before, after, .. } = *self;
        let [had_alias, has_alias] = self.specs.map(|spec| spec["services"]["alias"].is_object());
        match field {
            ["alias", ..] if !had_alias => None,
            ["alias", ..] if !has_alias => Some("the clients of the alias Service".to_owned()),
            ["alias", "port"] => self.moved_port(PORT_CLIENT),
            ["members", "host"] => {
                if_so(!before.is_null(), "clients that use the former host names")
            }
            [_, "type"] => {
                let was_exposed = before == "LoadBalancer" || before == "NodePort";
                if_so(was_exposed && after != "LoadBalancer", "clients outside of Kubernetes")
            }
            [_, "ipFamilyPolicy"] => {
                let is_dual = |policy| text(policy).ends_with("DualStack");
                if_so(is_dual(before) && !is_dual(after), "the clients of the second IP family")
            }
            // Without ranges, a load balancer admits everybody.
            [_, "loadBalancerSourceRanges"] if is_empty(after) => None,
            [_, "loadBalancerSourceRanges"] if is_empty(before) => Some(UNLISTED.to_owned()),
            [_, "loadBalancerSourceRanges"] => self.removed("the clients of"),
            _ => None,
        }
    }

    fn of_network_policy(&self, field: &str) -> Option<String> {
        match field {
            _ if self.specs[1]["networkPolicy"]["mode"] == "Disabled" => None,
            "mode" => {
                if_so(self.before == "Disabled", "clients that the NetworkPolicy does not admit")
            }
            "clients" if self.before.is_null() => Some(UNLISTED.to_owned()),
            "clients" => self.removed("the clients of"),
            _ => None,
        }
    }

    /// The defaults are those in `docs/reference/zoo-cfg.md`.
    fn of_config(&self, key: &str) -> Option<String> {
        const BY_DIGEST: &str = "clients with a digest login";
        let [before, after] = [self.before, self.after].map(|value| text(value).to_lowercase());
        match key {
            "maxClientCnxns" => if_so(self.lowers_setting(60), CONNECTIONS),
            "maxCnxns" => if_so(self.lowers_setting(0), CONNECTIONS),
            "jute.maxbuffer" => if_so(self.lowers_setting(0xf_ffff), REQUESTS),
            "enforceQuota" => if_so(after == "true", "the writes above a hard quota"),
            "extendedTypesEnabled" => {
                if_so(before == "true" && after != "true", "clients that create TTL nodes")
            }
            "DigestAuthenticationProvider.enabled" => if_so(after == "false", BY_DIGEST),
            "DigestAuthenticationProvider.digestAlg" => Some(BY_DIGEST.to_owned()),
            // Without the key, every name is accepted.
            "ensembleAuthName" if !self.after.is_null() => {
                let [before, after] = [self.before, self.after].map(text);
                let is_kept = |name: &str| after.split(',').any(|kept| kept.trim() == name.trim());
                let loses_names = self.before.is_null() || !before.split(',').all(is_kept);
                if_so(loses_names, "clients that expect another name")
            }
            // Requests above a limit's rates only wait.
            _ => match key.strip_prefix("limit.")?.rsplit_once('.')? {
                (_, "children" | "watchesPerSession") => if_so(self.lowers_limit(), REQUESTS),
                _ => None,
            },
        }
    }

    /// Whether a limit becomes lower. An unset field sets no limit.
    fn lowers_limit(&self) -> bool {
        let [before, after] = [self.before, self.after].map(|limit| parse_quantity(&text(limit)));
        after.is_some() && before.is_none_or(|before| Some(before) > after)
    }

    /// The same for a number in zoo.cfg, where 0 sets no limit.
    fn lowers_setting(&self, default: u64) -> bool {
        let [before, after] = [self.before, self.after].map(|value| {
            let text = text(value);
            let number = match text.strip_prefix("0x") {
                Some(digits) => u64::from_str_radix(digits, 16),
                None => text.parse(),
            };
            number.unwrap_or(default)
        });
        after != 0 && (before == 0 || after < before)
    }

    fn moved_port(&self, default: i32) -> Option<String> {
        let [before, after] =
            [self.before, self.after].map(|port| port.as_i64().unwrap_or(default.into()));
        (before != after).then(|| format!("the clients of port {before}"))
    }

    fn removed(&self, who: &str) -> Option<String> {
        let kept = texts(self.after);
        list(who, texts(self.before).into_iter().filter(|entry| !kept.contains(entry)))
    }
}

fn requires_login(spec: &Value) -> bool {
    let is_shared = !is_empty(&spec["auth"]["userNamespaces"]);
    spec["auth"]["requireAuthentication"].as_bool().unwrap_or(is_shared)
}

fn if_so(holds: bool, who: &str) -> Option<String> {
    holds.then(|| who.to_owned())
}

/// `who`, followed by the names. `None` without names.
fn list(who: &str, names: impl Iterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(names);
    (!names.is_empty()).then(|| format!("{who} {}", names.join(", ")))
}

fn has_wildcard(principals: &Value) -> bool {
    items(principals).any(|name| name == "*")
}

fn is_empty(list: &Value) -> bool {
    items(list).next().is_none()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn texts(list: &Value) -> Vec<String> {
    items(list).map(text).collect()
}

#[cfg(test)]
mod tests {
    use crate::effects::changes;
    use serde_json::json;

    #[test]
    fn a_change_that_narrows_access_names_who_loses_it_and_one_that_widens_it_names_nobody() {
        let user = |name: &str| json!({"name": name});
        let principals = |all: &[&str]| json!({"kerberos": {"namespacePrincipals": [{"namespace": "a", "principals": all}]}});
        for (section, wide, narrow, expected) in [
            (
                "auth",
                json!({"userNamespaces": ["a", "b"]}),
                json!({"userNamespaces": ["b"]}),
                "the ZooKeeperUsers in a",
            ),
            (
                "auth",
                json!({"users": [user("a"), user("b")]}),
                json!({"users": [user("a")]}),
                "the users b",
            ),
            ("auth", json!({}), json!({"requireAuthentication": true}), "clients without a login"),
            ("auth", principals(&["x@R", "y@R"]), principals(&["y@R"]), "the principals x@R"),
            (
                "auth",
                json!({"namespaceQuota": {"bytes": "1Gi"}}),
                json!({"namespaceQuota": {"bytes": "900Mi"}}),
                "the writes of teams above the new limit",
            ),
            ("tls", json!({}), json!({"clients": {"plaintext": "Denied"}}), "clients without TLS"),
            ("networkPolicy", json!({}), json!({"clients": []}), "all clients that the list lacks"),
            (
                "auth",
                json!({"userNamespaces": ["a"], "requireAuthentication": false}),
                json!({"userNamespaces": ["a"]}),
                "clients without a login",
            ),
            (
                "services",
                json!({"client": {"type": "LoadBalancer"}}),
                json!({}),
                "clients outside of Kubernetes",
            ),
            (
                "services",
                json!({"client": {"loadBalancerSourceRanges": []}}),
                json!({"client": {"loadBalancerSourceRanges": ["10.0.0.0/8"]}}),
                "all clients that the list lacks",
            ),
            (
                "services",
                json!({"client": {"loadBalancerSourceRanges": ["10.0.0.0/8", "192.0.2.0/24"]}}),
                json!({"client": {"loadBalancerSourceRanges": ["10.0.0.0/8"]}}),
                "the clients of 192.0.2.0/24",
            ),
        ] {
            let [wide, narrow] = [wide, narrow].map(|value| json!({section: value}));
            let locked_out = |before, after| {
                Vec::from_iter(
                    changes(before, after, false).into_iter().filter_map(|change| change.locks_out),
                )
            };
            assert_eq!(locked_out(&wide, &narrow), [expected]);
            assert_eq!(locked_out(&narrow, &wide), [""; 0], "{wide}");
        }
    }

    /// A spec, a changed spec, and whom the change cuts off.
    const CHANGES: &str = r#"
{"replicas": 3} => {"replicas": 0} => all clients
{"replicas": 3} => {"replicas": 1} =>
{"observers": {"replicas": 2}} => {} => the clients of the observers' Service
{"observers": {"replicas": 2}} => {"observers": {"replicas": 1}} =>
{"auth": {"requireAuthentication": false}} => {"auth": {"requireAuthentication": false, "userNamespaces": ["a"]}} => clients without a login
{"auth": {"kerberos": {"realm": "R"}}} => {"auth": {"kerberos": {"realm": "R"}, "userNamespaces": ["a"]}} => clients without a login, and the principals that ownerPrincipals lacks
{"auth": {"requireAuthentication": true, "kerberos": {"ownerPrincipals": ["*"]}}} => {"auth": {"requireAuthentication": true, "kerberos": {"ownerPrincipals": ["*"]}, "userNamespaces": ["a"]}} =>
{"auth": {"kerberos": {"ownerPrincipals": ["*"]}}} => {"auth": {"kerberos": {"ownerPrincipals": ["a@R"]}}} => the principals that ownerPrincipals lacks
{"auth": {"kerberos": {"realm": "R", "serviceName": "zk"}}} => {} => the principals of that realm
{} => {"auth": {"kerberos": {"realm": "R", "serviceName": "zk", "removeHostFromPrincipal": true}}} =>
{"auth": {"kerberos": {"realm": "R"}}} => {"auth": {"kerberos": {"realm": "R", "removeHostFromPrincipal": true}}} => the principals whose names in ACLs change
{"auth": {"kerberos": {"realm": "R"}}} => {"auth": {"kerberos": {"realm": "R", "removeHostFromPrincipal": false}}} =>
{"auth": {"kerberos": {"realm": "R"}}} => {"auth": {"kerberos": {"realm": "R", "authToLocal": ["RULE:[1:$1]"]}}} => the principals whose names in ACLs change
{"auth": {"kerberos": {"namespacePrincipals": [{"namespace": "a", "principals": ["x@R"]}]}}} => {"auth": {"kerberos": {"namespacePrincipals": [{"namespace": "b", "principals": ["x@R"]}]}}} => the principals x@R
{"auth": {"users": [{"name": "a"}]}} => {"auth": {"users": [{"name": "a", "passwordSecretRef": {"name": "s"}}]}} => the users a
{} => {"auth": {"superuser": {"passwordSecretRef": {"name": "s"}}}} => clients with the superuser's former password
{} => {"tls": {"clients": {"issuerRef": {"name": "i"}}}} => clients that do not trust the new certificate
{"tls": {"clients": {"secretRef": {"name": "s"}}}} => {} => clients that do not trust the new certificate
{"compatibility": {"clientTls": {"keyStore": {"secretRef": {"name": "s"}}}}} => {} => clients that do not trust the new certificate
{"compatibility": {"clientTls": {"trustStore": {"secretRef": {"name": "s"}}}}} => {} => clients with a certificate of the former CAs
{} => {"compatibility": {"clientTls": {"trustStore": {"secretRef": {"name": "s"}}}}} =>
{"auth": {"requireAuthentication": true}} => {"auth": {"requireAuthentication": true}, "compatibility": {"clientTls": {"trustStore": {"secretRef": {"name": "s"}}}}} => clients that log in with a certificate
{} => {"compatibility": {"clientTls": {"clientCertificates": "Required"}}} => TLS clients without a certificate
{} => {"compatibility": {"clientTls": {"clientCertificates": "Ignored"}}} => clients that log in with a certificate
{"compatibility": {"clientTls": {"clientCertificates": "Required"}}} => {} =>
{"compatibility": {"clientTls": {"port": 3181}}} => {} => the clients of port 3181
{} => {"compatibility": {"clientTls": {"port": 2281}}} =>
{"compatibility": {"accessLists": "Ignore"}} => {} => clients that the ACLs do not admit
{"services": {"alias": {}}} => {} => the clients of the alias Service
{"services": {"alias": {"port": 2000}}} => {} => the clients of the alias Service
{"services": {"alias": {}}} => {"services": {"alias": {"port": 2000}}} => the clients of port 2181
{} => {"services": {"alias": {"port": 2000}}} =>
{"services": {"members": {"host": "a"}}} => {"services": {"members": {"host": "b"}}} => clients that use the former host names
{"services": {"client": {"ipFamilyPolicy": "PreferDualStack"}}} => {} => the clients of the second IP family
{"networkPolicy": {"mode": "Disabled"}} => {} => clients that the NetworkPolicy does not admit
{"networkPolicy": {"mode": "Disabled"}} => {"networkPolicy": {"mode": "Disabled", "clients": []}} =>
{} => {"config": {"maxClientCnxns": 10}} => the connections above the new limit
{} => {"config": {"maxClientCnxns": "100"}} =>
{"config": {"maxClientCnxns": 0}} => {} => the connections above the new limit
{} => {"config": {"maxCnxns": 1000}} => the connections above the new limit
{"config": {"maxCnxns": 1000}} => {} =>
{"config": {"jute.maxbuffer": "0x400000"}} => {} => the requests above the new limit
{} => {"config": {"jute.maxbuffer": 4194304}} =>
{} => {"config": {"limit.a.children": 5}} => the requests above the new limit
{"config": {"limit.a.watchesPerSession": 5}} => {} =>
{} => {"config": {"enforceQuota": true}} => the writes above a hard quota
{"config": {"extendedTypesEnabled": "true"}} => {} => clients that create TTL nodes
{} => {"config": {"DigestAuthenticationProvider.enabled": false}} => clients with a digest login
{} => {"config": {"DigestAuthenticationProvider.digestAlg": "SHA-256"}} => clients with a digest login
{} => {"config": {"ensembleAuthName": "a"}} => clients that expect another name
{"config": {"ensembleAuthName": "a"}} => {"config": {"ensembleAuthName": "b, a"}} =>
"#;

    #[test]
    fn changes_of_logins_certificates_addresses_and_limits_name_who_loses_access() {
        let is_wrong = |line: &&str| {
            let parts = Vec::from_iter(line.split("=>").map(str::trim));
            let [before, after] = [0, 1].map(|at| serde_json::from_str(parts[at]).unwrap());
            let found = changes(&before, &after, false).into_iter();
            Vec::from_iter(found.filter_map(|change| change.locks_out)).join("; ") != parts[2]
        };
        let wrong = Vec::from_iter(CHANGES.trim().lines().filter(is_wrong));
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }
}
