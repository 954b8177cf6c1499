//! `zabra container`: runs a server as the main process of a container. It behaves like
//! the official `zookeeper` image's entry point, so that configurations for that image work.

use super::logging::Logging;
use super::owner::Owner;
use super::run::Run;
use super::{Exit, fail, key_value};
use clap::Args;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};
use zk_config::{
    ConfigError, Generated, IdNeed, ServerConfig, generate, read_config, script_properties,
    system_properties, without_prefix,
};
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::Ensemble;
use zk_storage::{LOCK_FILE, StorageError, VERSION_DIR, write_myid};

/// The directories of zoo.cfg in the official image and in images that unpack Apache's release.
const CONFIG_DIRS: [&str; 4] =
    ["/conf", "/usr/local/zookeeper/conf", "/opt/zookeeper/conf", "/etc/zookeeper/conf"];

/// The official image's volume for transaction logs.
const LOG_VOLUME: &str = "/datalog";

/// The user and group that the server runs as when the container starts as root.
const USER: u32 = 10_001;

#[derive(Args)]
pub(super) struct Container {
    /// Set an option that Java reads as a system property. The prefix "zookeeper." is optional, and
    /// zoo.cfg takes precedence. Can be repeated.
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_value)]
    define: Vec<(String, String)>,
    #[command(flatten)]
    logging: Logging,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ContainerError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("ZOO_MY_ID: `{0}` is not a server id; an id is a number from 1 to 255")]
    Id(String),
    #[error(
        "{} is missing; set ZOO_MY_ID to this member's number in the list of servers",
        .0.display()
    )]
    NoId(PathBuf),
    #[error(
        "{} sets {}, but this image runs no scripts; move these options to the variable JVMFLAGS",
        file.display(),
        keys.join(", ")
    )]
    Script { file: PathBuf, keys: Vec<String> },
    #[error(
        "{data} has snapshots but no transaction log, so the latest changes are missing. The official image \
         keeps the log in a volume at {LOG_VOLUME}: mount that volume. If there never was a log, create an \
         empty file {data}/{LOCK_FILE}"
    )]
    LogMissing { data: String },
    #[error("can't {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "can't {action} {}: the user of the container has no permission; start it as the owner of the \
         directory, for example with `user: \"{USER}:{USER}\"`",
        path.display()
    )]
    Denied { action: &'static str, path: PathBuf },
    #[error("can't continue as user {USER}: {0}")]
    User(io::Error),
}

impl ContainerError {
    fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| match source.kind() {
            ErrorKind::PermissionDenied => ContainerError::Denied { action, path },
            _ => ContainerError::Io { action, path, source },
        }
    }
}

type Result<T> = std::result::Result<T, ContainerError>;

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Creates the text of zoo.cfg from the variables. The log goes to the official image's volume if
/// one is mounted there. Otherwise it stays in dataDir, so that it isn't lost with the container.
fn generate_config() -> Generated {
    let log_volume = || is_on_volume(Path::new(LOG_VOLUME)).then(|| LOG_VOLUME.to_owned());
    generate(|name| match name {
        "ZOO_DATA_LOG_DIR" => variable(name).or_else(log_volume),
        _ => variable(name),
    })
}

/// Whether the path is in a volume, and not in the container's own file system.
fn is_on_volume(path: &Path) -> bool {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    // Source: proc_pid_mountinfo(5), whose fifth field is the mount point.
    let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    points.any(|point| point != "/" && path.starts_with(point))
}

/// Fails if a setting, such as a required login, would be lost. Apache's `zkEnv.sh` runs these
/// scripts, but this image has no shell.
fn check_scripts(config: Option<PathBuf>, define: &[(String, String)]) -> Result<()> {
    let config = config.unwrap_or_else(|| {
        let dir = variable("ZOO_CONF_DIR");
        Path::new(dir.as_deref().unwrap_or(CONFIG_DIRS[0])).join("zoo.cfg")
    });
    let defined: Vec<_> = define.iter().map(|(key, _)| without_prefix(key)).collect();
    for file in ["zookeeper-env.sh", "java.env"].map(|name| config.with_file_name(name)) {
        let script = match fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            script => script.map_err(ContainerError::io("read", &file))?,
        };
        let mut keys = script_properties(&String::from_utf8_lossy(&script));
        keys.retain(|key| !defined.contains(&without_prefix(key)));
        if !keys.is_empty() {
            return Err(ContainerError::Script { file, keys });
        }
    }
    Ok(())
}

