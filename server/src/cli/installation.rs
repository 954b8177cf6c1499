//! Finds the member of the Debian package or of this container, for the tools.

use super::container::Setup;
use super::own_address;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{env, fs};
use zk_commands::target::{FindMember, LocalMember};
use zk_config::{IdNeed, read_config};

const PACKAGE_CONFIG: &str = "/etc/zabra/zoo.cfg";

pub(super) struct Installation;

impl FindMember for Installation {
    fn find() -> Option<LocalMember> {
        let (file, define) = match Path::new(PACKAGE_CONFIG) {
            file if file.exists() && env::var_os("ZOO_CONF_DIR").is_none() => {
                (file.to_owned(), Vec::new())
            }
            _ => Setup::read(None).map(|setup| (setup.file, setup.define)).ok()?,
        };
        let author = file.symlink_metadata().ok()?.uid();
        let config = read_config(&file, &define, IdNeed::Required).ok()?;
        let mut password = fs::File::open(config.auth.super_password_file?).ok()?;
        // Another user's zoo.cfg must not make root send a file that this user can't read.
        let is_trusted = author == 0 || author == password.metadata().ok()?.uid();
        if !is_trusted || !config.auth.digest_enabled || config.admin.uses_tls() {
            return None;
        }
        let client = config.client.address?;
        let mut bytes = Vec::new();
        password.read_to_end(&mut bytes).ok()?;
        Some(LocalMember {
            client: own_address(&client.host, client.port),
            admin: own_address(&config.admin.address, config.admin.port),
            user_id: config.data_dir.metadata().ok()?.uid(),
            password: zk_protocol::text::value(&bytes),
        })
    }
}
