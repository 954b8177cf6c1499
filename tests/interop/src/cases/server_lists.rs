//! Members whose lists of servers differ from the leader's.

use super::reconfiguration::{reconfigure, server_line};
use super::{Case, swap_program};
use crate::client::{connect, ensure};
use harness::{Context, Ensemble, Outcome, Server};
use std::fs;

const RECONFIGURABLE: &str = "reconfigEnabled=true\nskipACL=yes\n";

pub(super) fn cases() -> Vec<Case> {
    let adoption = |name: &str, config| {
        let test =
            async move |ensemble: &mut Ensemble| adopt(ensemble, config == RECONFIGURABLE).await;
        Case::new(format!("server list of the operator, {name}"), "JJJ", test).with_config(config)
    };
    vec![
        adoption("after a reconfig", RECONFIGURABLE),
        adoption("without reconfigEnabled", ""),
        Case::new("server list with a wildcard".into(), "SSJ", wildcard)
            .with_config(RECONFIGURABLE),
        Case::new("server list with our leader's wildcard".into(), "JJS", own_wildcard)
            .with_config(RECONFIGURABLE),
    ]
}

/// Two members move in and back, one on Java's data and one on an empty disk. Neither program sees
/// the other's configuration files.
async fn adopt(ensemble: &mut Ensemble, reconfigures: bool) -> Outcome<String> {
    let read = |server: &Server| fs::read_to_string(server.dir.join("zoo.cfg")).context(server);
    let lines: Vec<_> =
        ensemble.members.iter().map(|member| server_line(member, "participant")).collect();
    ensemble.start_led_by_the_last_voter()?;
    if reconfigures {
        let lines: Vec<_> = lines.iter().map(String::as_str).collect();
        reconfigure(&ensemble.connect_string(), &lines, &[]).await?;
    }
    ensure(&connect(ensemble.connect_string()).await?, "/before").await?;
    let mut java_files = Vec::new();
    for index in 0..2 {
        let server = &mut ensemble.members[index];
        server.stop()?;
        java_files.push(read(server)?);
        let data = server.dir.join("data");
        server.edit_config(|text| {
            let is_list = |line: &str| line.starts_with("server.") || line.starts_with("dynamic");
            let kept: Vec<_> = text.lines().filter(|line| !is_list(line)).collect();
            let (kept, lines, data) = (kept.join("\n"), lines.join("\n"), data.display());
            format!("{kept}\n{lines}\ndynamicConfigFile={data}/membership.dynamic\ndb.autocreate=false\n")
        })?;
        if index == 1 {
            fs::remove_dir_all(data.join("version-2")).context(&server)?;
        }
        swap_program(server)?;
        ensemble.start_all()?;
    }
    ensemble.elect(1)?;
    ensure(&connect(ensemble.connect_string()).await?, "/before/after").await?;
    for (index, zoo_cfg) in java_files.into_iter().enumerate() {
        let server = &mut ensemble.members[index];
        server.stop()?;
        server.edit_config(|_| zoo_cfg)?;
        swap_program(server)?;
        ensemble.start_all()?;
        // While one of ours remains, Java's leader must accept its version of the configuration.
        if index == 0 {
            ensemble.elect(0)?;
        }
    }
    for server in &ensemble.members {
        connect(server.client).await?.get_data("/before/after").await.context(server)?;
    }
    Ok("moved in and back".into())
}

/// Java's leader sends its own list to the others, which must keep the host that they know.
async fn wildcard(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.members.iter().try_for_each(Server::list_itself_by_wildcard)?;
    ensemble.start_led_by_the_last_voter()?;
    ensemble.members[0].stop()?;
    ensemble.start_all()?;
    for server in &ensemble.members[..2] {
        let (config, stat) = connect(server.client).await?.get_config().await.context(server)?;
        let config = String::from_utf8_lossy(&config);
        if stat.mzxid == 0 || config.contains("=0.0.0.0") {
            return Err(format!("{server} has the configuration {config}"));
        }
    }
    Ok("the wildcard was replaced".into())
}

/// Java's followers would store the wildcard if our leader gave its list a version.
async fn own_wildcard(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.members[2].list_itself_by_wildcard()?;
    ensemble.start_led_by_the_last_voter()?;
    for server in &ensemble.members[..2] {
        let zoo_cfg = fs::read_to_string(server.dir.join("zoo.cfg")).context(server)?;
        if zoo_cfg.contains("dynamicConfigFile") {
            return Err(format!("{server} has stored the leader's list"));
        }
    }
    Ok("each member kept its list".into())
}
