//! Generates zoo.cfg from a container's environment, as the entry point of another image would.
//!
//! The variables and the volumes show which image a container was written for. Those of two images
//! together stop the start: a wrong guess would serve an empty tree, or omit logins.

mod bitnami;
mod confluent;
mod official;
#[cfg(test)]
mod tests;

pub use confluent::DATA_DIR as CONFLUENT_DATA_DIR;

use crate::java_options::properties_in;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::path::{Path, PathBuf};
use zk_admin_api::member::ProtectionLevel;

/// Begins a section of a JAAS file that has passwords.
pub const LOGIN_MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
/// This image's own volume. It is dataDir unless the other image's directory is on a volume.
const OWN_VOLUME: &str = "/data";
/// The other images keep old files until the disk is full.
const PURGE_INTERVAL_HOURS: &str = "24";

/// What a container was started with.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The environment variables.
    pub variables: BTreeMap<String, String>,
    /// Where volumes are mounted.
    pub mount_points: Vec<PathBuf>,
    /// Whether `/data` has the files of a server. It is always a volume, so the mount says nothing.
    pub has_data_in_own_volume: bool,
    /// Whether [`CONFLUENT_DATA_DIR`] exists and is empty.
    pub has_empty_confluent_dir: bool,
}

impl Environment {
    /// The value of a variable. An empty one counts as not set.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Whether the path is in a volume, and not in the container's own file system.
    pub fn is_on_volume(&self, path: impl AsRef<Path>) -> bool {
        let mut volumes = self.mount_points.iter().filter(|point| *point != Path::new("/"));
        volumes.any(|point| path.as_ref().starts_with(point))
    }

    /// The variable that sets the server's id in any image, and its value.
    pub fn server_id(&self) -> Option<(&'static str, &str)> {
        let names = [official::ID, bitnami::ID, confluent::ID];
        names.into_iter().find_map(|name| Some((name, self.get(name)?)))
    }

    /// The JAAS file with the login that members require of each other.
    pub fn member_login_file(&self) -> Option<&str> {
        self.get("ZOO_MEMBER_LOGIN_FILE")
    }

    /// The system properties in the variables of all images.
    pub fn system_properties(&self) -> Vec<(String, String)> {
        properties_in(|name| self.get(name))
    }

    /// The first variable that is set and matches.
    fn find(&self, matches: impl Fn(&str) -> bool) -> Option<String> {
        self.variables.keys().find(|name| matches(name) && self.get(name).is_some()).cloned()
    }

    /// The directory in `ZOO_DATA_LOG_DIR`. The image with a shell presets it to `/datalog`, so
    /// that value counts only if a volume is mounted there.
    fn log_dir(&self) -> Option<&str> {
        let dir = self.get("ZOO_DATA_LOG_DIR");
        dir.filter(|dir| *dir != official::LOG_VOLUME || self.is_on_volume(dir))
    }
}

/// An image of Apache's server whose variables and volumes work here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Image {
    /// `zookeeper`.
    Official,
    /// `bitnami/zookeeper`.
    Bitnami,
    /// `confluentinc/cp-zookeeper`.
    Confluent,
}

impl Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Image::Official => "the official image",
            Image::Bitnami => "Bitnami's image",
            Image::Confluent => "Confluent's image",
        })
    }
}

impl Image {
    /// The image that the container was written for.
    ///
    /// # Errors
    /// [`VariableError::TwoImages`].
    pub fn detect(environment: &Environment) -> Result<Self, VariableError> {
        // A sign of an image is a variable or a volume, described for the error message.
        let volume = |dir: &str| {
            let has_default_data_dir = official::data_dir(environment) == OWN_VOLUME;
            (has_default_data_dir && environment.is_on_volume(dir))
                .then(|| format!("the volume at {dir}"))
        };
        let official_data =
            environment.has_data_in_own_volume.then(|| format!("the data in {OWN_VOLUME}"));
        let foreign_volume = volume(bitnami::DATA_DIR).or(volume(confluent::DATA_DIR));

        let signs = [
            (
                Image::Official,
                official::find_sign(environment).or(foreign_volume.and(official_data)),
            ),
            (Image::Bitnami, bitnami::find_sign(environment).or(volume(bitnami::DATA_DIR))),
            (Image::Confluent, confluent::find_sign(environment).or(volume(confluent::DATA_DIR))),
        ];

        let mut signs = signs.into_iter().filter_map(|(image, sign)| Some((image, sign?)));
        match (signs.next(), signs.next()) {
            (Some(first), Some(second)) => Err(VariableError::TwoImages { first, second }),
            (Some((image, _)), None) => Ok(image),
            // Deployments of other images often set this variable too, so it counts only without
            // any other sign.
            (None, _) if environment.get("ALLOW_ANONYMOUS_LOGIN").is_some() => Ok(Image::Bitnami),
            (None, _) => Ok(Image::Official),
        }
    }

