//! Runs programs. The error of a failed program contains the end of its output.

use std::io::{BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context, Result, bail};
use fs_err::{self as fs, OpenOptions};

/// The number of output lines in an error.
const TAIL_LINES: usize = 30;

/// The cargo that runs this program.
pub fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    remove_package_variables(&mut cargo);
    cargo
}

/// Removes the variables that Cargo has set for xtask. Some build scripts run again when they change.
pub fn remove_package_variables(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
}

/// Go in this module, without the user's flags and workspace.
pub fn go(module: &Path, arguments: &[&str]) -> Command {
    let mut go = Command::new("go");
    go.args(arguments)
        .current_dir(module)
        .env("CGO_ENABLED", "0")
        // The compiler otherwise generates debug information even if the linker drops it.
        .env("GOFLAGS", "-trimpath -mod=readonly -gcflags=all=-dwarf=false")
        .env("GOWORK", "off")
        // The compiler collects garbage less often, unless it needs much memory.
        .envs([("GOGC", "400"), ("GOMEMLIMIT", "2GiB")]);
    go
}

/// Runs the program and drops its output.
pub fn run(command: &mut Command) -> Result<()> {
    output(command).map(drop)
}

/// Runs the program and returns its standard output.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("start {}", display(command)))?;
    let text = [output.stdout.as_slice(), &output.stderr].concat();
    check_status(command, output.status, &text)?;
    String::from_utf8(output.stdout)
        .with_context(|| format!("read the output of {}", display(command)))
}

/// Runs Git in a repository, and returns its standard output.
pub fn git(repository: &Path, arguments: &[&str]) -> Result<String> {
    output(Command::new("git").args(arguments).current_dir(repository))
}

/// Returns whether the program starts and succeeds.
pub fn succeeds(command: &mut Command) -> bool {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Runs the program with `input` on its standard input.
pub fn run_with_input(command: &mut Command, input: &str) -> Result<()> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("start {}", display(command)))?;
    let mut stdin = child.stdin.take().expect("standard input is a pipe");
    // The write fails when the program has ended early. Then the program's own message comes first.
    let written = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output =
        child.wait_with_output().with_context(|| format!("wait for {}", display(command)))?;
    check_status(command, output.status, &output.stderr)?;
    written.with_context(|| format!("write to {}", display(command)))
}

fn check_status(command: &Command, status: ExitStatus, output: &[u8]) -> Result<()> {
    if !status.success() {
        let output = tail(&String::from_utf8_lossy(output), TAIL_LINES);
        bail!("{} failed with {status}\n{output}", display(command));
    }
    Ok(())
}

/// Runs the program and appends its output to a file.
pub fn run_logged(command: &mut Command, log: &Path) -> Result<()> {
    let mut file = open_log(log)?;
    writeln!(file, "$ {}", display(command))?;
    let status = command
        .stdin(Stdio::null())
        .stdout(file.try_clone()?)
        .stderr(file)
        .status()
        .with_context(|| format!("start {}", display(command)))?;
    check_logged_status(command, status, log)
}

/// Like [`run_logged`], and passes each line of standard error to `observe`. A line that ends with a carriage return
/// shows progress, and is not logged.
pub fn run_observed(
    command: &mut Command,
    log: &Path,
    mut observe: impl FnMut(&str),
) -> Result<()> {
    let mut file = open_log(log)?;
    writeln!(file, "$ {}", display(command))?;
    let mut child = command
        .stdin(Stdio::null())
        .stdout(file.try_clone()?)
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("start {}", display(command)))?;
    let stderr = child.stderr.take().expect("standard error is a pipe");
    let mut line = Vec::new();
    for byte in BufReader::new(stderr).bytes() {
        let byte = byte?;
        line.push(byte);
        if byte == b'\n' {
            file.write_all(&line)?;
        }
        if byte == b'\n' || byte == b'\r' {
            observe(&String::from_utf8_lossy(&line));
            line.clear();
        }
    }
    file.write_all(&line)?;
    check_logged_status(command, child.wait()?, log)
}

fn check_logged_status(command: &Command, status: ExitStatus, log: &Path) -> Result<()> {
    if !status.success() {
        let text = tail(&String::from_utf8_lossy(&fs::read(log)?), TAIL_LINES * 2);
        bail!("{} failed with {status}; the end of {}:\n{text}", display(command), log.display());
    }
    Ok(())
}

/// Opens a log file for appending and creates its directory.
pub fn open_log(path: &Path) -> Result<std::fs::File> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    let file = OpenOptions::new().create(true).append(true).open(path)?;
    Ok(file.into_file())
}

/// The path of a program in `PATH`.
pub fn find(program: &str) -> Option<PathBuf> {
    // Debian has iptables and similar programs in directories that only root's PATH contains.
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin"].map(PathBuf::from))
        .map(|dir| dir.join(program))
        .find(|candidate| is_executable(candidate))
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

/// The last `lines` lines of `text`.
pub fn tail(text: &str, lines: usize) -> String {
    let all: Vec<&str> = text.trim_end().lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// The program and its arguments, separated by spaces.
pub fn display(command: &Command) -> String {
    std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|part| part.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_contains_the_output_of_the_failed_program() {
        let failure = run(Command::new("sh").args(["-c", "echo the cause >&2; exit 3"]))
            .expect_err("the program fails");
        let text = failure.to_string();
        assert!(text.contains("the cause") && text.contains("exit status: 3"), "{text}");
    }

    #[test]
    fn progress_is_observed_but_not_logged() {
        let dir = tempfile::tempdir().expect("a directory");
        let (log, mut lines) = (dir.path().join("log"), Vec::new());
        let mut program = Command::new("sh");
        program.args(["-c", r"printf '1/2\rdone\n' >&2"]);
        run_observed(&mut program, &log, |line| lines.push(line.to_owned())).expect("success");
        assert_eq!(lines, ["1/2\r", "done\n"]);
        let logged = fs::read_to_string(log).expect("a log");
        assert!(logged.ends_with(">&2\ndone\n"), "{logged}");
    }

    #[test]
    fn the_tail_contains_the_last_lines() {
        assert_eq!(tail("a\nb\nc\n", 2), "b\nc");
        assert_eq!(tail("a", 5), "a");
    }

    #[test]
    fn input_reaches_the_program() {
        run_with_input(Command::new("grep").args(["-q", "word"]), "a word").expect("found");
        run_with_input(Command::new("grep").args(["-q", "word"]), "none").expect_err("not found");
    }
}
