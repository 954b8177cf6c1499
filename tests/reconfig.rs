//! The operator's `reconfig` in a real ensemble. Needs this project's server in `ZABRA_SERVER`.

use crate::session::log_in_as_superuser;
use harness::http::SUPER_DIGEST;
use harness::{Ensemble, Programs};
use zabra_operator::members::zookeeper::{EnsembleError, MembershipChange, reconfigure};
use zabra_operator::plan::membership::Membership;
use zk_protocol::paths::CONFIG_NODE;
use zk_protocol::server_list::Role;

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_change_needs_the_password_the_current_version_and_a_quorum() {
    let server = std::env::var("ZABRA_SERVER").expect("ZABRA_SERVER is set");
    let config = format!("{SUPER_DIGEST}reconfigEnabled=true\nstandaloneEnabled=false\n");
    let ensemble = Ensemble::start(&Programs::ours(server), "S", &config).expect("a server");
    let address = ensemble.members[0].client;
    let session = log_in_as_superuser(address, "test").await;
    let membership = async || {
        let (data, _) = session.data(CONFIG_NODE).await.expect("the configuration");
        let text = String::from_utf8(data.expect("data")).expect("text");
        Membership::parse(&text).expect("a membership")
    };
    let (listed, _) = session.data(CONFIG_NODE).await.expect("the configuration");
    let listed = String::from_utf8(listed.expect("data")).expect("text");
    let own_line = listed.lines().next().expect("a server line");
    let join = |role, from_version| MembershipChange {
        server_lines: vec![own_line.to_owned(), format!("server.9=127.0.0.9:1:2:{role};3")],
        from_version,
    };
    let first = membership().await.version;

    let stranger = log_in_as_superuser(address, "guess").await;
    for (session, role, reason) in
        [(&stranger, Role::Observer, "password"), (&session, Role::Participant, "too few voters")]
    {
        let refused = reconfigure(session, &join(role, first)).await;
        assert!(
            matches!(&refused, Err(EnsembleError::Refused(why)) if why.contains(reason)),
            "{refused:?}"
        );
    }

    let observer = join(Role::Observer, first);
    assert_eq!(reconfigure(&session, &observer).await, Ok(()));
    assert_eq!(reconfigure(&session, &observer).await, Err(EnsembleError::Outdated));
    let second = membership().await;
    assert_eq!((second.roles.len(), second.lists_client_ports), (2, true));

    let without_port = MembershipChange {
        server_lines: vec![own_line.to_owned(), "server.9=127.0.0.9:1:2:observer".to_owned()],
        from_version: second.version,
    };
    assert_eq!(reconfigure(&session, &without_port).await, Ok(()));
    let third = membership().await;
    assert_eq!((third.roles.len(), third.lists_client_ports), (2, false));

    let leave =
        MembershipChange { server_lines: vec![own_line.to_owned()], from_version: third.version };
    assert_eq!(reconfigure(&session, &leave).await, Ok(()));
    assert_eq!(membership().await.roles.len(), 1);
}
