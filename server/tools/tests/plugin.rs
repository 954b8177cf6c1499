//! The program `kubectl-zk` without a cluster. `server/tests/tools/kubectl.rs` tests it with servers.

#![cfg(test)]

use std::os::unix::process::CommandExt;
use std::process::Command;

const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-zk");

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn kubectl_completes_commands_and_options() {
    let complete = |words| output(Command::new(PLUGIN).arg0("kubectl_complete-zk").args(words));
    assert_eq!(complete(["shell", "demo", "--n"]), "--namespace\n");
    assert_eq!(complete(["shell", "demo", "exp"]), "export\n");
    assert_eq!(complete(["-n", "top", "she"]), "shell\n");
    assert_eq!(complete(["-n", "prod", "--cont"]), "--context\n");
    assert_eq!(complete(["shell", "ls", "--cont"]), "--context\n");
}

#[test]
fn a_usage_error_says_what_to_type() {
    for (line, expected) in [
        ("history bank", "PATH is missing"),
        ("history /a bank", "the cluster's name comes first"),
        ("bank history /a", "kubectl zk history -n prod bank /billing"),
        ("history /a --since", "a value is required for '--since"),
        ("ls /", "kubectl zk shell -n prod bank ls /billing"),
        ("shell delquota /a -n prod", "write --namespace"),
        ("shell setquota -n 5 /a -n prod", "write --namespace"),
    ] {
        let output = Command::new(PLUGIN).args(line.split(' ')).env("PATH", "").output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && errors.contains(expected), "{line}: {errors}");
    }
}

#[test]
fn the_man_pages_have_the_options_of_the_plugin() {
    let dir = tempfile::tempdir().unwrap();
    output(Command::new(PLUGIN).arg("man").arg(dir.path()));
    let page = std::fs::read_to_string(dir.path().join("kubectl-zk-shell.1")).unwrap();
    assert!(page.contains("kubeconfig"), "{page}");
}

#[test]
fn doctor_offers_no_data_directory() {
    let help = output(Command::new(PLUGIN).args(["-n", "prod", "help", "doctor"]));
    assert!(help.contains("--manifest"), "{help}");
    assert!(!help.contains("data-dir"), "{help}");
}