/// The path of an existing zoo.cfg in the container.
fn find_config() -> Result<Option<PathBuf>> {
    let own = variable("ZOO_CONF_DIR").map(PathBuf::from);
    for dir in own.into_iter().chain(CONFIG_DIRS.map(PathBuf::from)) {
        let file = dir.join("zoo.cfg");
        match fs::metadata(&file) {
            Ok(_) => return Ok(Some(file)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // Ignoring this file would start each member as a standalone server.
            Err(error) => return Err(ContainerError::io("read", &file)(error)),
        }
    }
    Ok(None)
}

/// The zoo.cfg that this container runs with.
pub(super) fn config_file() -> Result<PathBuf> {
    let given = find_config()?;
    Ok(given.unwrap_or_else(|| generate_config().file()))
}

/// The Java system properties in the official image's variables. Source of the order: `zkServer.sh`.
pub(super) fn jvm_properties() -> Vec<(String, String)> {
    let flags = ["SERVER_JVMFLAGS", "JVMFLAGS"].map(|name| variable(name).unwrap_or_default());
    system_properties(&flags.join(" "))
}

impl Container {
    pub(super) fn execute(self) -> ExitCode {
        let mut define = jvm_properties();
        define.extend(self.define);
        match prepare(&define) {
            Ok(config) => {
                Run { config: Some(config), define, exit_with_stdin: false, logging: self.logging }
                    .execute()
            }
            Err(error) => match error {
                ContainerError::Config(_)
                | ContainerError::Id(_)
                | ContainerError::NoId(_)
                | ContainerError::Script { .. } => fail(Exit::Usage, error),
                error => fail(Exit::Failed, error),
            },
        }
    }
}

/// Creates missing files and returns the path of zoo.cfg. As root, it does not return: the program
/// restarts as [`USER`].
fn prepare(define: &[(String, String)]) -> Result<PathBuf> {
    let given = find_config()?;
    check_scripts(given.clone(), define)?;
    let (file, id, listed) = match given {
        Some(file) => (file, variable("ZOO_MY_ID"), None),
        None => {
            let generated = generate_config();
            let file = generated.file();
            create_dir(&generated.data_dir)?;
            write_if_changed(&file, &generated.text)?;
            (file, generated.server_id, Some(generated.servers))
        }
    };
    let config = read_config(&file, define, IdNeed::Ignored)?;
    if let Some(listed) = listed {
        warn_of_reconfig(&config, &listed);
    }
    create_dir(&config.data_dir)?;
    keep_log_on_volume(&config)?;
    create_dir(&config.data_log_dir)?;
    check_log(&config)?;
    write_id(&config, id)?;
    if let Some(file) = config.auth.super_password_file.as_ref().filter(|file| !file.exists()) {
        create_password(file).map_err(ContainerError::io("create", file))?;
    }
    if !rustix::process::geteuid().is_root() {
        return Ok(file);
    }
    let owner = Owner { user: USER, group: USER };
    for dir in [&config.data_dir, &config.data_log_dir] {
        let dir = dir.canonicalize().map_err(ContainerError::io("find", dir))?;
        owner
            .take_directory(&dir)
            .map_err(|it| ContainerError::io("change the owner of", &it.path)(it.source))?;
    }
    if config.reconfig_enabled
        && let Some(dir) = config.dynamic.stem.as_deref().and_then(Path::parent)
    {
        // `reconfig` writes to this directory. The server logs an error if it can't write there.
        let _ = owner.take(dir);
    }
    Err(ContainerError::User(owner.restart_program()))
}

/// Members that share the file may start at the same time. The first complete password wins.
fn create_password(path: &Path) -> io::Result<()> {
    let new = path.with_extension(format!("{:x}", u64::from_be_bytes(zk_os::random_bytes()?)));
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    let mut publish = || {
        writeln!(file, "{}", zk_os::random_nonce()?)?;
        if rustix::process::geteuid().is_root() {
            fchown(&file, Some(USER), Some(USER))?;
        }
        file.sync_all()?;
        fs::hard_link(&new, path)
    };
    let published = publish();
    fs::remove_file(&new)?;
    if path.exists() { Ok(()) } else { published }
}

fn create_dir(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).map_err(ContainerError::io("create", dir))
}