    /// The volume of the transaction log that belongs to `data_dir`, if the log had its own.
    pub fn log_volume(self, data_dir: &Path) -> Option<&'static str> {
        match self {
            // Only the official image has written there, whatever a stray variable suggests.
            _ if data_dir == Path::new(OWN_VOLUME) => Some(official::LOG_VOLUME),
            Image::Official => Some(official::LOG_VOLUME),
            Image::Bitnami => None,
            Image::Confluent => Some(confluent::LOG_DIR),
        }
    }

    /// What the variables say about a new disk. That also counts beside a mounted zoo.cfg.
    ///
    /// # Errors
    /// [`VariableError::Unreadable`].
    pub fn first_start(self, environment: &Environment) -> Result<FirstStart, VariableError> {
        match self {
            Image::Bitnami => bitnami::first_start(environment),
            Image::Official | Image::Confluent => Ok(FirstStart::default()),
        }
    }
}

/// What a new disk gets.
#[derive(Clone, Debug, Default)]
pub struct FirstStart {
    /// The content of `myid`, which may come from a file that a variable names.
    pub server_id: Option<String>,
    /// The SASL users to whom the root is restricted. Empty: it is open.
    pub root_users: Vec<String>,
}

/// Why the variables give no configuration.
#[derive(Debug, thiserror::Error)]
pub enum VariableError {
    /// Each side has the image, and the variable or volume that belongs to it.
    #[error(
        "{} belongs to {}, but {} to {}; remove what your former image has ignored",
        first.1, first.0, second.1, second.0
    )]
    TwoImages {
        /// One image.
        first: (Image, String),
        /// The other.
        second: (Image, String),
    },
    /// A variable has a value that can't work.
    #[error("{name}: {problem}")]
    Invalid {
        /// The variable.
        name: &'static str,
        /// What is wrong, and what to do.
        problem: String,
    },
    /// Confluent's image has left only the mount point of an anonymous volume.
    #[error(
        "{CONFLUENT_DATA_DIR} is empty: Confluent's image has kept it and {} in anonymous volumes, \
         because only a directory above them was mounted. Mount those volumes at these paths. To start \
         without data, remove the empty directory",
        confluent::LOG_DIR
    )]
    AnonymousVolume,
    /// The file that has a variable's value is unreadable.
    #[error("{name}: can't read {path}: {source}")]
    Unreadable {
        /// The variable that names the file.
        name: String,
        /// The file.
        path: String,
        /// The system's error.
        source: io::Error,
    },
}

/// A configuration that was made from environment variables. It has passwords, so it has no `Debug`.
#[derive(Clone, Default)]
pub struct Generated {
    /// dataDir, which the file is in.
    pub data_dir: PathBuf,
    /// The lines `server.N=…`.
    pub servers: Vec<String>,
    /// The other lines.
    lines: Vec<String>,
    /// Settings that are passed like `-D`, so that no password is written to a volume.
    pub properties: Vec<(String, String)>,
    /// The content of a JAAS file.
    pub jaas: Option<String>,
}

impl Generated {
    /// Where the file belongs.
    pub fn file(&self) -> PathBuf {
        self.data_dir.join("zoo.cfg")
    }

    /// The file's content.
    pub fn text(&self) -> String {
        let data_dir = self.data_dir.display();
        let mut text = format!(
            "# Made from the environment variables at each start. To change it, change them.\n\
             dataDir={data_dir}\n"
        );
        if !self.servers.is_empty() {
            // Changes by `reconfig` stay on the volume when the container is replaced.
            text += &format!("dynamicConfigFile={data_dir}/zoo.cfg.dynamic\n");
        }
        for line in self.servers.iter().chain(&self.lines) {
            text += line;
            text.push('\n');
        }
        text
    }

    /// A new configuration with its data in `data_dir`, if that is on a volume. Otherwise the data
    /// would be lost with the container, so the official image's directories are used.
    fn on_volume(environment: &Environment, data_dir: &str) -> Self {
        if environment.is_on_volume(data_dir) {
            return Generated { data_dir: data_dir.into(), ..Generated::default() };
        }
        let mut generated = Generated { data_dir: OWN_VOLUME.into(), ..Generated::default() };
        if environment.is_on_volume(official::LOG_VOLUME) {
            generated.set("dataLogDir", official::LOG_VOLUME);
        }
        generated
    }

    /// Sets a key, in place of an earlier value.
    fn set(&mut self, key: &str, value: impl Display) {
        if key.ends_with(".password") {
            self.properties.push((format!("zookeeper.{key}"), value.to_string()));
            return;
        }
        let start = format!("{key}=");
        self.lines.retain(|line| !line.starts_with(&start));
        self.lines.push(format!("{start}{value}"));
    }

    fn set_if_given(&mut self, key: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.set(key, value);
        }
    }
}

/// Generates the configuration that `image` would have.
///
/// # Errors
/// [`VariableError`], which names the variable.
pub fn generate(image: Image, environment: &Environment) -> Result<Generated, VariableError> {
    let mut generated = match image {
        Image::Official => official::generate(environment),
        Image::Bitnami => bitnami::generate(environment)?,
        Image::Confluent => confluent::generate(environment)?,
    };
    // No other image has these variables.
    let password_file = environment.get("ZOO_SUPER_PASSWORD_FILE");
    generated.set_if_given("DigestAuthenticationProvider.superPasswordFile", password_file);
    if let Some(file) = environment.member_login_file() {
        generated.set("quorum.auth.loginConfig", file);
        for key in ProtectionLevel::Required.login_keys() {
            generated.set(key, true);
        }
    }
    Ok(generated)
}
