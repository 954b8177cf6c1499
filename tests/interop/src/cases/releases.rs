//! Older releases of Apache ZooKeeper, as members and as a client.

use super::Case;
use super::migration::next_to_swap;
use super::reconfiguration::{reconfigure, server_line};
use crate::client::connect;
use crate::connection::{expect, open, sync_and_find};
use crate::load::LongSession;
use crate::tree::assert_equal_trees_except;
use harness::wire::{code, create_mode::PERSISTENT, op};
use harness::{
    Client, Connect, Context, Encoder, Ensemble, Outcome, PATIENCE, Program, Programs, Server,
    Writers, wait_until,
};
use std::process::Command;
use std::time::Duration;
use zookeeper_client::{Acls, CreateMode, MultiWriteResult};

/// `cargo xtask test full` downloads the same ones.
const RELEASES: &str = include_str!("../../releases.txt");

const LIMITS: &str = "standaloneEnabled=true\nsessionWatchMaxBytes=4096\n\
    limit.a.path=/watches\nlimit.a.watchesPerSession=1\n\
    limit.b.path=/children\nlimit.b.children=1\n\
    limit.c.path=/rate\nlimit.c.requestsPerSecond=1\n";

pub(super) fn cases() -> Vec<Case> {
    let migrations = RELEASES.lines().map(|release| {
        let test = async move |ensemble: &mut Ensemble| migrate(ensemble, release).await;
        Case::new(format!("release {release}: migration and back"), "JJJ", test)
            .with_config("snapCount=400\n")
    });
    let others = [
        Case::new(
            "release 3.4.14: a follower gets no newer operation".into(),
            "JS",
            newer_operations,
        ),
        Case::new(
            "release 3.4.14: a leader gets no newer operation".into(),
            "SJ",
            newer_operations,
        ),
        Case::new("release 3.4.14: a client knows the errors of limits".into(), "S", old_client)
            .with_config(LIMITS),
        Case::new("release 3.6.3: a multi with create2 is applied".into(), "JS", create2_in_multi),
        Case::new("release 3.9.3: a leader passes on no gap".into(), "SSSSJ", gap)
            .with_config("maxSessionTimeout=600000\n"),
        Case::new(
            "release 3.9.3: a former observer sends its snapshot".into(),
            "SSj",
            former_observer,
        )
        .with_config("reconfigEnabled=true\nskipACL=yes\n"),
    ];
    migrations.chain(others).collect()
}

fn classpath(release: &str) -> Outcome<String> {
    let name = format!("ZOOKEEPER_CLASSPATH_{}", release.replace('.', "_"));
    std::env::var(&name).context(format!("{name}, which `cargo xtask test full` sets"))
}

pub(super) fn use_release(ensemble: &mut Ensemble, release: &str) -> Outcome<Program> {
    let program = Program::Java(classpath(release)?);
    for server in ensemble.members.iter_mut().filter(|server| server.is_java()) {
        server.program = program.clone();
    }
    Ok(program)
}

async fn migrate(ensemble: &mut Ensemble, release: &str) -> Outcome<String> {
    let java = use_release(ensemble, release)?;
    ensemble.start_all()?;
    let sessions = LongSession::open(ensemble, 0..6).await?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(10))?;
    for (to_java, program) in [(false, Programs::from_env()?.by_letter('S')?), (true, java)] {
        while let Some(index) = next_to_swap(ensemble, to_java)? {
            ensemble.members[index].stop()?;
            ensemble.members[index].program = program.clone();
            ensemble.start_all()?;
            LongSession::assert_alive(&sessions).await?;
        }
    }
    let report = writers.stop()?;
    report.check_all(ensemble)?;
    // 3.4 has /zookeeper/config only if it starts from a later server's snapshot.
    let skipped = release.starts_with("3.4.").then_some("/zookeeper");
    let nodes = assert_equal_trees_except(ensemble, skipped.as_slice()).await?;
    Ok(format!("{report}; {nodes} nodes equal"))
}

/// Of two members, both must acknowledge each write.
async fn newer_operations(ensemble: &mut Ensemble) -> Outcome<String> {
    use_release(ensemble, "3.4.14")?;
    ensemble.start_all()?;
    let ours = ensemble.members.iter().find(|server| !server.is_java()).ok_or("all run Java")?;
    let mut client = open(ours)?;
    for (op, flags) in [(op::CREATE2, 0), (op::CREATE_CONTAINER, 4), (op::CREATE_TTL, 5)] {
        let (mut single, mut multi) = (Encoder::default(), Encoder::default());
        single.string("/node").buffer(b"").open_acl().int(flags);
        if op == op::CREATE_TTL {
            single.long(60_000);
        }
        multi.multi_header(op).0.extend(&single.0);
        for (outer, body) in [(op, &single.0), (op::MULTI, &multi.multi_end().0)] {
            let error = client.ask(outer, body).map(|reply| reply.error);
            expect(ours, &format!("operation {op} as {outer}"), error, code::UNIMPLEMENTED)?;
        }
    }
    expect(ours, "create", client.create("/node", b"", PERSISTENT), code::OK)?;
    find_everywhere(ensemble, "/node")?;
    Ok("all refused".into())
}