/// Replaces the file atomically. Unchanged files are not written, so that a restart needs no free
/// disk space.
fn write_if_changed(file: &Path, text: &str) -> Result<()> {
    if fs::read_to_string(file).is_ok_and(|found| found == text) {
        return Ok(());
    }
    let new = file.with_extension("cfg.new");
    let written = fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        // ZOO_CFG_EXTRA may contain passwords.
        .mode(0o600)
        .open(&new)
        .and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(ContainerError::io("write", &new))?;
    fs::rename(&new, file).map_err(ContainerError::io("replace", file))
}

/// After a `reconfig`, the variables no longer determine the members.
fn warn_of_reconfig(config: &ServerConfig, listed: &str) {
    let ids = |ensemble: &Ensemble| ensemble.members.keys().copied().collect::<Vec<_>>();
    let in_force = ids(&config.ensemble);
    if Ensemble::parse(listed).is_ok_and(|listed| ids(&listed) != in_force) {
        let ids: Vec<String> = in_force.iter().map(ServerId::to_string).collect();
        eprintln!(
            "zabra: ZOO_SERVERS is ignored: `reconfig` has set the members to {}, see {}; \
             change them with `reconfig`",
            ids.join(", "),
            config.data_dir.display()
        );
    }
}

/// A dataLogDir outside of the volumes would be lost with the container, and with it the latest
/// changes. If it does not exist yet, it becomes a symbolic link into dataDir.
fn keep_log_on_volume(config: &ServerConfig) -> Result<()> {
    let (data, log) = (&config.data_dir, &config.data_log_dir);
    if fs::symlink_metadata(log).is_ok() || is_on_volume(log) || !is_on_volume(data) {
        return Ok(());
    }
    if let Some(parent) = log.parent() {
        create_dir(parent)?;
    }
    let kept = data.join("log");
    create_dir(&kept)?;
    eprintln!(
        "zabra: no volume is mounted at dataLogDir {}; the log is kept in {}",
        log.display(),
        kept.display()
    );
    symlink(&kept, log).map_err(ContainerError::io("create", log))
}

/// Fails if another image wrote the data, and the volume with its transaction log is not mounted.
fn check_log(config: &ServerConfig) -> Result<()> {
    let (data, log) = (&config.data_dir, &config.data_log_dir);
    let has = |dir: &Path, prefix: &str| {
        let entries = fs::read_dir(dir.join(VERSION_DIR)).into_iter().flatten();
        let mut names = entries.flatten().map(|entry| entry.file_name());
        names.any(|name| name.to_string_lossy().starts_with(prefix))
    };
    // The official image creates its log directory at the first start.
    let log_is_there = has(log, "log.") || (data != log && log.join(VERSION_DIR).exists());
    let ran_here = data.join(LOCK_FILE).exists();
    if has(data, "snapshot.") && !log_is_there && !ran_here {
        let data = data.display().to_string();
        return Err(ContainerError::LogMissing { data });
    }
    Ok(())
}

fn write_id(config: &ServerConfig, id: Option<String>) -> Result<()> {
    let Some(text) = id else {
        let file = config.data_dir.join("myid");
        return match config.is_distributed() && !file.exists() {
            true => Err(ContainerError::NoId(file)),
            false => Ok(()),
        };
    };
    let id = text.trim().parse::<u8>().ok().filter(|id| *id > 0);
    let id = id.ok_or(ContainerError::Id(text))?;
    Ok(write_myid(&config.data_dir, ServerId(i64::from(id)))?)
}
