//! `zabra container`: runs a server as the main process of a container. It behaves like the entry
//! points of the official image, Bitnami's and Confluent's, so that configurations for them work.

use super::logging::Logging;
use super::owner::{Owner, OwnerError};
use super::run::Run;
use super::{Exit, fail, key_value};
use clap::Args;
use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs, io};
use zk_config::{
    CONFLUENT_DATA_DIR, ConfigError, Environment, Generated, IdNeed, Image, LOGIN_MODULE,
    ServerConfig, VariableError, check_scripts, generate, read_config,
};
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::Ensemble;
use zk_storage::{LOCK_FILE, StorageError, VERSION_DIR, files, has_lock_file, write_myid};

/// The directories of zoo.cfg in the official image, in Bitnami's, and in those that unpack Apache's release.
const CONFIG_DIRS: [&str; 5] = [
    "/conf",
    "/opt/bitnami/zookeeper/conf",
    "/usr/local/zookeeper/conf",
    "/opt/zookeeper/conf",
    "/etc/zookeeper/conf",
];

/// In memory, so that no password reaches a volume.
const JAAS_FILE: &str = "/dev/shm/zabra-jaas.conf";

/// The user and group that the server runs as when the container starts as root.
const USER: u32 = 10_001;

#[derive(Args)]
pub(super) struct Container {
    /// The server's zoo.cfg. Default: the container's, or one that is made from its variables.
    config: Option<PathBuf>,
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
    #[error(transparent)]
    Variable(#[from] VariableError),
    #[error("{variable}: `{text}` is not a server id; use a whole number that is 0 or greater")]
    Id { variable: &'static str, text: String },
    #[error(
        "{} is missing; set ZOO_MY_ID, or your former image's variable, to this member's number in the list of servers",
        .0.display()
    )]
    NoId(PathBuf),
    #[error(
        "{data} has snapshots but no transaction log, so the latest changes are missing. Mount the volume \
         with the log at {log}. If there never was a log, create an empty file {data}/{LOCK_FILE}"
    )]
    LogMissing { data: String, log: &'static str },
    #[error("can't {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "can't {action} {}: the user of the container has no permission; start it as the owner of the \
         directory, for example with `user: \"{USER}:{USER}\"`",
        path.display()
    )]
    Denied { action: &'static str, path: PathBuf },
    #[error("can't continue as user {0}: {1}")]
    User(u32, io::Error),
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

/// How this container configures its server.
pub(super) struct Setup {
    /// The zoo.cfg.
    pub(super) file: PathBuf,
    /// The system properties from its variables.
    pub(super) define: Vec<(String, String)>,
    environment: Environment,
    image: Image,
    /// `None` if the container has a zoo.cfg.
    generated: Option<Generated>,
}

impl Setup {
    /// Reads the environment, and writes nothing.
    pub(super) fn read(given: Option<PathBuf>) -> Result<Self> {
        let environment = read_environment();
        let given = match given {
            Some(file) => Some(file),
            None => find_config(&environment)?,
        };
        let (image, mut define) = (Image::detect(&environment), environment.system_properties());
        if let Some(file) = given {
            // The file has all settings, so variables of two images do no harm.
            let image = image.unwrap_or(Image::Official);
            return Ok(Setup { file, define, environment, image, generated: None });
        }

        let image = image?;
        let generated = generate(image, &environment)?;
        define.extend(generated.properties.clone());
        if generated.jaas.is_some() {
            define.push(("java.security.auth.login.config".into(), JAAS_FILE.into()));
        }
        Ok(Setup { file: generated.file(), define, environment, image, generated: Some(generated) })
    }

    /// The user and group that the server runs as. For the images of Bitnami and Confluent, it is that
    /// image's own user. Those images do not start as root, so a return to them needs files of that
    /// user, who may also be the only reader of a key store.
    fn owner(&self) -> Owner {
        match self.image {
            Image::Official => Owner { user: USER, group: USER },
            Image::Bitnami => Owner { user: 1001, group: 0 },
            Image::Confluent => Owner { user: 1000, group: 1000 },
        }
    }

    /// Creates missing files, and returns the users who alone may use the root of a new tree. As root, it
    /// does not return: the program restarts as another user.
    fn prepare(&self) -> Result<Vec<String>> {
        if let Some(generated) = &self.generated {
            create_dir(&generated.data_dir)?;
            write_if_changed(&self.file, &generated.text())?;
            if let Some(jaas) = &generated.jaas {
                write_if_changed(Path::new(JAAS_FILE), jaas)?;
            }
            if let Some(file) = self.environment.member_login_file() {
                self.create_secret(Path::new(file), member_login)?;
            }
        }
        let config = read_config(&self.file, &self.define, IdNeed::Ignored)?;
        create_dir(&config.data_dir)?;
        keep_log_on_volume(&config, &self.environment)?;
        create_dir(&config.data_log_dir)?;
        check_log(&config, self.image)?;
        let first_start = self.image.first_start(&self.environment)?;
        self.write_id(&config, first_start.server_id.as_deref())?;
        if let Some(generated) = &self.generated {
            warn_of_reconfig(&config, &generated.servers.join("\n"));
        }
        if let Some(file) = &config.auth.super_password_file {
            self.create_secret(file, |password| format!("{password}\n"))?;
        }
        if rustix::process::geteuid().is_root() {
            self.leave_root(&config)?;
        }
        Ok(first_start.root_users)
    }

    /// Creates a missing file, with the `content` for a random password.
    fn create_secret(&self, file: &Path, content: fn(&str) -> String) -> Result<()> {
        if file.exists() {
            return Ok(());
        }
        let created = zk_os::random_nonce()
            .and_then(|password| create_once(file, &content(&password), self.owner()));
        created.map_err(ContainerError::io("create", file))
    }

    /// Gives the server's files to its user, and restarts the program as that user.
    fn leave_root(&self, config: &ServerConfig) -> Result<()> {
        let owner = self.owner();
        let failed = |error: OwnerError| {
            ContainerError::io("change the owner of", &error.path)(error.source)
        };
        for dir in [&config.data_dir, &config.data_log_dir] {
            let dir = dir.canonicalize().map_err(ContainerError::io("find", dir))?;
            owner.take_directory(&dir).map_err(failed)?;
        }
        if self.generated.as_ref().is_some_and(|generated| generated.jaas.is_some()) {
            owner.take(Path::new(JAAS_FILE)).map_err(failed)?;
        }
        if config.reconfig_enabled
            && let Some(dir) = config.dynamic.stem.as_deref().and_then(Path::parent)
        {
            // `reconfig` writes to this directory. The server logs an error if it can't write there.
            let _ = owner.take(dir);
        }
        Err(ContainerError::User(owner.user, owner.restart_program()))
    }

    /// Writes `myid`. The id is `from_file`, or else that of the image's variable. Without either, an
    /// existing file stays, and a standalone server needs none.
    fn write_id(&self, config: &ServerConfig, from_file: Option<&str>) -> Result<()> {
        let given = from_file.map(|text| ("ZOO_SERVER_ID", text)).or(self.environment.server_id());
        let file = config.data_dir.join("myid");
        let id = match given {
            Some((variable, text)) => match text.trim().parse() {
                Ok(id @ 0..) => id,
                _ => return Err(ContainerError::Id { variable, text: text.to_owned() }),
            },
            None if file.exists() || !config.is_distributed() => return Ok(()),
            // Bitnami's first member needs no variable.
            None if self.image == Image::Bitnami || config.ensemble.members.len() == 1 => 1,
            None => return Err(ContainerError::NoId(file)),
        };
        Ok(write_myid(&config.data_dir, ServerId(id))?)
    }
}

fn read_environment() -> Environment {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    // Source: proc_pid_mountinfo(5), whose fifth field is the mount point.
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    Environment {
        variables: variables.collect(),
        mount_points: points.map(PathBuf::from).collect(),
        // The users of other images may not list it. Root has done so before it changed to one of them.
        has_data_in_own_volume: has_file(Path::new("/data"), "snapshot.").unwrap_or(false),
        has_empty_confluent_dir: fs::read_dir(CONFLUENT_DATA_DIR)
            .is_ok_and(|mut entries| entries.next().is_none()),
    }
}

/// The path of an existing zoo.cfg in the container.
fn find_config(environment: &Environment) -> Result<Option<PathBuf>> {
    for dir in environment.get("ZOO_CONF_DIR").into_iter().chain(CONFIG_DIRS) {
        let file = Path::new(dir).join("zoo.cfg");
        match fs::metadata(&file) {
            Ok(_) => return Ok(Some(file)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // Ignoring this file would start each member as a standalone server.
            Err(error) => return Err(ContainerError::io("read", &file)(error)),
        }
    }
    Ok(None)
}

impl Container {
    pub(super) fn execute(self) -> ExitCode {
        let prepared = Setup::read(self.config).and_then(|mut setup| {
            setup.define.extend(self.define);
            // `run` checks only the directory of zoo.cfg, and only after `prepare` has written files.
            let own_dir = setup.environment.get("ZOO_CONF_DIR");
            let dirs = own_dir.into_iter().chain(CONFIG_DIRS).map(Path::new);
            let beside_file = setup.file.parent();
            for dir in BTreeSet::from_iter(beside_file.into_iter().chain(dirs)) {
                let warnings = check_scripts(dir, &setup.define)?;
                if Some(dir) != beside_file {
                    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
                }
            }
            Ok((setup.prepare()?, setup))
        });
        match prepared {
            Ok((root_users, Setup { file, define, .. })) => {
                let (config, logging) = (Some(file), self.logging);
                Run { config, define, exit_with_stdin: false, root_users, logging }.execute()
            }
            Err(error) => match error {
                ContainerError::Config(_)
                | ContainerError::Variable(_)
                | ContainerError::Id { .. }
                | ContainerError::NoId(_) => fail(Exit::Usage, error),
                error => fail(Exit::Failed, error),
            },
        }
    }
}

/// A JAAS file with which members log in to each other.
fn member_login(password: &str) -> String {
    format!(
        "QuorumServer {{ {LOGIN_MODULE} user_member=\"{password}\"; }};\n\
         QuorumLearner {{ {LOGIN_MODULE} username=\"member\" password=\"{password}\"; }};\n"
    )
}

/// Creates a private file, unless it exists by then. Members that share the file may
/// start at the same time, so it appears complete or not at all, and the first one wins.
fn create_once(path: &Path, text: &str, owner: Owner) -> io::Result<()> {
    let new = path.with_extension(format!("{:x}", u64::from_be_bytes(zk_os::random_bytes()?)));
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    let mut publish = || {
        file.write_all(text.as_bytes())?;
        if rustix::process::geteuid().is_root() {
            fchown(&file, Some(owner.user), Some(owner.group))?;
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

/// Warns if `listed`, the server lines from the variables, has other ids than the configuration in
/// force. After a `reconfig`, the variables no longer determine the members.
fn warn_of_reconfig(config: &ServerConfig, listed: &str) {
    let ids = |ensemble: &Ensemble| ensemble.members.keys().copied().collect::<Vec<_>>();
    let in_force = ids(&config.ensemble);
    if Ensemble::parse(listed).is_ok_and(|listed| ids(&listed) != in_force) {
        let ids: Vec<String> = in_force.iter().map(ServerId::to_string).collect();
        eprintln!(
            "zabra: ignoring the list of servers in the environment (such as ZOO_SERVERS), because an earlier \
             `reconfig` changed the members to the server ids {}. That configuration is stored in {}. To add \
             or remove members, run `reconfig` again",
            ids.join(", "),
            config.data_dir.display()
        );
    }
}

/// Makes a missing dataLogDir a symbolic link into dataDir, if only dataDir is on a volume. Otherwise
/// the log would be lost with the container, and with it the latest changes.
fn keep_log_on_volume(config: &ServerConfig, environment: &Environment) -> Result<()> {
    let (data, log) = (&config.data_dir, &config.data_log_dir);
    if fs::symlink_metadata(log).is_ok()
        || environment.is_on_volume(log)
        || !environment.is_on_volume(data)
    {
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

/// Whether the name of a file in `version-2` of a directory begins with `prefix`.
fn has_file(dir: &Path, prefix: &str) -> Result<bool> {
    Ok(!files::list_with_prefix(&dir.join(VERSION_DIR), prefix)?.is_empty())
}

/// Fails if another image wrote the data, and the volume with its transaction log is not mounted.
fn check_log(config: &ServerConfig, image: Image) -> Result<()> {
    let (data, log) = (&config.data_dir, &config.data_log_dir);
    // These images create their log directory at the first start.
    let log_is_there = has_file(log, "log.")? || (data != log && log.join(VERSION_DIR).exists());
    let ran_here = has_lock_file(data);
    match image.log_volume(data) {
        Some(log) if has_file(data, "snapshot.")? && !log_is_there && !ran_here => {
            Err(ContainerError::LogMissing { data: data.display().to_string(), log })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_cannot_be_listed_does_not_count_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!has_file(dir.path(), "").unwrap());
        symlink(VERSION_DIR, dir.path().join(VERSION_DIR)).unwrap();
        assert!(has_file(dir.path(), "").unwrap_err().to_string().contains(VERSION_DIR));
    }
}