/// Java applies one multi as a follower, and reads another from a log that was written without it.
async fn create2_in_multi(ensemble: &mut Ensemble) -> Outcome<String> {
    let java = use_release(ensemble, "3.6.3")?;
    ensemble.start_led_by_the_last_voter()?;
    for (path, next) in [("/mixed", Programs::from_env()?.by_letter('S')?), ("/ours", java)] {
        let client = connect(ensemble.members[1].client).await?;
        let mut multi = client.new_multi_writer();
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        multi.add_create(path, b"x", &options).context(path)?;
        match &multi.commit().await.context(path)?[..] {
            [MultiWriteResult::Create { stat, .. }] if stat.data_length == 1 => {}
            results => return Err(format!("no stat of {path} in {results:?}")),
        }
        find_everywhere(ensemble, path)?;
        ensemble.members[0].kill();
        ensemble.members[0].program = next;
        ensemble.start_all()?;
        find_everywhere(ensemble, path)?;
    }
    Ok("both applied".into())
}

fn find_everywhere(ensemble: &Ensemble, path: &str) -> Outcome {
    let find =
        |server: &Server| expect(server, path, sync_and_find(&mut open(server)?, path), code::OK);
    ensemble.members.iter().try_for_each(find)
}

async fn old_client(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_all()?;
    let (server, source) = (&ensemble.members[0], ensemble.dir().join("ExceedLimits.java"));
    std::fs::write(&source, include_str!("ExceedLimits.java")).context(source.display())?;
    // From Java 14 on, this client looks up a garbled name (`StaticHostProvider.java` getHostString).
    let hosts = ensemble.dir().join("hosts");
    std::fs::write(&hosts, "127.0.0.1 localhost 127.0.0.1/<unresolved>\n")
        .context(hosts.display())?;
    let mut java = Command::new("java");
    java.arg(format!("-Djdk.net.hosts.file={}", hosts.display()));
    java.args(["-cp", &classpath("3.4.14")?]).arg(source).arg(server.client.to_string());
    let output = java.output().context("java")?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    for reaction_and_key in [
        ["refusing", "children"],
        ["delaying", "requestsPerSecond"],
        ["closing", "watchesPerSession"],
        ["closing", "sessionWatchMaxBytes"],
    ] {
        server.wait_for_line(&reaction_and_key)?;
    }
    match server.metric("zk_requests_over_limit")? {
        2 => Ok("2 refusals".into()),
        count => Err(format!("{server} counts {count} of 2 refusals")),
    }
}

/// ZOOKEEPER-4925: Java receives a write in a DIFF, leads, and omits the write from its own DIFF.
async fn gap(ensemble: &mut Ensemble) -> Outcome<String> {
    let (late, java) = (0, 4);
    use_release(ensemble, "3.9.3")?;
    ensemble.members[1..java].iter_mut().try_for_each(Server::start)?;
    let leader = ensemble.leader()?;
    ensemble.start_all()?;
    // A session's expiry would be a write after the gap.
    let request = Connect::new_session(Duration::from_secs(600));
    let mut client =
        Client::connect(ensemble.members[leader].client, &request).context("connect")?;
    expect(
        &ensemble.members[leader],
        "create",
        client.create("/before", b"", PERSISTENT),
        code::OK,
    )?;
    for index in [late, java] {
        let server = &mut ensemble.members[index];
        wait_until("/before in the log", PATIENCE, || server.find_log_with(b"/before").is_some())?;
        server.kill();
    }
    expect(&ensemble.members[leader], "create", client.create("/gap", b"", PERSISTENT), code::OK)?;
    ensemble.members[java].start()?;
    ensemble.wait_until_all_serve()?;
    ensemble.members[leader].kill();
    ensemble.members[java].wait_for_mode("leader")?;
    ensemble.start_all()?;
    find_everywhere(ensemble, "/gap")?;
    Ok("no write lost".into())
}

/// Java caches what it receives in a DIFF as an observer under the zxid -1. As the leader, it then
/// takes its cache for the whole history.
async fn former_observer(ensemble: &mut Ensemble) -> Outcome<String> {
    let java = 2;
    let create = |server: &Server, path| {
        expect(server, "create", open(server)?.create(path, b"", PERSISTENT), code::OK)
    };
    use_release(ensemble, "3.9.3")?;
    ensemble.start_all()?;
    let leader = ensemble.leader()?;
    ensemble.members[java].kill();
    create(&ensemble.members[leader], "/observed")?;
    ensemble.start_all()?;
    let voter = server_line(&ensemble.members[java], "participant");
    reconfigure(&ensemble.connect_string(), &[&voter], &[]).await?;
    ensemble.members[java].wait_for_mode("follower")?;
    // With the newest write, Java wins the election.
    ensemble.members[1 - leader].kill();
    create(&ensemble.members[leader], "/newest")?;
    ensemble.members[leader].kill();
    ensemble.members[1 - leader].start()?;
    ensemble.members[java].wait_for_mode("leader")?;
    let emptied = &ensemble.members[leader];
    std::fs::remove_dir_all(emptied.dir.join("data/version-2")).context(emptied)?;
    ensemble.start_all()?;
    find_everywhere(ensemble, "/observed")?;
    Ok("the empty member has all nodes".into())
}
