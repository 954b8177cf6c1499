//! The console of `zabra ui` or `kubectl zk ui`, read without a browser.

use crate::http::Request;
use crate::{Context as _, Outcome, PATIENCE, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};

/// A running console, which is killed on drop.
#[derive(Debug)]
pub struct Console {
    process: Child,
    _output: BufReader<ChildStdout>,
    /// The address that it has printed.
    pub url: String,
    /// Where it listens.
    pub address: SocketAddr,
    /// The secret in `url`.
    pub token: String,
}

impl Console {
    /// Runs a command `ui` on a free port.
    pub fn start(command: &mut Command) -> Outcome<Self> {
        let mut process = command.arg("--port=0").stdout(Stdio::piped()).spawn().context("ui")?;
        let mut output = BufReader::new(process.stdout.take().ok_or("no pipe")?);
        let line =
            (&mut output).lines().map_while(Result::ok).find(|line| line.contains("http://"));
        let url = line.ok_or("the console has printed no address")?.trim().to_owned();
        let address = url.split('/').nth(2).unwrap_or_default().parse().context(&url)?;
        let token = url.split_once("#token=").ok_or("no token")?.1.to_owned();
        Ok(Console { process, _output: output, url, address, token })
    }

    /// Sends its process a signal.
    pub fn signal(&self, signal: Signal) -> Outcome {
        kill(Pid::from_raw(self.process.id().cast_signed()), signal).context("a signal")
    }

    /// The HTML of a part, such as `/tree?path=/a&part=node`.
    pub fn html(&self, part: &str) -> Outcome<String> {
        let token = format!("Bearer {}", self.token);
        let body = Request::new(self.address, "GET", part).authorization(token.as_str()).fetch()?;
        // Lines of progress come first.
        Ok(Vec::from_iter(body.split('\n').skip_while(|line| !line.is_empty())).join("\n"))
    }

    /// The text of a part, with one space in place of any tags and whitespace.
    pub fn text(&self, part: &str) -> Outcome<String> {
        let html = self.html(part)?;
        let pieces =
            html.split('<').map(|piece| piece.split_once('>').map_or(piece, |(_, text)| text));
        let text = Vec::from_iter(pieces.flat_map(str::split_whitespace)).join(" ");
        let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&amp;", "&")];
        Ok(entities.into_iter().fold(text, |text, (entity, sign)| text.replace(entity, sign)))
    }

    /// Waits until the text of a part has each of the `expected` texts, and returns it.
    pub fn wait_for(&self, part: &str, expected: &[&str]) -> Outcome<String> {
        let mut last = Ok(String::new());
        let has_all = wait_until(&format!("{expected:?} in {part}"), PATIENCE, || {
            last = self.text(part);
            last.as_ref().is_ok_and(|text| expected.iter().all(|wanted| text.contains(wanted)))
        });
        has_all.map_err(|error| format!("{error}: {last:?}"))?;
        last
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
