//! Members with the `zoo.cfg` that the operator generates by default.

use harness::http::SUPER_DIGEST;
use harness::pki::Authority;
use harness::{Context, Ensemble, Outcome, Server, free_ports};
use std::fs;

/// The operator's test `the_objects_are_as_recorded` keeps this file current.
const OBJECTS: &str = include_str!(
    "../../reconcile/snapshots/operator__reconcile__objects__the_objects_are_as_recorded.snap"
);

/// Replaces the harness's configuration, except for its addresses, and that all clients share one.
pub(crate) fn configure(ensemble: &mut Ensemble) -> Outcome {
    let authority = Authority::new("benchmark");
    let digest = SUPER_DIGEST.split_once('=').map_or("", |(_, digest)| digest);
    for member in &mut ensemble.members {
        authority.write_stores(&member.dir).context("write the certificates")?;
        // `initialize` allows an empty disk to vote.
        for (file, content) in [("superDigest", digest), ("data/initialize", "")] {
            fs::write(member.dir.join(file), content).context(file)?;
        }
        let settings = settings(member)?;
        member.edit_config(|harness| {
            let kept = ["server.", "clientPort", "admin.", "maxClientCnxns"];
            let is_kept = |line: &&str| kept.iter().any(|start| line.starts_with(start));
            settings + &String::from_iter(harness.split_inclusive('\n').filter(is_kept))
        })?;
        member.options = vec!["--log-format=json".into()];
    }
    Ok(())
}

/// The operator's settings, with the paths and ports of a member on the loopback interface.
fn settings(member: &Server) -> Outcome<String> {
    let (_, rest) = OBJECTS.split_once("    zoo.cfg: |\n").ok_or("no zoo.cfg is recorded")?;
    let lines = rest.lines().map_while(|line| line.strip_prefix("      "));
    let dir = member.dir.display();
    let mut text =
        "secureClientPortAddress=127.0.0.1\nmetricsProvider.httpHost=127.0.0.1\n".to_owned();
    for (key, value) in lines.filter_map(|line| line.split_once('=')) {
        let value = match key {
            "quorumListenOnAllIPs" | "admin.serverPort" => continue,
            _ if key.starts_with("server.") => continue,
            _ if key.ends_with("Port") => free_ports(1)[0].to_string(),
            _ if key.ends_with("keyStore.location") => format!("{dir}/key.pem"),
            _ if key.ends_with("trustStore.location") => format!("{dir}/trust.pem"),
            _ => match value.rsplit_once('/') {
                Some((_, file)) => format!("{dir}/{file}"),
                None => value.to_owned(),
            },
        };
        text += &format!("{key}={value}\n");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness::Programs;
    use std::path::Path;

    #[test]
    fn members_have_the_operators_settings_and_all_files_that_they_name() {
        let mut ensemble = Ensemble::configure(&Programs::ours("server"), "SSS", "").unwrap();
        configure(&mut ensemble).unwrap();
        let text = fs::read_to_string(ensemble.members[0].dir.join("zoo.cfg")).unwrap();
        assert!(text.contains("\nsslQuorum=true\n") && !text.contains("preAllocSize"), "{text}");
        assert_eq!(text.matches("\nserver.").count(), 3, "{text}");
        // The server creates the dynamic files itself.
        let inputs = text.lines().filter(|line| !line.starts_with("dynamicConfigFile="));
        for value in inputs.flat_map(|line| line.split('=')).filter(|value| value.starts_with('/'))
        {
            assert!(Path::new(value).exists(), "{value}");
        }
    }
}
