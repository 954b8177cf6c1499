//! `zabra dev`: three members on this machine for developers of applications, or one for their tests.

use super::private_dir::{self, LockError};
use super::{Exit, block_on, fail};
use crate::admin::client::request;
use crate::admin::connection::AdminSecurity;
use clap::{Args, value_parser};
use futures::future::select_all;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::DirBuilderExt;
use std::path::{self, Path, PathBuf};
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;
use tokio::process::{Child, ChildStdin, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use zk_auth::password_hash::PasswordHash;
use zk_client::http::Method;
use zk_commands::state_dir::{open_private, state_dir};
use zk_commands::target::{DevEnsemble, DevMember};
use zk_commands::text::shell_quoted;
use zk_os::random_nonce;
use zk_protocol::server_list::HostPort;

const HOST: &str = DevEnsemble::HOST;
const MEMBERS: u16 = 3;
const PORTS: u16 = 4 * MEMBERS;
const PASSWORD_FILE: &str = "superuser-password";
const COMMON_CONFIG: &str = "tickTime=2000\npreAllocSize=1024\nautopurge.purgeInterval=1\n\
                             maxClientCnxns=0\nextendedTypesEnabled=true\n4lw.commands.whitelist=*\n";
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Args)]
pub(super) struct Dev {
    /// The first of 12 consecutive ports: three each for clients, AdminServers, the quorum and
    /// elections.
    #[arg(long, default_value_t = 2181, value_parser = value_parser!(u16).range(1..=i64::from(u16::MAX - PORTS)))]
    port: u16,
    /// The directory for data, logs and the superuser's password. Default:
    /// ~/.local/state/zabra/dev.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// For tests: run one server on a free port, with data that is deleted at the end. Prints only
    /// HOST:PORT, as soon as the server serves.
    #[arg(long, conflicts_with_all = ["port", "data_dir"])]
    temporary: bool,
    /// Stop when standard input closes, so that a killed test leaves nothing behind.
    #[arg(long)]
    exit_with_stdin: bool,
}

#[derive(Debug, thiserror::Error)]
enum DevError {
    #[error(
        "port {0} is in use: stop the program that listens on it, or choose the first of {PORTS} free ports with --port"
    )]
    PortInUse(u16),
    #[error("can't listen on port {0}: {1}; choose other ports with --port")]
    Listen(u16, io::Error),
    #[error("another `dev` is using {}: stop it, or choose another --data-dir and --port", .0.display())]
    DirectoryInUse(PathBuf),
    #[error("can't write to {}: {}; choose another directory with --data-dir", .0.display(), .1)]
    Directory(PathBuf, io::Error),
    #[error("other users can change {}: choose a --data-dir that only you can write to", .0.display())]
    DirectoryShared(PathBuf),
    #[error("can't find the default data directory: {0}; choose one with --data-dir")]
    DefaultDirectory(io::Error),
    #[error("can't {0}: {1}")]
    System(&'static str, io::Error),
    #[error("member {} did not start: {}\nIts log is {}", .0, .1, .2.display())]
    Start(u16, String, PathBuf),
    #[error("all members have stopped; start `dev` again")]
    AllStopped,
    #[error("the server has failed: {0}")]
    Temporary(String),
}

type Outcome<T = ()> = Result<T, DevError>;

fn system(operation: &'static str) -> impl FnOnce(io::Error) -> DevError {
    move |error| DevError::System(operation, error)
}

struct MemberPorts {
    client: u16,
    admin: u16,
    quorum: u16,
    election: u16,
}

struct MemberProcess {
    id: u16,
    pid: u32,
    log: PathBuf,
    process: Child,
    /// The member exits when this pipe closes. `Child::wait` would close the one in `process`.
    _stdin: Option<ChildStdin>,
}

