//! Files as people save them, and the check of an installation before a move.

use super::{PROGRAM, run, start, tool};
use harness::pki::Authority;
use harness::{Ensemble, Programs};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A text as editors and shells write it.
fn variants(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    [text.into(), format!("{text} \n").into(), windows.into(), utf16]
}

#[test]
fn the_server_and_the_tool_read_the_same_password_from_each_kind_of_file() {
    for bytes in variants("sesame") {
        let config = "DigestAuthenticationProvider.superPasswordFile=DIR/password\n";
        let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "S", config).unwrap();
        fs::write(ensemble.members[0].dir.join("password"), &bytes).unwrap();
        ensemble.start_all().unwrap();

        for file in [&bytes[..], b"sesame"] {
            let path = ensemble.dir().join("own-password");
            fs::write(&path, file).unwrap();
            let mut shell = tool("shell", &ensemble);
            let (_, output, errors) =
                run(shell.args(["--user=super", "--password-file"]).arg(path).arg("whoami"));
            assert!(output.contains("super:"), "{bytes:?}, {file:?}: {output}{errors}");
        }
    }
}

#[test]
fn an_export_and_a_script_are_read_in_each_encoding() {
    let ensemble = start("S", "");
    let file = ensemble.dir().join("export.json");
    for (number, bytes) in variants(r#"[{"path": "/", "data": "é"}]"#).iter().enumerate() {
        fs::write(&file, bytes).unwrap();
        let script = ensemble.dir().join("script");
        let lines = format!("import /{number} {}\nget /{number}", file.display());
        fs::write(&script, &variants(&lines)[number]).unwrap();
        let (code, output, errors) =
            run(tool("shell", &ensemble).stdin(fs::File::open(script).unwrap()));
        assert_eq!((code, output.lines().last()), (0, Some("é")), "{errors}");
    }

    fs::write(&file, b"[{\"path\": \"/\", \"data\": \"\xe9\"}]").unwrap();
    let (_, _, errors) = run(tool("shell", &ensemble).args(["import", "/latin"]).arg(file));
    assert!(errors.contains("not UTF-8"), "{errors}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_server_keeps_its_data_on_a_file_system_without_locks_or_syncs_of_directories() {
    // Not in the ensemble's directory, which may forbid executable files.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let library = dir.path().join("shared_folder.so");
    let arguments = "-std=gnu23 -Wall -Wextra -Werror -shared -fPIC tests/tools/shared_folder.c -o";
    let (code, _, errors) = run(Command::new("cc").args(arguments.split(' ')).arg(&library));
    assert_eq!(code, 0, "{errors}");
    let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "S", "").unwrap();
    ensemble.members[0].variables.push(("LD_PRELOAD".into(), library.into()));

    ensemble.start_all().unwrap();
    ensemble.members[0].wait_for_line(&["this file system has no locks"]).unwrap();
    assert_eq!(run(tool("shell", &ensemble).args(["create", "/a", "kept"])).0, 0);
    ensemble.members[0].kill();
    ensemble.start_all().unwrap();
    assert_eq!(run(tool("shell", &ensemble).args(["get", "/a"])).1, "kept");
}

#[test]
fn the_systemd_unit_retries_a_start_until_an_agent_has_written_the_key_store() {
    let stores =
        "ssl.quorum.keyStore.location=DIR/key.pem\nssl.quorum.trustStore.location=DIR/trust.pem";
    let config = format!("standaloneEnabled=false\nsslQuorum=true\n{stores}");
    let mut ensemble = Ensemble::configure(&Programs::ours(PROGRAM), "S", &config).unwrap();
    let dir = ensemble.members[0].dir.clone();
    let (code, _, errors) = run(Command::new(PROGRAM).arg("run").arg(dir.join("zoo.cfg")));
    assert!(code != 0 && errors.contains("key.pem: can't be read"), "{errors}");

    let unit = include_str!("../../../deploy/systemd/zabra.service");
    let setting = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name));
    assert_eq!(["Restart=", "StartLimitIntervalSec="].map(setting), [Some("always"), Some("0")]);
    let mut final_codes = setting("RestartPreventExitStatus=").unwrap_or_default().split(' ');
    assert!(!final_codes.any(|final_code| final_code == code.to_string()));

    Authority::new("members").write_stores(&dir).unwrap();
    ensemble.start_all().unwrap();
}

/// The files in a directory and below, with their content.
fn files_in(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        files.extend(if path.is_dir() {
            files_in(&path)
        } else {
            vec![(path.clone(), fs::read(path).unwrap())]
        });
    }
    files.sort();
    files
}

#[test]
fn doctor_says_what_a_start_would_make_of_an_installation_and_changes_nothing() {
    let mut ensemble = start("S", "");
    run(tool("shell", &ensemble).args(["create", "/b", "", "digest:bob:x:cdrwa"]));
    ensemble.members[0].stop().unwrap();
    let (member, dir) = (&ensemble.members[0], &ensemble.members[0].dir);
    let doctor = |options: &[&str]| {
        let before = files_in(dir);
        let mut doctor = Command::new(PROGRAM);
        doctor.args(["doctor", "--skip=disk-space", "--config"]).arg(dir.join("zoo.cfg"));
        let (code, output, errors) = run(doctor.args(options));
        assert!(files_in(dir) == before, "doctor has changed a file");
        (code, output + &errors)
    };
    let expect = |(code, text): (i32, String), expected, words: &str| {
        assert!(code == expected && text.contains(words), "{code}: {text}");
    };

    expect(doctor(&[]), 0, "no problems found");
    expect(doctor(&["-DDigestAuthenticationProvider.enabled=false"]), 3, "digest: access lists");

    fs::write(dir.join("java.env"), "SERVER_JVMFLAGS=-Dzookeeper.snapCount=500").unwrap();
    expect(doctor(&[]), 1, "sets zookeeper.snapCount");
    expect(doctor(&["-Dzookeeper.snapCount=500"]), 0, "no problems found");
    fs::remove_file(dir.join("java.env")).unwrap();

    let stores = format!(
        "ssl.keyStore.location={0}/key.pem\nssl.trustStore.location={0}/trust.pem",
        dir.display()
    );
    member.edit_config(|text| format!("{text}secureClientPort=2281\n{stores}")).unwrap();
    expect(doctor(&[]), 1, "key.pem: can't be read");
    Authority::new("members").write_stores(dir).unwrap();
    expect(doctor(&[]), 0, "The clients' own keys");
    let trusted = fs::read_to_string(dir.join("trust.pem")).unwrap();
    let block = |label| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    fs::write(dir.join("trust.pem"), trusted + &block("CERTIFICATE") + &block("X509 CRL")).unwrap();
    expect(doctor(&[]), 3, "trust.pem: ignored certificate number 2, which is malformed");
    expect(doctor(&[]), 3, "trust.pem: ignored a block of the kind `X509 CRL`");
}
