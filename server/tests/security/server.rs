//! The server under test.

use harness::{Client, Connect, Ensemble, Programs};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The class path of Apache ZooKeeper, if its server is tested in place of ours.
pub(crate) fn java() -> Option<String> {
    std::env::var("SECURITY_JAVA_CLASSPATH").ok()
}

/// Starts a server with the lines of `config` in its `zoo.cfg`.
pub(crate) fn start(config: &str) -> Ensemble {
    start_with_files(config, |_| ())
}

/// The same after `write_files` has written to the server's directory, which is `DIR` in `config`.
pub(crate) fn start_with_files(config: &str, write_files: impl FnOnce(&Path)) -> Ensemble {
    let classpath = java();
    let layout = if classpath.is_some() { "J" } else { "S" };
    let server = env!("CARGO_BIN_EXE_zabra").into();
    let programs = Programs { server, classpath };
    let mut ensemble = Ensemble::configure(&programs, layout, config).unwrap();
    let server = &mut ensemble.members[0];
    write_files(&server.dir);
    let jaas = config.lines().find(|line| line.starts_with("java.security"));
    if let Some(jaas) = jaas
        && server.is_java()
    {
        // Java reads this from system properties alone.
        let jaas = jaas.replace("DIR", &server.dir.display().to_string());
        server.options.push(format!("-D{jaas}"));
    }
    ensemble.start_all().unwrap();
    ensemble
}

/// Connects without TLS.
pub(crate) fn connect(server: &Ensemble) -> Client {
    Client::connect(server.members[0].client, &Connect::default()).unwrap()
}

/// Runs our server with a `zoo.cfg` that it refuses; returns the last line of its output and the
/// exit code. `DIR` stands for `dir` in `config` and in that line.
pub(crate) fn refusal(dir: &Path, config: &str) -> (String, Option<i32>) {
    let path = dir.display().to_string();
    let file = dir.join("zoo.cfg");
    let text = format!("dataDir=DIR/data\nclientPort=0\n{config}\n");
    fs::write(&file, text.replace("DIR", &path)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_zabra")).arg("run").arg(file).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).replace(&path, "DIR");
    let last = text.lines().last().unwrap_or_default().to_owned();
    (last, output.status.code())
}