impl Dev {
    pub(super) fn execute(self) -> ExitCode {
        let result = block_on(self.run()).map_err(system("start the runtime"));
        match result.flatten() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(Exit::Failed, error),
        }
    }

    async fn run(&self) -> Outcome {
        let stop = stop_request(self.exit_with_stdin)?;
        if self.temporary {
            return run_temporary(stop).await;
        }

        let dir = match &self.data_dir {
            Some(dir) => path::absolute(dir).map_err(system("find the current directory"))?,
            None => state_dir().map_err(DevError::DefaultDirectory)?.join("dev"),
        };
        let _lock = lock_directory(&dir)?;
        (self.port..self.port + PORTS).try_for_each(check_port)?;
        let mut members = Vec::new();
        let result = tokio::select! {
            result = self.supervise(&dir, &mut members) => result,
            () = stop => Ok(()),
        };
        // Acknowledged writes are durable, and no member remains to take over leadership.
        for member in &mut members {
            let _already_stopped = member.process.kill().await;
        }
        result.inspect(|()| print(&format!("\nStopped. The data stays in {}", dir.display())))
    }

    /// The ports of the member `id`, which counts from 1. Each kind of port has a block of consecutive
    /// numbers, with one number for each member.
    fn ports(&self, id: u16) -> MemberPorts {
        let in_block = |block: u16| self.port + block * MEMBERS + id - 1;
        MemberPorts {
            client: in_block(0),
            admin: in_block(1),
            quorum: in_block(2),
            election: in_block(3),
        }
    }

    /// Starts the members, and reports each member that stops.
    async fn supervise(&self, dir: &Path, members: &mut Vec<MemberProcess>) -> Outcome {
        let unwritable = |error| DevError::Directory(dir.to_owned(), error);
        let program = std::env::current_exe().map_err(system("find this program's file"))?;
        let mut ensemble = DevEnsemble {
            password: read_or_create_password(dir).map_err(unwritable)?,
            members: Vec::new(),
        };
        for id in 1..=MEMBERS {
            self.write_config(id, dir, &ensemble.password).map_err(unwritable)?;
            members
                .push(MemberProcess::start(id, &program, dir).map_err(system("start a member"))?);
            let ports = self.ports(id);
            ensemble.members.push(DevMember { client_port: ports.client, admin_port: ports.admin });
        }

        let leader = tokio::select! {
            (index, status) = wait_for_exit(members) => return Err(members[index].start_error(status?)),
            leader = self.wait_until_serving(dir) => leader?,
        };
        let record = ensemble.publish();
        let leader_pid = members[usize::from(leader - 1)].pid;
        print(&introduction(&ensemble, &program, dir, leader_pid, record.as_ref().err()));

        while !members.is_empty() {
            let (index, status) = wait_for_exit(members).await;
            let (MemberProcess { id, log, .. }, status) = (members.remove(index), status?);
            let effect = match members.len() {
                2 => "The other two keep serving",
                _ => "The ensemble has no quorum",
            };
            print(&format!(
                "Member {id} has stopped ({status}). Its log is {}\n\
                 {effect}. Restart `dev` to run all three again.",
                log.display()
            ));
        }
        Err(DevError::AllStopped)
    }

    fn write_config(&self, id: u16, dir: &Path, password: &str) -> io::Result<()> {
        let admin_port = self.ports(id).admin;
        let digest = PasswordHash::default().id_of(&format!("super:{password}"));
        let home = member_dir(dir, id);
        let data_dir = home.to_string_lossy().replace('\\', r"\\");
        let mut config = format!(
            "# `zabra dev` replaces this file at each start.\n\
             {COMMON_CONFIG}dataDir={data_dir}\ninitLimit=30\nsyncLimit=30\n\
             admin.serverAddress={HOST}\nadmin.serverPort={admin_port}\n\
             DigestAuthenticationProvider.superDigest={digest}\n"
        );
        for id in 1..=MEMBERS {
            let MemberPorts { client, quorum, election, .. } = self.ports(id);
            config += &format!("server.{id}={HOST}:{quorum}:{election};{HOST}:{client}\n");
        }
        fs::create_dir_all(&home)?;
        fs::write(home.join("myid"), format!("{id}\n"))?;
        fs::write(home.join("zoo.cfg"), config)
    }

    /// Waits until all members serve, and returns the leader's id.
    async fn wait_until_serving(&self, dir: &Path) -> Outcome<u16> {
        let mut leader = 1;
        for id in 1..=MEMBERS {
            let state = wait_until_ready(self.ports(id).admin).await;
            let state = state.map_err(|reason| DevError::Start(id, reason, log_file(dir, id)))?;
            if state.contains("leader") {
                leader = id;
            }
        }
        Ok(leader)
    }
}

