//! The nodes of ZooKeeperUsers in a real ensemble. Needs this project's server in
//! `ZOOKEEPER_SERVER`.

use harness::{Ensemble, Programs};
use zookeeper_client::{Acls, Client, CreateMode, Error};
use zookeeper_operator::crd::names::SHARED_ROOT;
use zookeeper_operator::members::zookeeper::{EnsembleError, maintain_nodes};
use zookeeper_operator::plan::shared_users::UserNodes;

/// The superuser's password is `test`. The server has TLS, so that certificates are identities.
const CONFIG: &str = "enforceQuotaBelow=/namespaces\n\
    DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n\
    authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
    authProvider.2=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n";

fn orders() -> UserNodes {
    UserNodes {
        namespace: "team-a".to_owned(),
        name: "orders".to_owned(),
        user: "team-a.orders".to_owned(),
        nodes_max: Some(3),
        bytes_max: None,
    }
}

/// Creates a node that everybody may change. Returns the number of its transaction.
async fn create(client: &Client, path: &str) -> Result<i64, Error> {
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let (stat, _) = client.create(path, b"", &options).await?;
    Ok(stat.czxid)
}

#[tokio::test]
#[ignore = "needs the server's program: cargo xtask test"]
async fn a_users_nodes_are_closed_to_others_and_limited_and_unchanged_ones_are_not_written() {
    let server = std::env::var("ZOOKEEPER_SERVER").expect("ZOOKEEPER_SERVER is set");
    let ensemble = Ensemble::start(&Programs::ours(server), "S", CONFIG).expect("a server");
    let address = ensemble.connect_string();
    let superuser = Client::connector().with_auth("digest", b"super:test");
    let superuser = superuser.connect(&address).await.expect("a session");
    let stranger = Client::connect(&address).await.expect("a session");

    create(&stranger, SHARED_ROOT).await.expect("a node");
    let refused = maintain_nodes(&superuser, Some(&orders())).await;
    assert!(matches!(refused, Err(EnsembleError::Refused(_))), "{refused:?}");
    stranger.delete(SHARED_ROOT, None).await.expect("deleted");

    // Any client may set a quota for the nodes of others.
    for path in ["/solr", "/zookeeper/quota/solr"] {
        create(&stranger, path).await.expect("a node");
    }
    let none = b"count=-1,bytes=-1=;countHardLimit=0";
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let limits = "/zookeeper/quota/solr/zookeeper_limits";
    let set = stranger.create(limits, none, &options).await;
    set.expect("a quota");
    create(&superuser, "/solr/a").await.expect("it limits nobody");

    maintain_nodes(&superuser, None).await.expect("nodes");
    for root in [SHARED_ROOT, "/zookeeper/quota/namespaces"] {
        let refused = stranger.delete(root, None).await;
        assert_eq!(refused, Err(Error::NotEmpty), "{root}");
    }
    maintain_nodes(&superuser, Some(&orders())).await.expect("nodes");
    let path = orders().path();
    let quota = format!("/zookeeper/quota{path}");
    for closed in [SHARED_ROOT, "/namespaces/team-a", &path, &quota] {
        let refused = create(&stranger, &format!("{closed}/new")).await;
        assert_eq!(refused, Err(Error::NoAuth), "{closed}");
    }
    assert_eq!(stranger.get_data(&path).await, Err(Error::NoAuth));
    for (node, is_allowed) in [("a", true), ("b", true), ("c", false)] {
        let created = create(&superuser, &format!("{path}/{node}")).await;
        assert_eq!(created.is_ok(), is_allowed, "{node}: {created:?}");
    }

    // Other clients' sessions write nothing meanwhile.
    let before = create(&superuser, "/before").await.expect("a node");
    maintain_nodes(&superuser, Some(&orders())).await.expect("nodes");
    let after = create(&superuser, "/after").await.expect("a node");
    assert_eq!(after, before + 1);

    let unlimited = UserNodes { nodes_max: None, ..orders() };
    maintain_nodes(&superuser, Some(&unlimited)).await.expect("nodes");
    create(&superuser, &format!("{path}/c")).await.expect("a node");
}
