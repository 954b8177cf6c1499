//! Headless Chromium, through its WebDriver.

use crate::http::Request;
use crate::{PATIENCE, free_ports, scratch, wait_until};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{env, fs};
use tempfile::TempDir;

/// A window, which is closed on drop. The methods panic if a step fails.
#[derive(Debug)]
pub struct Browser {
    driver: Child,
    address: SocketAddr,
    session: String,
    _profile: TempDir,
}

impl Browser {
    /// Opens a window of a laptop's size.
    pub fn start() -> Self {
        let (address, profile) =
            (SocketAddr::from(([127, 0, 0, 1], free_ports(1)[0])), scratch().unwrap());
        let mut driver = Command::new("chromedriver");
        let driver =
            driver.arg(format!("--port={}", address.port())).stdout(Stdio::null()).spawn().unwrap();
        let answers = || Request::new(address, "GET", "/status").fetch().is_ok();
        wait_until("chromedriver", PATIENCE, answers).unwrap();

        let options = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking \
                       --disable-component-update --disable-sync --no-proxy-server --window-size=1366,1000";
        let mut options = Vec::from_iter(options.split_whitespace().map(str::to_owned));
        options.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1".to_owned());
        options.push(format!("--user-data-dir={}", profile.path().display()));
        // Chromium does not start as root with its sandbox.
        options.extend(nix::unistd::geteuid().is_root().then(|| "--no-sandbox".to_owned()));
        let wanted = json!({"goog:chromeOptions": {"args": options}, "goog:loggingPrefs": {"browser": "ALL"}});
        let mut browser = Browser { driver, address, session: String::new(), _profile: profile };
        let session = browser.post("", json!({"capabilities": {"alwaysMatch": wanted}}));
        browser.session = format!("/{}", session["sessionId"].as_str().unwrap());
        browser
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        let request =
            Request::new(self.address, "POST", &format!("/session{}{path}", self.session));
        let response = request.body(body.to_string().as_bytes()).send().unwrap();
        assert_eq!(response.status, 200, "{path} {body}: {}", response.text());
        response.json()["value"].take()
    }

    /// Loads a page.
    pub fn open(&self, url: &str) {
        self.post("/url", json!({"url": url}));
    }

    /// Runs the body of a JavaScript function in the page, and returns its result.
    #[track_caller]
    pub fn run(&self, script: &str) -> Value {
        self.post("/execute/sync", json!({"script": script, "args": []}))
    }

    /// Waits until all parts are loaded, and the page shows each of the texts.
    #[track_caller]
    pub fn wait_for(&self, expected: &[&str]) {
        let mut text = Value::Null;
        let shown = wait_until(&format!("{expected:?}"), PATIENCE, || {
            text = self.run("return document.querySelector('[aria-busy=true]') ? null : document.body.innerText");
            text.as_str().is_some_and(|text| expected.iter().all(|wanted| text.contains(wanted)))
        });
        shown.unwrap_or_else(|error| panic!("{error}: {text}"));
    }

    /// Clicks the first link, button or summary that has the text. In one step, because a part may be replaced.
    #[track_caller]
    pub fn click(&self, text: &str) {
        let controls = "[...document.querySelectorAll('a, button, summary')]";
        self.run(&format!(
            "{controls}.find(control => control.innerText?.includes({})).click()",
            json!(text)
        ));
    }

    /// Types the keys.
    pub fn press(&self, keys: &str) {
        let actions = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard =
            json!({"type": "key", "id": "keyboard", "actions": Value::from_iter(actions)});
        self.post("/actions", json!({"actions": [keyboard]}));
    }

    /// `light` or `dark`.
    pub fn prefer(&self, scheme: &str) {
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.post(
            "/goog/cdp/execute",
            json!({"cmd": "Emulation.setEmulatedMedia", "params": features}),
        );
    }

    /// The errors of scripts and of the content security policy since the last call.
    pub fn errors(&self) -> Value {
        let mut entries: Vec<Value> =
            serde_json::from_value(self.post("/se/log", json!({"type": "browser"}))).unwrap();
        entries.retain(|entry| entry["level"] == "SEVERE");
        entries.into()
    }

    /// Saves a screenshot as PNG.
    pub fn save_picture(&self, file: &Path) {
        let request =
            Request::new(self.address, "GET", &format!("/session{}/screenshot", self.session));
        let picture =
            BASE64_STANDARD.decode(request.send().unwrap().json()["value"].as_str().unwrap());
        fs::write(file, picture.unwrap()).unwrap();
    }

    /// Checks that the page fits the window's width. With `CONSOLE_PICTURES`, saves it in that directory.
    #[track_caller]
    pub fn look(&self, name: &str) {
        if let Some(dir) = env::var_os("CONSOLE_PICTURES") {
            self.save_picture(&Path::new(&dir).join(format!("{name}.png")));
        }
        assert_eq!(
            self.run("return document.documentElement.scrollWidth <= innerWidth"),
            true,
            "{name}"
        );
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        drop(Request::new(self.address, "DELETE", &format!("/session{}", self.session)).send());
        drop(self.driver.kill());
        drop(self.driver.wait());
    }
}
