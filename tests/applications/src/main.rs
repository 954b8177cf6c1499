//! Applications of ZooKeeper against an ensemble of three, whose leader is killed in the meantime.
//!
//! `ZABRA_SERVER` names this project's binary, and `EXAMPLE_COMMANDS` has the book's commands for
//! `examples/`. A class such as `HBase` needs the directory with its jars in `HBASE_JARS`, and
//! `PINOT_JDK` has the programs of an older Java. `clickhouse::*`
//! need `S3_SERVER` and `ZOOKEEPER_CLASSPATH`. `LAYOUT=JJJ` runs a case on Apache's servers instead,
//! unless it uses the tools.
//! Paths in this package are relative to its directory.

mod clickhouse;
mod examples;
mod process;
mod production;
mod undo;

use harness::{Context, Ensemble, Kdc, Outcome, Programs, suite};
use libtest_mimic::{Arguments, Trial};
use process::{Process, replace_leader, restart_each_member, run_to_end};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output, Stdio};
use std::{env, fs};

const CONFIG: &str = "tickTime=1000\ninitLimit=10\nsyncLimit=5\nmaxSessionTimeout=120000\n\
                      admin.enableServer=false\nextendedTypesEnabled=true\n";
/// Hadoop and Flink use reflection on these packages.
const OPEN_PACKAGES: [&str; 6] = [
    "java.base/java.util",
    "java.base/java.lang",
    "java.base/java.lang.reflect",
    "java.base/java.nio",
    "java.base/sun.nio.ch",
    "java.security.jgss/sun.security.krb5",
];

type Case = fn(&mut Ensemble) -> Outcome;

/// Each case has a name, and the layout of its ensemble.
const CASES: [(&str, &str, Case); 17] = [
    ("recipes", "SSS", |ensemble| run_java(ensemble, "Recipes")),
    ("c_client", "SSS", run_c_client),
    ("examples", "SSS", examples::run),
    ("test_suites", "S", |_| run_test_suites()),
    ("clickhouse::on_a_follower", "SSS", |ensemble| clickhouse::run_on(ensemble, "follower", &[])),
    ("clickhouse::on_the_leader_with_a_chroot_and_a_login", "SSS", |ensemble| {
        clickhouse::run_on(ensemble, "leader", &["--root=/team", "--identity=team:secret"])
    }),
    ("clickhouse::with_apaches_leader", "SSJ", clickhouse::run_mixed),
    ("clickhouse::with_apaches_follower", "SJS", clickhouse::run_mixed),
    ("clickhouse::with_tls_and_a_login", "SSS", clickhouse::run_secured),
    ("clickhouse::replicas", "SSS", clickhouse::run_replicas),
    ("kafka", "SSS", |ensemble| {
        undo::enable(ensemble)?;
        run_java(ensemble, "Kafka")
    }),
    ("long::bookkeeper", "SSS", |ensemble| run_java(ensemble, "BookKeeper")),
    ("solr", "SSS", |ensemble| {
        let access = production::require_login(ensemble, "solr")?;
        let options = [access.java_options()?, vec!["-Daccident=true".to_owned()]].concat();
        run_java_with(ensemble, "Solr", &access.connect_string, &options)
    }),
    ("pinot", "SSS", |ensemble| {
        let access = production::require_login(ensemble, "pinot")?;
        run_java_with(ensemble, "Pinot", &access.connect_string, &access.java_options()?)
    }),
    ("hbase", "SSS", run_hbase),
    ("long::hadoop", "SSS", |ensemble| run_java(ensemble, "Hadoop")),
    ("long::flink", "SSS", |ensemble| run_java(ensemble, "Flink")),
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
    let layout = env::var("LAYOUT").unwrap_or_else(|_| layout.to_owned());
    let mut ensemble = Ensemble::start(&programs, &layout, CONFIG)?;
    case(&mut ensemble).inspect_err(|_| {
        for member in &ensemble.members {
            eprintln!("{}", member.log_tail(20));
        }
    })
}

fn run_java(ensemble: &mut Ensemble, class: &str) -> Outcome {
    run_java_with(ensemble, class, &ensemble.connect_string(), &[])
}

