//! Java reads `jute.maxbuffer` only from its command line, and must never get a longer write.

use super::{Case, observer_master, swap_program};
use crate::connection::{expect, open, sync_and_find};
use harness::wire::{code, create_mode::PERSISTENT_SEQUENTIAL};
use harness::{Ensemble, Outcome, Server};

/// With a delay of -1, a member that is down always counts as Apache's.
const CONFIG: &str = "jute.maxbuffer=8388608\nkeyedPasswordsDelayMs=3600000\n";

pub(super) fn cases() -> Vec<Case> {
    [
        Case::new("large writes are refused while Java is a member".into(), "JSS", follower)
            .short(),
        Case::new("large writes follow the option of Java's follower".into(), "JS", with_option),
        Case::new("large writes follow the option of Java's leader".into(), "SJ", with_option),
        Case::new("large writes are not relayed to Java's leader".into(), "SJs", relayed),
    ]
    .map(|case| case.with_config(CONFIG))
    .into()
}

/// Also checks that the connection survives.
fn write(server: &Server, megabytes: usize, expected: i32) -> Outcome {
    let mut client = open(server)?;
    let created = client.create("/large", &vec![0; megabytes * 1_000_000], PERSISTENT_SEQUENTIAL);
    expect(server, &format!("a write of {megabytes} MB"), created, expected)?;
    expect(server, "close", client.close(), code::OK)
}

/// Restarts the other members while the first one is down.
fn restart_without_first(ensemble: &mut Ensemble) -> Outcome {
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[1..].iter_mut().try_for_each(Server::start)?;
    ensemble.wait_until_all_serve()
}

async fn follower(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    write(&ensemble.members[1], 1, code::OK)?;
    write(&ensemble.members[1], 3, code::BAD_ARGUMENTS)?;
    ensemble.members[2].wait_for_line(&["refusing a request", "-Djute.maxbuffer"])?;
    ensemble.members[0].kill();
    write(&ensemble.members[2], 3, code::BAD_ARGUMENTS)?;
    restart_without_first(ensemble)?;
    write(&ensemble.members[2], 3, code::BAD_ARGUMENTS)?;

    swap_program(&mut ensemble.members[0])?;
    ensemble.start_all()?;
    ensemble.members[ensemble.leader()?].wait_for_line(&["all members can check keyed"])?;
    write(&ensemble.members[2], 3, code::OK)?;
    restart_without_first(ensemble)?;
    write(&ensemble.members[2], 3, code::OK)?;
    Ok("refused until Java was replaced".into())
}

async fn relayed(ensemble: &mut Ensemble) -> Outcome<String> {
    observer_master::configure(ensemble)?;
    ensemble.start_led_by_the_last_voter()?;
    if ensemble.members[0].metric("zk_synced_observers")? != 1 {
        return Err("the observer does not learn from the follower".into());
    }
    write(&ensemble.members[2], 3, code::BAD_ARGUMENTS)?;
    write(&ensemble.members[2], 1, code::OK)?;
    Ok("refused by the observer".into())
}

async fn with_option(ensemble: &mut Ensemble) -> Outcome<String> {
    for server in &mut ensemble.members {
        server.options.push("-Djute.maxbuffer=4000000".into());
    }
    ensemble.start_all()?;
    for server in ensemble.members.iter().filter(|server| !server.is_java()) {
        write(server, 5, code::BAD_ARGUMENTS)?;
        write(server, 3, code::OK)?;
    }
    for server in &ensemble.members {
        expect(server, "exists", sync_and_find(&mut open(server)?, "/large0000000000"), code::OK)?;
    }
    Ok("3 MB written, 5 MB refused".into())
}
