//! Logins between members of both programs.

use super::Case;
use super::tls::change_under_load;
use harness::{Ensemble, Outcome};

/// Java lacks DIGEST-MD5 in FIPS mode, its default.
const CONFIG: &str = "fips-mode=false\njava.security.auth.login.config=DIR/jaas.conf\n";

pub(super) fn cases() -> Vec<Case> {
    ["JSJ", "SJSjs"]
        .map(|layout| {
            let name = format!("no logins to SASL between members in {layout}");
            Case::new(name, layout, test).with_config(CONFIG)
        })
        .into()
}

/// Requires logins in a running ensemble, in the three steps of Apache's manual.
async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    for member in &mut ensemble.members {
        member.write_jaas_file("secret")?;
        if member.is_java() {
            // Java does not read this key from zoo.cfg.
            let path = member.dir.join("jaas.conf");
            let option = format!("-Djava.security.auth.login.config={}", path.display());
            member.options.push(option);
        }
    }
    let steps = [
        ("", "quorum.auth.enableSasl=true\n"),
        ("", "quorum.auth.learnerRequireSasl=true\n"),
        ("", "quorum.auth.serverRequireSasl=true\n"),
    ];
    change_under_load(ensemble, steps).await
}