/// Completes at SIGINT or SIGTERM, and optionally at the end of standard input.
fn stop_request(with_stdin: bool) -> Outcome<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(system("handle signals"))?;
    let mut terminate = signal(SignalKind::terminate()).map_err(system("handle signals"))?;
    let (report_end, has_ended) = oneshot::channel();
    if with_stdin {
        // Not a task, because the runtime would wait for its read.
        std::thread::spawn(move || report_end.send(io::copy(&mut io::stdin(), &mut io::sink())));
    }
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            Ok(_) = has_ended => {}
        }
    })
}

/// Polls `/ready` for up to [`START_TIMEOUT`]. Returns the text of `/ready`, or why the member does not
/// serve.
async fn wait_until_ready(admin_port: u16) -> Result<String, String> {
    let (deadline, admin) = (Instant::now() + START_TIMEOUT, HostPort::new(HOST, admin_port));
    loop {
        match request(&AdminSecurity::default(), &admin, Method::GET, "/ready").await {
            Ok(page) if page.status == 200 => return Ok(page.body),
            _ if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            page => {
                let state = page.map_or_else(|error| error.to_string(), |page| page.body);
                return Err(format!("not serving after {START_TIMEOUT:?}: {}", state.trim()));
            }
        }
    }
}

/// Runs one server in a temporary directory, and prints its address once it serves. Ends when `stop`
/// completes, at SIGHUP, or when the server fails.
async fn run_temporary(stop: impl Future<Output = ()>) -> Outcome {
    let dir =
        tempfile::TempDir::with_prefix("zabra-").map_err(system("create a temporary directory"))?;
    // A closed terminal would otherwise leave the directory behind.
    let mut hangup = signal(SignalKind::hangup()).map_err(system("handle signals"))?;
    let client = FreePort::find().map_err(system("find a free port"))?;
    let admin = FreePort::find().map_err(system("find a free port"))?;
    let mut server =
        start_temporary(dir.path(), client.port, admin.port).map_err(system("start the server"))?;

    let announce = async {
        wait_until_ready(admin.port).await?;
        print(&format!("{HOST}:{}", client.port));
        Ok(())
    };
    let result = tokio::select! {
        Err(reason) = announce => Err(reason),
        _ = hangup.recv() => Ok(()),
        Ok(status) = server.process.wait() => Err(server.cause_of_exit(status)),
        () = stop => Ok(()),
    };
    let _already_stopped = server.process.kill().await;
    result.map_err(DevError::Temporary)
}

fn start_temporary(dir: &Path, client_port: u16, admin_port: u16) -> io::Result<MemberProcess> {
    let home = member_dir(dir, 1);
    let data_dir = home.to_string_lossy().replace('\\', r"\\");
    // Tests of expiry want short sessions, and a debugger wants long ones.
    let config = format!(
        "{COMMON_CONFIG}dataDir={data_dir}\nforceSync=no\n\
         minSessionTimeout=500\nmaxSessionTimeout=3600000\n\
         clientPortAddress={HOST}\nclientPort={client_port}\n\
         admin.serverAddress={HOST}\nadmin.serverPort={admin_port}\n"
    );
    fs::DirBuilder::new().mode(0o700).create(&home)?;
    fs::write(home.join("zoo.cfg"), config)?;
    MemberProcess::start(1, &std::env::current_exe()?, dir)
}

struct FreePort {
    port: u16,
    /// Linux offers a bound port to nobody else, but lets the server listen on it. macOS would not.
    _reservation: Option<TcpSocket>,
}

impl FreePort {
    fn find() -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let port = socket.local_addr()?.port();
        Ok(FreePort { port, _reservation: cfg!(target_os = "linux").then_some(socket) })
    }
}

impl MemberProcess {
    fn start(id: u16, program: &Path, dir: &Path) -> io::Result<Self> {
        let log = log_file(dir, id);
        let mut process = Command::new(program)
            .args(["run", "--exit-with-stdin"])
            .arg(member_dir(dir, id).join("zoo.cfg"))
            // Ctrl+C must reach only `dev`, which would otherwise report the members as failed.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(File::create(&log)?)
            .spawn()?;
        let _stdin = process.stdin.take();
        let pid = process.id().ok_or(ErrorKind::NotFound)?;
        Ok(MemberProcess { id, pid, log, process, _stdin })
    }

