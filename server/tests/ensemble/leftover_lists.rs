//! A file with a list of members counts only if the configuration names it, or the data confirms it.

use crate::ensemble::clients::{connect, create, has_node};
use crate::ensemble::configure;
use harness::{Ensemble, Server};
use std::fs;

/// Three members whose zoo.cfg has `dynamicConfigFile=list`. With `in_file`, their lines are in that file.
fn with_unversioned_name(config: &str, in_file: bool) -> Ensemble {
    let config = format!("standaloneEnabled=false\ndynamicConfigFile=DIR/list\n{config}");
    let ensemble = configure("SSS", &config);
    if !in_file {
        return ensemble;
    }
    for member in &ensemble.members {
        let edited = member.edit_config(|text| {
            let (servers, rest): (Vec<_>, Vec<_>) =
                text.lines().partition(|line| line.starts_with("server."));
            fs::write(member.dir.join("list"), servers.join("\n")).unwrap();
            rest.join("\n") + "\n"
        });
        edited.unwrap();
    }
    ensemble
}

/// Writes the file that an ensemble of this member alone has left.
fn leave_file(member: &Server, version: &str) {
    let (id, quorum, election) = (member.id, member.quorum_port, member.election_port);
    let line = format!("server.{id}=127.0.0.1:{quorum}:{election}:participant");
    fs::write(member.dir.join(format!("list.{version}")), line).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_ignores_a_list_that_its_configuration_has_replaced() {
    for (config, in_file, version) in [
        ("", true, "100000000"),
        ("", true, "100000005"),
        ("reconfigEnabled=true\n", true, "100000000"),
        ("", false, "100000000"),
    ] {
        let mut ensemble = with_unversioned_name(config, in_file);
        leave_file(&ensemble.members[0], version);
        ensemble.start_all().unwrap();
        create(&connect(ensemble.members[0].client).await, "/lock", b"").await;
        assert!(has_node(&ensemble.members[1], "/lock").await, "{config} {in_file} {version}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_does_not_start_with_a_reconfiguration_that_its_data_lacks() {
    for (config, in_file) in [("reconfigEnabled=true\n", true), ("", false)] {
        let mut ensemble = with_unversioned_name("", in_file);
        ensemble.start_all().unwrap();
        create(&connect(ensemble.members[0].client).await, "/lock", b"").await;
        let member = &mut ensemble.members[0];
        member.kill();
        member.edit_config(|text| text + config).unwrap();
        // Before and after the end of the data.
        for version in ["100000001", "7f00000001"] {
            leave_file(member, version);
            member.start().unwrap();
            member.wait_until_it_serves().unwrap_err();
            member.wait_for_line(&[version, "does not confirm it"]).unwrap();
            member.kill();
            fs::remove_file(member.dir.join(format!("list.{version}"))).unwrap();
        }
        ensemble.start_all().unwrap();
        assert!(has_node(&ensemble.members[0], "/lock").await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_list_that_an_edit_has_replaced_does_not_return_with_reconfig_enabled() {
    let mut ensemble = with_unversioned_name("", false);
    leave_file(&ensemble.members[0], "100000000");
    ensemble.start_all().unwrap();
    ensemble.restart_each_with("#", "reconfigEnabled=true\n").unwrap();
    let client = connect(ensemble.members[0].client).await;
    let (config, _) = client.get_data("/zookeeper/config").await.unwrap();
    assert_eq!(String::from_utf8(config).unwrap().matches("server.").count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ensemble_that_has_served_without_the_transaction_of_its_list_starts_again() {
    let mut ensemble = with_unversioned_name("reconfigEnabled=true\n", false);
    for member in &ensemble.members {
        let edited = member.edit_config(|text| {
            let servers = Vec::from_iter(text.lines().filter(|line| line.starts_with("server.")));
            fs::write(member.dir.join("list.100000002"), servers.join("\n")).unwrap();
            text + "server.4=127.0.0.1:1:2:observer\n"
        });
        edited.unwrap();
    }
    ensemble.start_all().unwrap();
    for (index, member) in ensemble.members.iter().enumerate() {
        create(&connect(member.client).await, &format!("/{index}"), b"").await;
        member.wait_for_line(&["snapshot written"]).unwrap();
    }
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.start_all().unwrap();
}
