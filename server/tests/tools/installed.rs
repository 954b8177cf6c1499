//! The tools without options, beside a member that has a file with the superuser's password.

use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start};
use harness::{Ensemble, PATIENCE, wait_for};
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::NamedTempFile;
use zk_admin_api::history::JournalEntry;

/// The person of each entry of a session journal, once it has `count` entries.
pub(super) fn wait_for_persons(data_dir: &Path, count: usize) -> Vec<String> {
    let read = || {
        let files = fs::read_dir(data_dir.join("sessions")).ok()?;
        let text: String =
            files.map(|it| fs::read_to_string(it.unwrap().path()).unwrap()).collect();
        let mut entries: Vec<JournalEntry> = text.lines().flat_map(serde_json::from_str).collect();
        entries.sort_by_key(|entry| entry.after);
        (entries.len() >= count).then_some(entries)
    };
    let entries = wait_for("the journal's entries", PATIENCE, read).unwrap();
    entries.into_iter().map(|entry| entry.person.unwrap_or_default()).collect()
}

fn install(password: &str, config: &str) -> (Ensemble, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, format!("{password}\n")).unwrap();
    let key = "DigestAuthenticationProvider.superPasswordFile";
    (start("S", &format!("{key}={}\n{config}", file.path().display())), file)
}

fn sudo(ensemble: &Ensemble, arguments: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(arguments.split(' ')).env("SUDO_USER", "jane");
    command.env("ZOO_CONF_DIR", &ensemble.members[0].dir).env("XDG_STATE_HOME", ensemble.dir());
    command
}

#[test]
fn tools_are_the_superuser_of_the_installed_member_but_not_of_a_named_server() {
    let (ensemble, _file) = install("random", "");
    let succeed = |arguments: &str| {
        let (code, output, errors) = run(&mut sudo(&ensemble, arguments));
        assert_eq!(code, 0, "{errors}");
        output
    };
    assert!(succeed("shell whoami").contains("super:"));
    succeed("shell create /a");
    assert_eq!(wait_for_persons(&ensemble.members[0].dir.join("data"), 1)[0], "jane");
    assert!(succeed("history /a").contains("super"));

    let named = format!("shell --server={} whoami", ensemble.connect_string());
    assert_eq!(succeed(&named), "ip:127.0.0.1\n");
    let named = format!("history --admin=127.0.0.1:{} /a", ensemble.members[0].admin_port);
    assert!(run(&mut sudo(&ensemble, &named)).2.contains("only the superuser"));
}

#[test]
fn a_password_file_has_no_effect_if_it_is_empty_or_a_digest_is_set() {
    for (password, config, is_valid) in
        [("a", "", true), ("", "", false), ("a", SUPERUSER_CONFIG, false)]
    {
        let (ensemble, _file) = install(password, config);
        let login = format!("shell --server={} --user=super whoami", ensemble.connect_string());
        let (code, _, errors) = run(sudo(&ensemble, &login).env("ZOOKEEPER_PASSWORD", password));
        assert_eq!((code == 0, errors.contains("refuses")), (is_valid, !is_valid), "{errors}");
    }
}