    fn start_error(&self, status: ExitStatus) -> DevError {
        DevError::Start(self.id, self.cause_of_exit(status), self.log.clone())
    }

    /// The last error message in the member's log, or else its exit status.
    fn cause_of_exit(&self, status: ExitStatus) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let error = log.lines().rev().find_map(|line| line.strip_prefix("zabra: "));
        error.map_or_else(|| status.to_string(), str::to_owned)
    }
}

fn member_dir(dir: &Path, id: u16) -> PathBuf {
    dir.join(format!("member-{id}"))
}

fn log_file(dir: &Path, id: u16) -> PathBuf {
    dir.join(format!("member-{id}.log"))
}

/// Returns the index of the first member that exits. `members` must not be empty.
async fn wait_for_exit(members: &mut [MemberProcess]) -> (usize, Outcome<ExitStatus>) {
    let exits = members.iter_mut().map(|member| Box::pin(member.process.wait()));
    let (status, index, _) = select_all(exits).await;
    (index, status.map_err(system("wait for a member")))
}

fn lock_directory(dir: &Path) -> Outcome<File> {
    private_dir::lock(dir, "dev.lock").map_err(|error| match error {
        LockError::Shared => DevError::DirectoryShared(dir.to_owned()),
        LockError::InUse => DevError::DirectoryInUse(dir.to_owned()),
        LockError::Io(error) => DevError::Directory(dir.to_owned(), error),
    })
}

/// Fails unless a member could listen on `port`.
fn check_port(port: u16) -> Outcome {
    match TcpListener::bind((HOST, port)).map(drop) {
        Err(error) if error.kind() != ErrorKind::AddrInUse => Err(DevError::Listen(port, error)),
        // On macOS, `bind` succeeds while another program listens on all addresses.
        Ok(()) if TcpStream::connect((HOST, port)).is_err() => Ok(()),
        _ => Err(DevError::PortInUse(port)),
    }
}

fn read_or_create_password(dir: &Path) -> io::Result<String> {
    let mut file = open_private(&dir.join(PASSWORD_FILE))?;
    let mut password = io::read_to_string(&file)?;
    if password.is_empty() {
        password = random_nonce()?;
        writeln!(file, "{password}")?;
    }
    Ok(password.trim_end_matches(['\r', '\n']).to_owned())
}

/// The text that `dev` prints once the members serve. `publish_error` is why the tools can't find the
/// ensemble by themselves; the examples then have options for that.
fn introduction(
    ensemble: &DevEnsemble,
    program: &Path,
    dir: &Path,
    leader_pid: u32,
    publish_error: Option<&io::Error>,
) -> String {
    let servers = ensemble.addresses(|member| member.client_port);
    let admins = ensemble.addresses(|member| member.admin_port);
    let [program, password, dir] =
        [program, &dir.join(PASSWORD_FILE), dir].map(|path| shell_quoted(&path.to_string_lossy()));
    let (note, options) = publish_error.map_or_else(Default::default, |error| {
        (
            format!("The tools need options for this ensemble: {error}.\n"),
            format!(" --server {servers} --admin {admins} --user super --password-file {password}"),
        )
    });
    format!(
        "Three members are serving.

  Connect string  {servers}
  AdminServers    {admins}
  Data and logs   {dir}
  Superuser       super, with the password in {password}

{note}Try this in another terminal:

1. Write a node:
     {program} shell{options} create /hello world
2. Delete it, see who did that, and undo it with the ZXID from the command that `history` suggests:
     {program} shell{options} delete /hello
     {program} history{options} /hello
     {program} restore{options} /hello --at ZXID
3. Stop the leader, and see another member take over:
     kill {leader_pid}
     {program} top{options}
4. See the members, the nodes and their history in a browser:
     {program} ui{options}

Press Ctrl+C to stop all members."
    )
}

/// Unlike `println!`, does not panic if standard output is closed.
fn print(text: &str) {
    let _closed = writeln!(io::stdout(), "{text}");
}
