//! Logins between members.

use crate::ensemble::clients::start_writer;
use crate::ensemble::configure;
use harness::pki::Authority;

const JAAS_FILE: &str = "java.security.auth.login.config=DIR/jaas.conf\n";
const ENABLED: &str = "quorum.auth.enableSasl=true\n";
const REQUIRED: &str = "quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_running_ensemble_with_tls_changes_to_required_logins_member_by_member() {
    let config = format!(
        "{JAAS_FILE}sslQuorum=true\nssl.quorum.keyStore.location=DIR/key.pem\n\
         ssl.quorum.trustStore.location=DIR/trust.pem\n"
    );
    let mut ensemble = configure("SSSs", &config);
    let authority = Authority::new("members");
    for member in &ensemble.members {
        authority.write_stores(&member.dir).unwrap();
        member.write_jaas_file("secret").unwrap();
    }
    ensemble.start_all().unwrap();
    let writer = start_writer(&ensemble);
    for step in [ENABLED].into_iter().chain(REQUIRED.split_inclusive('\n')) {
        ensemble.restart_each_with("", step).unwrap();
    }
    writer.wait_for_writes(1).unwrap();
    writer.stop_and_check(&ensemble).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_a_wrong_password_or_without_a_login_is_refused_by_name() {
    let logins = format!("{ENABLED}{REQUIRED}");
    let mut ensemble = configure("SSS", &format!("{JAAS_FILE}{logins}audit.enable=true\n"));
    for (member, password) in ensemble.members.iter().zip(["secret", "secret", "wrong"]) {
        member.write_jaas_file(password).unwrap();
    }
    for member in &mut ensemble.members {
        member.start().unwrap();
    }
    for refusal in ["wrong password for user `member`", "the other member did not log in"] {
        ensemble.members[..2].iter_mut().for_each(|member| member.wait_until_it_serves().unwrap());
        for log in ["refused a", r#""memberLogin","scheme":"sasl""#] {
            let line = [log, "127.0.0.1", refusal];
            ensemble.members[1].wait_for_line(&line).unwrap();
        }
        let stranger = &mut ensemble.members[2];
        assert_eq!(stranger.mode(), None, "the stranger has no quorum");
        stranger.stop().unwrap();
        let without_logins = |text: String| text.replace(&logins, "");
        stranger.edit_config(without_logins).unwrap();
        stranger.start().unwrap();
    }
}
