//! Completions and man pages.

use crate::tools::{PROGRAM, run};
use std::os::unix::process::CommandExt;
use std::process::Command;

#[test]
fn bash_and_kubectl_complete_commands_and_options() {
    let script = r#"source <("$0" completions bash)
        function=$(complete -p zookeeper-server | sed 's/.*-F \([^ ]*\).*/\1/')
        COMP_WORDS=(zookeeper-server shell --cac) COMP_CWORD=2
        $function zookeeper-server --cac shell
        echo "${COMPREPLY[@]}""#;
    assert_eq!(run(Command::new("bash").args(["-c", script, PROGRAM])).1, "--cacert\n");
    let complete = |words| run(Command::new(PROGRAM).arg0("kubectl_complete-zk").args(words)).1;
    assert_eq!(complete(["shell", "demo", "--n"]), "--namespace\n");
    assert_eq!(complete(["shell", "demo", "exp"]), "export\n");
}

#[test]
fn each_name_of_the_program_has_man_pages_with_its_options() {
    let dir = harness::scratch().unwrap();
    for (name, option) in [("zookeeper-server", "cacert"), ("kubectl-zk", "kubeconfig")] {
        assert_eq!(run(Command::new(PROGRAM).arg0(name).arg("man").arg(dir.path())).0, 0);
        let page = std::fs::read_to_string(dir.path().join(format!("{name}-shell.1"))).unwrap();
        assert!(page.contains(option), "{page}");
    }
}
