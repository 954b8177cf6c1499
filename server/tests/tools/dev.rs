//! `dev`, and the tools without options.

use crate::tools::shell::{assert_fails, enter};
use crate::tools::terminal::Terminal;
use crate::tools::{PROGRAM, run, start};
use harness::{Client, Connect, PATIENCE, free_ports, wait_until};
use rustix::process::Signal;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const PORTS: u16 = 12;

/// A user with a home directory and ports of their own.
pub(super) struct Developer {
    home: TempDir,
    pub(super) port: u16,
}

fn first_of_free_ports() -> u16 {
    loop {
        let ports = free_ports(PORTS.into());
        if ports.is_sorted_by(|a, b| a + 1 == *b) {
            return ports[0];
        }
    }
}

pub(super) fn start_dev(command: Command) -> Terminal {
    let mut terminal = Terminal::start(command, 500, 50);
    terminal.wait_for("Press Ctrl+C");
    terminal
}

fn interrupt(mut dev: Terminal) -> String {
    dev.send("\x03");
    assert!(dev.wait_for_exit().success(), "{}", dev.text());
    dev.text()
}

/// The commands that `dev` suggests.
fn suggestions(dev: &Terminal) -> Vec<String> {
    let screen = dev.text();
    let lines = screen.lines().filter_map(|line| line.strip_prefix("     "));
    lines.map(str::to_owned).collect()
}

impl Developer {
    pub(super) fn new() -> Self {
        Developer { home: harness::scratch().unwrap(), port: first_of_free_ports() }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("HOME", self.home.path()).env_remove("XDG_STATE_HOME").current_dir(&self.home);
        command
    }

    pub(super) fn zk(&self, line: &str) -> Command {
        let mut command = self.command(PROGRAM);
        command.args(line.split_whitespace());
        command
    }

    pub(super) fn dev(&self) -> Command {
        self.zk(&format!("dev --port {}", self.port))
    }

    /// Runs a line of `sh`. Returns standard output, followed by standard error.
    #[track_caller]
    pub(super) fn sh(&self, line: &str) -> String {
        let (code, output, errors) = run(self.command("sh").args(["-c", line]));
        assert_eq!(code, 0, "{line}: {output}{errors}");
        output + &errors
    }

    #[track_caller]
    pub(super) fn succeed(&self, line: &str) -> String {
        let (tool, rest) = line.split_once(' ').unwrap();
        // Machines that run tests stall.
        self.sh(&format!("'{PROGRAM}' {tool} --timeout=60 {rest}"))
    }

    fn state(&self, path: &str) -> PathBuf {
        self.home.path().join(".local/state/zabra").join(path)
    }

    fn open_ports(&self, host: &str) -> usize {
        let ports = self.port..self.port + PORTS;
        ports.filter(|port| TcpStream::connect((host, *port)).is_ok()).count()
    }
}

#[test]
fn the_tools_write_and_undo_without_options_and_the_data_survives_a_restart() {
    let mut user = Developer::new();
    let dev = start_dev(user.dev());
    let outputs: Vec<_> = suggestions(&dev)[..3].iter().map(|line| user.sh(line)).collect();
    let (_, advice) = outputs[2].split_once("--at ").unwrap();
    let zxid = advice.split_whitespace().last().unwrap();
    user.sh(&(suggestions(&dev)[3].replace("ZXID", zxid) + " --yes"));
    assert!(user.succeed("top --once").contains("leader"));
    let (_, report, _) = run(&mut user.zk("doctor"));
    assert!(!report.contains("password") && !report.contains("does not answer"), "{report}");
    interrupt(dev);

    user.port = first_of_free_ports();
    let _dev = start_dev(user.dev());
    assert_eq!(user.succeed("shell get /hello"), "world");
}

