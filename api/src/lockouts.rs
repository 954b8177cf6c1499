//! Predicts which clients a change of a cluster's spec can cut off, whether or not members restart.

use crate::quantity::parse_quantity;
use serde_json::Value;

const UNLISTED: &str = "all clients that the list lacks";

/// Who may lose access by the change of the field at `path` between two specs, as a phrase.
pub(crate) fn locks_out(path: &[&str], specs: [&Value; 2]) -> Option<String> {
    let [before, after] = specs.map(|spec| path.iter().fold(spec, |value, key| &value[key]));
    let [required_login, requires_login] = specs.map(|spec| {
        let is_shared = items(&spec["auth"]["userNamespaces"]).next().is_some();
        spec["auth"]["requireAuthentication"].as_bool().unwrap_or(is_shared)
    });
    let removed = |who: &str, entries: fn(&Value) -> Vec<String>| {
        let (mut removed, kept) = (entries(before), entries(after));
        removed.retain(|entry| !kept.contains(entry));
        (!removed.is_empty()).then(|| format!("{who} {}", removed.join(", ")))
    };
    let if_so = |holds: bool, who: &str| holds.then(|| who.to_owned());
    match path {
        ["auth", "userNamespaces" | "requireAuthentication"]
            if requires_login && !required_login =>
        {
            Some("clients without a login".to_owned())
        }
        ["auth", "userNamespaces"] => removed("the ZooKeeperUsers in", texts),
        ["auth", "users"] => {
            removed("the users", |users| items(users).map(|user| text(&user["name"])).collect())
        }
        ["auth", "kerberos", "realm"] => if_so(!before.is_null(), "the principals of that realm"),
        ["auth", "kerberos", "ownerPrincipals"] if !items(after).any(|name| name == "*") => {
            removed("the principals", texts)
        }
        ["auth", "kerberos", "namespacePrincipals"] => removed("the principals", |namespaces| {
            items(namespaces).flat_map(|namespace| texts(&namespace["principals"])).collect()
        }),
        ["auth", "namespaceQuota" | "maxUserQuota", "nodes" | "bytes" | "logBytesPerDay"] => {
            let [before, after] = [before, after].map(|limit| parse_quantity(&text(limit)));
            if_so(
                after.is_some() && before.is_none_or(|before| Some(before) > after),
                "the writes of teams above the new limit",
            )
        }
        ["tls", "clients", "plaintext"] => if_so(after == "Denied", "clients without TLS"),
        ["services", _, "type"] => {
            let is_exposed = |type_: &Value| type_ == "LoadBalancer" || type_ == "NodePort";
            if_so(is_exposed(before) && after != "LoadBalancer", "clients outside of Kubernetes")
        }
        // Without ranges, a load balancer admits everybody.
        ["services", _, "loadBalancerSourceRanges"] if texts(after).is_empty() => None,
        ["services", _, "loadBalancerSourceRanges"] if texts(before).is_empty() => {
            Some(UNLISTED.to_owned())
        }
        ["networkPolicy", "clients"] if before.is_null() => Some(UNLISTED.to_owned()),
        ["networkPolicy", "clients"] | ["services", _, "loadBalancerSourceRanges"] => {
            removed("the clients of", texts)
        }
        _ => None,
    }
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
}