/// With TLS and Kerberos, in a realm that has only the cipher that FreeIPA prefers.
fn run_hbase(ensemble: &mut Ensemble) -> Outcome {
    let kdc = Kdc::start_with_cipher("EXAMPLE.COM", "aes256-cts-hmac-sha384-192")?;
    let options = |section: &str, principal: &str| -> Outcome<Vec<String>> {
        let (keytab, jaas) =
            (kdc.add_principals(section, &[principal])?, kdc.path(&format!("{section}.jaas")));
        let text = format!(
            "{section} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
             storeKey=true keyTab={keytab:?} principal={principal:?}; }};"
        );
        fs::write(&jaas, text).context(jaas.display())?;
        Ok(vec![
            format!("-Djava.security.auth.login.config={}", jaas.display()),
            format!("-Djava.security.krb5.conf={}", kdc.path("krb5.conf").display()),
        ])
    };
    let server_options = options("Server", "zookeeper/localhost")?;
    for member in &mut ensemble.members {
        member.options.extend(server_options.clone());
    }
    for member in &ensemble.members {
        member.edit_config(|text| {
            text + "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
            kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true\n"
        })?;
    }
    let access = production::require_login(ensemble, "unused")?;
    let mut options = [options("Client", "hbase/localhost")?, access.java_options()?].concat();
    // As the page says for Kerberos.
    options.pop();
    run_java_with(ensemble, "HBase", &access.connect_string, &options)
}

/// The programs in `examples/testing`. Each starts its own server.
fn run_test_suites() -> Outcome {
    let variable = |name| env::var(name).context(name);
    let programs = Path::new(&variable("ZABRA_SERVER")?).with_file_name("");
    let path = format!("{}:{}", programs.display(), variable("PATH")?);
    let (jars, python) = (variable("RECIPES_JARS")? + "/*", variable("KAZOO_PYTHON")?);
    for line in [
        &["java", "-cp", &jars, "TestServer.java"][..],
        &[&python, "-B", "-m", "unittest"],
        &["go", "test", "-count=1"],
    ] {
        run_to_end(
            Command::new(line[0])
                .args(&line[1..])
                .env("PATH", &path)
                .current_dir("../../examples/testing"),
        )?;
    }
    Ok(())
}

/// Runs a class in `java/`, with the connect string and a directory for its files as arguments.
fn run_java_with(
    ensemble: &mut Ensemble,
    class: &str,
    connect_string: &str,
    options: &[String],
) -> Outcome {
    let variable = format!("{}_JARS", class.to_uppercase());
    let jars = env::var(&variable).context(variable)?;
    let classes = ensemble.dir().join("classes");
    fs::create_dir(&classes).context(classes.display())?;
    let jdk = PathBuf::from(env::var(format!("{}_JDK", class.to_uppercase())).unwrap_or_default());
    let mut javac = Command::new(jdk.join("javac"));
    javac.args(["-nowarn", "-cp", &format!("{jars}/*"), "-d"]).arg(&classes);
    run_to_end(javac.args([&format!("java/{class}.java"), "java/Program.java"]))?;
    // `java/` has the settings of the logger.
    let class_path = format!("{}:{jars}/*:java", classes.display());
    let mut java = Command::new(jdk.join("java"));
    java.args(OPEN_PACKAGES.map(|package| format!("--add-opens={package}=ALL-UNNAMED")))
        .args(options)
        .args(["-Xmx800m", "-XX:TieredStopAtLevel=1", "-cp", &class_path, class])
        .arg(connect_string)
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

/// Runs a program to its end. Whenever it prints the name of a fault, that fault happens, and then the
/// program receives an empty line. For `zabra ARGUMENTS` and `undo PATH`, it receives the tool's exit code.
fn run_with_fail_overs(ensemble: &mut Ensemble, command: &mut Command) -> Outcome {
    let mut process = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
    let mut input = process.child.stdin.take().expect("a pipe");
    let output = process.child.stdout.take().expect("a pipe");
    for line in BufReader::new(output).lines() {
        let line = line.context("read the program's output")?;
        let exit_code = |output: Output| output.status.code().unwrap_or(-1).to_string();
        let answer = match (line.trim(), line.split_once(' ')) {
            ("kill the leader", _) => replace_leader(ensemble).map(|()| String::new())?,
            ("restart each member", _) => restart_each_member(ensemble).map(|()| String::new())?,
            (_, Some(("zabra", arguments))) => exit_code(undo::run_tool(ensemble, arguments)?),
            (_, Some(("undo", path))) => exit_code(undo::follow_first_advice(ensemble, path)?),
            _ => {
                println!("  {line}");
                continue;
            }
        };
        writeln!(input, "{answer}").context("answer the program")?;
    }
    process.wait_for_success()
}
