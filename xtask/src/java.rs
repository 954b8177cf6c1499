//! Downloads the jars of Apache ZooKeeper, Curator and applications for tests.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

const SERVER_POM: &str = "tests/interop/pom.xml";

/// The class path of Apache ZooKeeper's server.
pub(crate) fn classpath(project: &Project, progress: &Progress) -> Result<OsString> {
    let jars = jars(project, progress, SERVER_POM, &[], "Apache ZooKeeper")?;
    Ok(jars.join("*").into_os_string())
}

/// The class path of an older release of Apache ZooKeeper's server, such as `3.7.1`. Its provider
/// for Prometheus is that of 3.9, and does not load before 3.8.
pub(crate) fn release_classpath(
    project: &Project,
    progress: &Progress,
    release: &str,
) -> Result<OsString> {
    let options = [format!("-Dserver.version={release}")];
    let name = format!("Apache ZooKeeper {release}");
    Ok(jars(project, progress, SERVER_POM, &options, &name)?.join("*").into_os_string())
}

/// The directory of Curator's jars.
pub(crate) fn curator_jars(project: &Project, progress: &Progress) -> Result<PathBuf> {
    jars(project, progress, "tests/applications/pom.xml", &[], "Curator")
}

/// The directory of the jars of Curator's own tests.
pub(crate) fn curator_test_jars(project: &Project, progress: &Progress) -> Result<PathBuf> {
    jars(project, progress, "tests/suites/curator/pom.xml", &[], "Curator's tests")
}

/// The directory of the jars of Curator 5.2, which Hadoop 3.4 has.
pub(crate) fn old_curator_jars(project: &Project, progress: &Progress) -> Result<PathBuf> {
    let options = ["-Dcurator.version=5.2.0".to_owned()];
    jars(project, progress, "tests/applications/pom.xml", &options, "Curator 5.2")
}

/// The directory of the jars of a directory in `tests/applications`, such as `solr`.
pub(crate) fn application_jars(
    project: &Project,
    progress: &Progress,
    name: &str,
) -> Result<PathBuf> {
    jars(project, progress, &format!("tests/applications/{name}/pom.xml"), &[], name)
}

/// The directory of the jars in a POM. Downloads them unless they are in the cache.
fn jars(
    project: &Project,
    progress: &Progress,
    pom: &str,
    options: &[String],
    name: &str,
) -> Result<PathBuf> {
    ensure_installed(project, progress, &[debian("java", "default-jre-headless")])?;
    let pom = project.root.join(pom);
    let inputs = fs::read_to_string(&pom)? + &options.concat();
    project.cached("java", inputs.as_bytes(), |jars| {
        ensure_installed(project, progress, &[debian("mvn", "maven")])?;
        // Maven's repository is not safe for several processes.
        let _lock = project.lock("java.fetch")?;
        progress.step(&format!("Download {name}"), |_| {
            command::run_logged(
                Command::new("mvn")
                    .args(["-q", "-B", "-f"])
                    .arg(&pom)
                    .args(options)
                    .arg("dependency:copy-dependencies")
                    .arg(format!("-DoutputDirectory={}", jars.display())),
                &project.logs().join("mvn.log"),
            )
        })
    })
}
