//! The tools without options, beside a member that has a file with the superuser's password.

use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start};
use harness::{Ensemble, PATIENCE, Programs, wait_for};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::{fs, thread};
use tempfile::NamedTempFile;
use zk_admin_api::history::JournalEntry;

/// The person of each entry of a session journal, once it has `count` entries.
pub(super) fn wait_for_persons(data_dir: &Path, count: usize) -> Vec<String> {
    let read = || {
        let files = fs::read_dir(data_dir.join("sessions")).ok()?;
        let text: String =
            files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect();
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

#[test]
fn the_password_reaches_the_other_members_but_no_impostor_on_a_stopped_members_port() {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, "hunter2").unwrap();
    let config =
        format!("DigestAuthenticationProvider.superPasswordFile={}", file.path().display());
    let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "SSS", &config).unwrap();
    // As on three machines, which have the same admin port.
    let port = ensemble.members[0].admin_port;
    for member in &ensemble.members {
        let edit = |text: String| {
            let text = text
                .replace("server.2=127.0.0.1", "server.2=127.0.0.2")
                .replace("server.3=127.0.0.1", "server.3=127.0.0.3");
            format!("{text}admin.serverAddress=127.0.0.{}\nadmin.serverPort={port}\n", member.id)
        };
        member.edit_config(edit).unwrap();
    }
    ensemble.start_all().unwrap();
    let doctor = |ensemble: &Ensemble| run(&mut sudo(ensemble, "doctor --timeout=60")).1;
    let report = doctor(&ensemble);
    assert!(!report.contains("password was not sent"), "{report}");

    let address = ([127, 0, 0, 3], port).into();
    let page = harness::http::Request::new(address, "GET", "/member").fetch().unwrap();
    ensemble.members[2].kill();
    let (listener, (sender, received)) = (TcpListener::bind(address).unwrap(), mpsc::channel());
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            sender.send(lines.take_while(|line| !line.is_empty()).collect::<String>()).unwrap();
            let _closed = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{page}");
        }
    });
    let report = doctor(&ensemble);
    let requests: String = received.try_iter().collect();
    assert!(!requests.contains("hunter2"), "{requests}");
    assert!(report.contains("password was not sent"), "{report}");
}
