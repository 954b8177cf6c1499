//! Applications of ZooKeeper against an ensemble of three, whose leader is killed in the meantime.
//!
//! `ZABRA_SERVER` names this project's binary, `APPLICATION_JARS` the directory with the jars of a
//! `pom.xml`, and `EXAMPLE_COMMANDS` has the book's commands for `examples/`. The cases `by_hand::*`
//! need the jars of their own POMs, and `clickhouse::*` need `S3_SERVER` and `ZOOKEEPER_CLASSPATH`.
//! Paths in this package are relative to its directory.

mod clickhouse;
mod examples;
mod process;

use harness::{Context, Ensemble, Outcome, Programs, suite};
use libtest_mimic::{Arguments, Trial};
use process::{Process, replace_leader, run_to_end};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs};

const CONFIG: &str = "tickTime=1000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\nextendedTypesEnabled=true\n";
/// Hadoop uses reflection on these packages.
const OPEN_PACKAGES: [&str; 4] = ["java.lang", "java.lang.reflect", "java.nio", "sun.nio.ch"];

type Case = fn(&mut Ensemble) -> Outcome;

/// Each case has a name, and the layout of its ensemble.
const CASES: [(&str, &str, Case); 11] = [
    ("recipes", "SSS", |ensemble| run_java(ensemble, "Recipes")),
    ("c_client", "SSS", run_c_client),
    ("examples", "SSS", examples::run),
    ("clickhouse::on_a_follower", "SSS", |ensemble| clickhouse::run_on(ensemble, "follower", &[])),
    ("clickhouse::on_the_leader_with_a_chroot_and_a_login", "SSS", |ensemble| {
        clickhouse::run_on(ensemble, "leader", &["--root=/team", "--identity=team:secret"])
    }),
    ("clickhouse::with_apaches_leader", "SSJ", clickhouse::run_mixed),
    ("clickhouse::with_apaches_follower", "SJS", clickhouse::run_mixed),
    ("by_hand::kafka", "SSS", |ensemble| run_java(ensemble, "Kafka")),
    ("by_hand::bookkeeper", "SSS", |ensemble| run_java(ensemble, "BookKeeper")),
    ("by_hand::solr", "SSS", |ensemble| run_java(ensemble, "Solr")),
    ("by_hand::hbase", "SSS", |ensemble| run_java(ensemble, "HBase")),
];

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Two ensembles at a time would disturb each other's timing.
    arguments.test_threads = Some(1);
    let trials =
        CASES.map(|(name, layout, case)| Trial::test(name, move || Ok(run_case(layout, case)?)));
    suite::run(&arguments, "Java, C and Python", trials.into())
}

fn run_case(layout: &str, case: Case) -> Outcome {
    let server = env::var("ZABRA_SERVER").context("ZABRA_SERVER")?;
    let programs =
        Programs { server: server.into(), classpath: env::var("ZOOKEEPER_CLASSPATH").ok() };
    let mut ensemble = Ensemble::start(&programs, layout, CONFIG)?;
    case(&mut ensemble).inspect_err(|_| {
        for member in &ensemble.members {
            eprintln!("{}", member.log_tail(20));
        }
    })
}

/// Runs a class in `java/`, with the connect string and a directory for its files as arguments.
fn run_java(ensemble: &mut Ensemble, class: &str) -> Outcome {
    let jars = env::var("APPLICATION_JARS").context("APPLICATION_JARS")?;
    let classes = ensemble.dir().join("classes");
    fs::create_dir(&classes).context(classes.display())?;
    let mut javac = Command::new("javac");
    javac.args(["-nowarn", "-cp", &format!("{jars}/*"), "-d"]).arg(&classes);
    run_to_end(javac.args([&format!("java/{class}.java"), "java/Program.java"]))?;
    // `java/` has the settings of the logger.
    let class_path = format!("{}:{jars}/*:java", classes.display());
    let mut java = Command::new("java");
    java.args(OPEN_PACKAGES.map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED")))
        .args(["-Xmx800m", "-XX:TieredStopAtLevel=1", "-cp", &class_path, class])
        .arg(ensemble.connect_string())
        .arg(ensemble.dir().join("application"));
    run_with_fail_overs(ensemble, &mut java)
}

fn run_c_client(ensemble: &mut Ensemble) -> Outcome {
    let program = ensemble.dir().join("client");
    let mut cc = Command::new("cc");
    cc.args(["-Wall", "-Werror", "-O1", "c/client.c", "-lzookeeper_mt", "-lpthread", "-o"]);
    run_to_end(cc.arg(&program))?;
    run_with_fail_overs(ensemble, Command::new(program).arg(ensemble.connect_string()))
}

/// Runs a program to its end. Whenever it prints `kill the leader`, the leader is replaced, and then
/// the program receives an empty line.
fn run_with_fail_overs(ensemble: &mut Ensemble, command: &mut Command) -> Outcome {
    let mut process = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
    let mut input = process.child.stdin.take().expect("a pipe");
    let output = process.child.stdout.take().expect("a pipe");
    for line in BufReader::new(output).lines() {
        let line = line.context("read the program's output")?;
        if line.trim() == "kill the leader" {
            replace_leader(ensemble)?;
            writeln!(input).context("answer the program")?;
        } else {
            println!("  {line}");
        }
    }
    process.wait_for_success()
}
