//! Completions and man pages.

use crate::tools::{PROGRAM, run};
use std::process::Command;

#[test]
fn bash_completes_commands_and_options() {
    let script = r#"source <("$0" completions bash)
        function=$(complete -p zabra | sed 's/.*-F \([^ ]*\).*/\1/')
        COMP_WORDS=(zabra shell --cac) COMP_CWORD=2
        $function zabra --cac shell
        echo "${COMPREPLY[@]}""#;
    assert_eq!(run(Command::new("bash").args(["-c", script, PROGRAM])).1, "--cacert\n");
}

#[test]
fn the_man_pages_have_the_options_of_the_server() {
    let dir = harness::scratch().unwrap();
    assert_eq!(run(Command::new(PROGRAM).arg("man").arg(dir.path())).0, 0);
    let page = std::fs::read_to_string(dir.path().join("zabra-shell.1")).unwrap();
    assert!(page.contains("cacert"), "{page}");
}