#[test]
fn members_listen_only_on_loopback_and_only_the_user_can_read_the_password() {
    let user = Developer::new();
    let _dev = start_dev(user.dev());
    // On Linux, a socket that listens on all addresses also accepts this one.
    if cfg!(target_os = "linux") {
        assert_eq!(user.open_ports("127.0.0.2"), 0);
    }
    for file in ["dev.json", "dev/superuser-password"] {
        let mode = fs::metadata(user.state(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{file}");
    }
}

#[test]
fn a_damaged_record_of_a_running_dev_leads_to_no_other_server() {
    let user = Developer::new();
    let _dev = start_dev(user.dev());
    fs::write(user.state("dev.json"), "{").unwrap();
    let (code, _, errors) = run(&mut user.zk("shell ls /"));
    assert!(code == 2 && errors.contains("dev.json"), "{code}: {errors}");
}

#[test]
fn a_port_in_use_is_reported_before_a_member_starts() {
    let user = Developer::new();
    let port = user.port + PORTS - 1;
    let _listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    assert_fails(run(&mut user.dev()), &format!("port {port} is in use"));
    assert!(!user.state("dev/member-1").exists());
}

#[test]
fn a_directory_that_other_users_can_change_is_refused() {
    let user = Developer::new();
    let dir = user.state("dev");
    fs::create_dir_all(&dir).unwrap();
    fs::set_permissions(dir, PermissionsExt::from_mode(0o777)).unwrap();
    assert_fails(run(&mut user.dev()), "other users can change");
}

#[test]
fn a_member_that_can_not_start_shows_its_reason_and_the_others_stop() {
    let user = Developer::new();
    fs::create_dir_all(user.state("dev/member-2")).unwrap();
    fs::write(user.state("dev/member-2/version-2"), "").unwrap();
    let result = run(&mut user.dev());
    assert_fails(result.clone(), "member 2 did not start");
    assert_fails(result, "version-2");
    assert_eq!(user.open_ports("127.0.0.1"), 0);
}

#[test]
fn ctrl_c_and_signals_end_all_members() {
    let user = Developer::new();
    let screen = interrupt(start_dev(user.dev()));
    assert!(!screen.contains("has stopped"), "{screen}");
    assert_eq!(user.open_ports("127.0.0.1"), 0);
    for signal in [Signal::TERM, Signal::HUP, Signal::KILL] {
        let user = Developer::new();
        let dev = start_dev(user.dev());
        dev.signal(signal);
        wait_until("the members' exit", PATIENCE, || user.open_ports("127.0.0.1") == 0).unwrap();
    }
}

#[test]
fn a_second_dev_needs_its_own_directory_and_prints_commands_with_options() {
    let user = Developer::new();
    let _first = start_dev(user.dev());
    assert_fails(run(&mut user.dev()), "another `dev` is using");
    let mut command = user.zk(&format!("dev --port {}", first_of_free_ports()));
    command.args(["--data-dir", r"it's \other"]);
    let second = start_dev(command);
    let lines = suggestions(&second);
    user.sh(&lines[0]);
    assert_eq!(user.succeed("shell ls /"), "[zookeeper]\n");
    assert!(user.sh(&lines[2]).contains("world"));
}

#[test]
fn two_members_keep_serving_without_the_leader() {
    let user = Developer::new();
    let mut dev = start_dev(user.dev());
    user.sh(&suggestions(&dev)[4]);
    dev.wait_for("The other two keep serving");
    let is_writable = || run(&mut user.zk("shell set / x")).0 == 0;
    wait_until("a new leader", PATIENCE, is_writable).unwrap();
}

#[test]
fn explicit_options_win_and_other_servers_get_no_password() {
    let (user, other) = (Developer::new(), start("S", ""));
    let other = other.connect_string();
    let _dev = start_dev(user.dev());
    assert!(user.succeed("shell whoami").contains("super"));
    assert!(!user.succeed(&format!("shell --server {other} whoami")).contains("super"));
    let script = format!("printf 'connect {other}\\nwhoami\\n' | '{PROGRAM}' shell");
    assert!(!user.sh(&script).contains("super"));
    let ids =
        user.sh(&format!("ZOOKEEPER_PASSWORD=x '{PROGRAM}' shell --user eve --digest whoami"));
    assert!(ids.contains("digest:eve") && !ids.contains("super"), "{ids}");
}

#[test]
fn a_shell_that_outlives_dev_sends_nothing_to_the_next_server_on_its_port() {
    let user = Developer::new();
    let dev = start_dev(user.dev());
    let mut shell = Terminal::start(user.zk("shell"), 100, 30);
    shell.wait_for("Using the ensemble of `dev`");
    enter(&mut shell, "whoami");
    interrupt(dev);
    let stranger = TcpListener::bind(("127.0.0.1", user.port)).unwrap();
    stranger.set_nonblocking(true).unwrap();
    let (mut stream, _) =
        harness::wait_for("a reconnect", PATIENCE, || stranger.accept().ok()).unwrap();
    stream.set_nonblocking(false).unwrap();
    let mut received = Vec::new();
    stream.read_to_end(&mut received).unwrap();
    assert_eq!(received, b"");
}

#[test]
fn temporary_servers_run_side_by_side_and_leave_nothing_behind() {
    let developer = Developer::new();
    let mut command = developer.zk("dev --temporary --exit-with-stdin");
    command.env("TMPDIR", developer.home.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
    for (mut dev, signal) in
        [None, Some("-TERM"), Some("-HUP")].map(|signal| (command.spawn().unwrap(), signal))
    {
        let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines();
        let address = lines.next().unwrap().unwrap().parse().unwrap();
        let mut client = Client::connect(address, &Connect::default()).unwrap();
        assert_eq!(client.create("/only-here", b"", 0).unwrap(), 0);

        let input = dev.stdin.take();
        match signal {
            Some(signal) => assert!(
                Command::new("kill")
                    .args([signal, &dev.id().to_string()])
                    .status()
                    .unwrap()
                    .success()
            ),
            None => drop(input),
        }
        assert!(dev.wait().unwrap().success());
        assert!(lines.next().is_none() && harness::is_closed(&mut client.stream).unwrap());
    }
    assert_eq!(fs::read_dir(&developer.home).unwrap().count(), 0);
}
