//! Members find each other at new addresses, behind proxies and through firewalls.

use super::run::Run;
use harness::{Outcome, PATIENCE, Server, wait_for};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::network::Host;
use std::time::{Duration, Instant};

/// How long the name server returns old addresses.
const STALE: Duration = Duration::from_millis(1_500);
/// Longer than the timeout of an election connection plus the usual lifetime of its address.
const LONG_PARTITION: Duration = Duration::from_secs(15);

/// A follower gets a new address; then the leader, while the others know only its old one; then all
/// members, two of which swap theirs.
pub(crate) fn run(environment: &Environment) -> Outcome<String> {
    let mut run = Run::start(environment)?;
    let leader = run.ensemble.leader()?;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);

    run.ensemble.members[one].kill();
    let started = Instant::now();
    move_members(&mut run, &[(one, Host(20))])?;
    run.ensemble.write_all_hosts()?;
    run.ensemble.start_all()?;
    wait_until_it_serves(&run, one)?;
    let follower_served = started.elapsed();

    run.ensemble.members[leader].kill();
    let started = Instant::now();
    move_members(&mut run, &[(leader, Host(21))])?;
    run.ensemble.write_hosts(leader)?;
    run.ensemble.start_all()?;
    run.workload.wait_for_write()?;
    std::thread::sleep(STALE.saturating_sub(started.elapsed()));
    run.ensemble.write_all_hosts()?;
    wait_until_it_serves(&run, leader)?;
    let leader_served = started.elapsed();

    run.ensemble.members.iter_mut().for_each(Server::kill);
    let started = Instant::now();
    // No two members may have the same address at any time.
    let (of_one, of_other) = (run.ensemble.network.host(one), run.ensemble.network.host(other));
    move_members(
        &mut run,
        &[(other, Host(22)), (leader, Host(23)), (one, of_other), (other, of_one)],
    )?;
    run.ensemble.write_all_hosts()?;
    run.ensemble.start_all()?;
    run.workload.wait_for_write()?;
    let wrote = started.elapsed();
    (0..3).try_for_each(|member| wait_until_it_serves(&run, member))?;
    let all_served = started.elapsed();

    let report = run.finish(environment, "addresses")?;
    Ok(format!(
        "a follower served after {follower_served:.1?}, a leader after {leader_served:.1?} with \
         stale names for {STALE:.1?}; with all moved, next write after {wrote:.1?}, all served after \
         {all_served:.1?}; {report}"
    ))
}

/// All members start behind proxies, and then lose their leader.
pub(crate) fn behind_proxies(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start(environment, "SSS")?;
    let proxy = ensemble.network.hide_source_addresses()?;
    ensemble
        .restart_with(&format!("quorum.allowedAddresses={proxy}\n"))
        .and_then(|()| fail_over(&mut ensemble))
        .map_err(|error| format!("{error}\n{}", ensemble.explain("proxies")))
}

/// The leader dies after a firewall has expired the idle election connections.
pub(crate) fn behind_firewalls(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start(environment, "SSS")?;
    ensemble.network.expire_election_connections()?;
    fail_over(&mut ensemble).map_err(|error| format!("{error}\n{}", ensemble.explain("firewalls")))
}

/// A partition outlasts the election connections, and heals while no name resolves to a member.
/// Only members with a login or TLS trust a former address.
pub(crate) fn without_dns(environment: &Environment) -> Outcome<String> {
    const JAAS: &str = r#"
        QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_member="test"; };
        QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="member" password="test"; };"#;
    let mut ensemble = Ensemble::start(environment, "SSS")?;
    let jaas = ensemble.dir().join("jaas.conf");
    std::fs::write(&jaas, JAAS).map_err(|error| error.to_string())?;
    ensemble.restart_with(&format!(
        "java.security.auth.login.config={}\nquorum.auth.enableSasl=true\n\
         quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n",
        jaas.display()
    ))?;
    ensemble.write_wrong_hosts()?;
    ensemble.network.set_faults(&ensemble.partition(|_, _| true), 0)?;
    std::thread::sleep(LONG_PARTITION);
    ensemble.network.heal()?;
    let healed = Instant::now();
    ensemble
        .wait_until_all_serve()
        .map_err(|error| format!("{error}\n{}", ensemble.explain("dns")))?;
    Ok(format!("all served after {:.1?}", healed.elapsed()))
}

fn fail_over(ensemble: &mut Ensemble) -> Outcome<String> {
    let leader = ensemble.leader()?;
    ensemble.members[leader].kill();
    let started = Instant::now();
    ensemble.leader_except(leader)?;
    let elected = started.elapsed();
    ensemble.start_all()?;
    ensemble.wait_until_all_serve()?;
    Ok(format!("a new leader after {elected:.1?}"))
}

fn move_members(run: &mut Run, moves: &[(usize, Host)]) -> Outcome {
    for (member, host) in moves {
        run.ensemble.move_member(*member, *host)?;
    }
    run.workload.set_members(run.ensemble.client_addresses());
    Ok(())
}

fn wait_until_it_serves(run: &Run, member: usize) -> Outcome {
    wait_for("the member to serve at its new address", PATIENCE, || {
        run.ensemble.mode(member).map(drop)
    })
}
