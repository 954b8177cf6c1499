//! Limits for users and subtrees: `limit.NAME.FIELD`. Users and paths are values, because the keys
//! of the operator's `spec.config` can't contain `:` or `/`.

use crate::error::ConfigError;
use crate::settings::RawSettings;
use std::collections::BTreeMap;
use zk_protocol::client::Id;
use zk_protocol::paths;
use zk_tree::Limit;
use zk_tree::acl::Schemes;

/// For the reference page.
pub(crate) const KEYS: &[(&str, &str)] = &[
    (
        "limit.NAME.user",
        "The clients that [the limit](../operate/tools.md#limit-a-user-or-a-subtree) `NAME` applies to, such as `alice`, `digest:bob` or `ip:10.0.0.0/8`. Default: all but the superuser. Limits exist only in Zabra.",
    ),
    ("limit.NAME.path", "The subtree that it applies to. Default: `/`."),
    (
        "limit.NAME.requestsPerSecond",
        "Requests that each member accepts from these clients together.",
    ),
    ("limit.NAME.bytesPerSecond", "The same for the bytes of requests and of replies to reads."),
    (
        "limit.NAME.perSession",
        "`true`: each session has these two rates for itself. Default: `false`.",
    ),
    ("limit.NAME.watchesPerSession", "Watches that each session may have in the subtree."),
    (
        "limit.NAME.children",
        "Children of a node in the subtree, beyond which these clients can't create more.",
    ),
];

/// Reads all limits, ordered by name. Fails for an unknown field, and for a limit that limits
/// nothing.
pub(crate) fn read(settings: &mut RawSettings) -> Result<Vec<Limit>, ConfigError> {
    let mut limits = BTreeMap::new();
    for (key, setting) in settings.take_prefix("limit.") {
        let (name, field) = key.rsplit_once('.').unwrap_or_default();
        let limit = limits.entry(name.to_owned()).or_insert_with(|| Limit {
            name: name.to_owned(),
            path: "/".to_owned(),
            ..Limit::default()
        });
        let value = &setting.value;
        let must_be = |what| setting.wrong(format!("`{value}` must be {what}"));
        let number =
            || value.parse().map(Some).map_err(|_| must_be("a whole number of at least 1"));
        match field {
            "user" => {
                let forms = "NAME, sasl:NAME, digest:NAME, x509:SUBJECT or ip:ADDRESS[/BITS]";
                limit.identities = identities(value).ok_or_else(|| must_be(forms))?;
            }
            "path" => {
                paths::validate(value).map_err(|_| must_be("the path of a node, such as /app"))?;
                limit.path.clone_from(value);
            }
            "perSession" => {
                let flag = value.to_ascii_lowercase().parse();
                limit.is_per_session = flag.map_err(|_| must_be("true or false"))?;
            }
            "requestsPerSecond" => limit.requests_per_second = number()?,
            "bytesPerSecond" => limit.bytes_per_second = number()?,
            "watchesPerSession" => limit.watches_per_session = number()?,
            "children" => limit.children = number()?,
            // Not just a warning: without its misspelt `user`, a limit would apply to all clients.
            _ => {
                let keys: Vec<_> = KEYS.iter().map(|(key, _)| *key).collect();
                return Err(setting.wrong(format!("is unknown; use {}", keys.join(", "))));
            }
        }
    }
    for (name, limit) in &limits {
        let rate = limit.requests_per_second.or(limit.bytes_per_second);
        if rate.or(limit.watches_per_session).or(limit.children).is_none() {
            let problem = "limits nothing; set its requestsPerSecond, bytesPerSecond, watchesPerSession or children";
            return Err(settings.wrong(&format!("limit.{name}"), problem));
        }
        if limit.is_per_session && rate.is_none() {
            let problem = "needs requestsPerSecond or bytesPerSecond";
            return Err(settings.wrong(&format!("limit.{name}.perSession"), problem));
        }
    }
    Ok(limits.into_values().collect())
}

/// The identities that the value of `limit.NAME.user` stands for. `None` if the value is invalid.
fn identities(user: &str) -> Option<Vec<Id>> {
    let Some((scheme, id)) = user.split_once(':') else {
        // The operator's users log in with a password or with a certificate.
        let both = vec![Id::new("sasl", user), Id::new("x509", format!("CN={user}"))];
        return (!user.is_empty()).then_some(both);
    };
    let all = Schemes { sasl: true, x509: true, digest: true };
    let is_valid = !id.is_empty() && (scheme == "digest" || all.is_valid(scheme, id));
    is_valid.then(|| vec![Id::new(scheme, id)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<Limit>, ConfigError> {
        read(&mut RawSettings::parse("zoo.cfg".as_ref(), text.as_bytes(), &[]))
    }

    #[test]
    fn a_user_is_named_by_login_certificate_or_network() {
        for (user, scheme, id, applies) in [
            ("alice", "sasl", "alice", true),
            ("alice", "x509", "CN=alice", true),
            ("alice", "digest", "alice:hash", false),
            ("digest:alice", "digest", "alice:hash", true),
            ("digest:alice", "digest", "alice2:hash", false),
            ("digest:alice:hash", "digest", "alice:hash", true),
            ("digest:alice:hash", "digest", "alice:other", false),
            ("ip:10.0.0.0/8", "ip", "10.1.2.3", true),
            ("ip:10.0.0.0/8", "ip", "11.1.2.3", false),
        ] {
            let limits = parse(&format!("limit.a.user={user}\nlimit.a.children=1")).unwrap();
            assert_eq!(limits[0].applies_to(&[Id::new(scheme, id)]), applies, "{user} {id}");
        }
    }

    #[test]
    fn a_limit_that_would_not_work_as_written_is_an_error() {
        for (text, problem) in [
            ("limit.a.usr=alice", "is unknown; use limit.NAME.user,"),
            ("limit.children=1", "is unknown"),
            ("limit.a.user=alice", "limit.a: limits nothing"),
            ("limit.a.user=", "must be NAME,"),
            ("limit.a.user=ip:host", "must be NAME,"),
            ("limit.a.path=/app/", "must be the path"),
            ("limit.a.children=0", "at least 1"),
            ("limit.a.children=1\nlimit.a.perSession=true", "needs requestsPerSecond"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
        }
    }
}
