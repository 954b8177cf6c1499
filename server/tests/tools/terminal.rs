//! A program in a pseudo-terminal, its screen, and pictures of the screen for the book.

use harness::{PATIENCE, wait_for};
use nix::sys::signal::{SIGHUP, SigHandler, signal};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{grantpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc::{self, Receiver};
use std::time::Instant;
use vt100::{Cell, Color, Parser};

const BACKGROUND: &str = "#1e2127";
const FOREGROUND: &str = "#dcdfe4";
const PALETTE: [&str; 8] =
    ["#7f848e", "#e06c75", "#98c379", "#e5c07b", "#61afef", "#c678dd", "#56b6c2", FOREGROUND];
const CELL_WIDTH: usize = 8;
const CELL_HEIGHT: usize = 18;

/// The screen changes only while a test waits. The program is killed on drop.
pub(crate) struct Terminal {
    program: Child,
    keyboard: File,
    output: Receiver<Vec<u8>>,
    parser: Parser,
}

impl Terminal {
    pub(crate) fn start(mut command: Command, columns: u16, rows: u16) -> Self {
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let keyboard = File::from(open("/dev/ptmx", flags, Mode::empty()).unwrap());
        grantpt(&keyboard).unwrap();
        unlockpt(&keyboard).unwrap();
        let name = ptsname(&keyboard, Vec::new()).unwrap();
        let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        let device = || open(&name, flags, Mode::empty()).unwrap();
        command.stdin(device()).stdout(device()).stderr(device());
        command.env("TERM", "xterm-256color").env_remove("NO_COLOR");
        let device = device();
        tcsetwinsize(&device, size).unwrap();
        let control_terminal = move || {
            // Tests that run under `nohup` would pass on that this signal is ignored.
            // SAFETY: The default action runs no code of this program.
            unsafe { signal(SIGHUP, SigHandler::SigDfl) }?;
            rustix::process::setsid()?;
            Ok(rustix::process::ioctl_tiocsctty(&device)?)
        };
        // SAFETY: The closure makes three system calls. It allocates nothing and takes no lock.
        let program = unsafe { command.pre_exec(control_terminal) }.spawn().unwrap();
        let (sender, output) = mpsc::channel();
        let mut reader = keyboard.try_clone().unwrap();
        std::thread::spawn(move || {
            let mut buffer = [0; 1 << 16];
            while let Ok(length @ 1..) = reader.read(&mut buffer) {
                drop(sender.send(buffer[..length].to_vec()));
            }
        });
        let parser = Parser::new(rows.try_into().unwrap(), columns.try_into().unwrap(), 0);
        Terminal { program, keyboard, output, parser }
    }

    /// Types keys. Enter is `\r`.
    pub(crate) fn send(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.program), signal).unwrap();
    }

    pub(crate) fn text(&self) -> String {
        self.parser.screen().contents()
    }

    /// Returns the screen once it contains `text`. What follows `text` may still be missing.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, text: &str) -> String {
        self.wait_until(text, |screen| screen.contains(text))
    }

    #[track_caller]
    pub(crate) fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&str) -> bool) -> String {
        let deadline = Instant::now() + PATIENCE;
        while !holds(&self.text()) {
            let left = deadline.checked_duration_since(Instant::now());
            match left.and_then(|left| self.output.recv_timeout(left).ok()) {
                Some(bytes) => self.parser.process(&bytes),
                None => panic!("the screen does not show `{what}`:\n{}", self.text()),
            }
        }
        self.text()
    }

    /// Afterwards, the screen has all of the program's output.
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        let status = wait_for("the exit", PATIENCE, || self.program.try_wait().unwrap()).unwrap();
        while let Ok(bytes) = self.output.recv_timeout(PATIENCE) {
            self.parser.process(&bytes);
        }
        status
    }

    /// With `RECORD_PICTURES=1`, writes the screen to `docs/operate/tools/NAME.svg`.
    pub(crate) fn record(&self, name: &str) {
        if std::env::var_os("RECORD_PICTURES").is_some() {
            let dir = Path::new("../docs/operate/tools");
            fs::create_dir_all(dir).unwrap();
            fs::write(dir.join(format!("{name}.svg")), self.svg()).unwrap();
        }
    }

    fn svg(&self) -> String {
        let screen = self.parser.screen();
        let (mut shapes, mut width, mut height) = (String::new(), 0, 0);
        for row in (0..).take_while(|row| screen.cell(*row, 0).is_some()) {
            let cells: Vec<_> = (0..).map_while(|column| screen.cell(row, column)).collect();
            let (mut x, y) = (2 * CELL_WIDTH, (usize::from(row) + 1) * CELL_HEIGHT);
            // Each word has its own position, so that columns align in every font.
            let is_blank = |cell: &Cell| cell.contents().trim().is_empty();
            for word in cells.chunk_by(|a, b| style(a) == style(b) && is_blank(a) == is_blank(b)) {
                let ((color, background, is_bold), length) =
                    (style(word[0]), word.len() * CELL_WIDTH);
                if background != BACKGROUND {
                    shapes += &format!(
                        "<rect x='{x}' y='{y}' width='{length}' height='{CELL_HEIGHT}' fill='{background}'/>"
                    );
                }
                if !is_blank(word[0]) {
                    let text: String = word.iter().map(|cell| cell.contents()).collect();
                    let text = text.replace('&', "&amp;").replace('<', "&lt;");
                    let weight = if is_bold { " font-weight='bold'" } else { "" };
                    shapes += &format!(
                        "<text x='{x}' y='{y}' dy='1em' fill='{color}'{weight}>{text}</text>"
                    );
                    height = y + 2 * CELL_HEIGHT;
                }
                x += length;
            }
            width = x + 2 * CELL_WIDTH;
            shapes.push('\n');
        }
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' viewBox='0 0 {width} {height}' \
             font-family='monospace' font-size='13.3' shape-rendering='crispEdges'>\n\
             <rect width='100%' height='100%' fill='{BACKGROUND}'/>\n{}\n</svg>\n",
            shapes.trim_end()
        )
    }
}

/// The text's color, the background, and whether the text is bold.
fn style(cell: &Cell) -> (&'static str, &'static str, bool) {
    let color = |color, default| match color {
        Color::Idx(index) => PALETTE[usize::from(index) % PALETTE.len()],
        _ => default,
    };
    let text = color(cell.fgcolor(), if cell.dim() { PALETTE[0] } else { FOREGROUND });
    let background = color(cell.bgcolor(), BACKGROUND);
    if cell.inverse() { (background, text, cell.bold()) } else { (text, background, cell.bold()) }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        drop(self.program.kill());
        drop(self.program.wait());
    }
}
