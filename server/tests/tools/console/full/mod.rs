//! The console in Chromium, and beside Apache's server.

use super::{HOSTILE, assert_shows, create, gzip, open, prepare_long_search, set};
use crate::tools::dev::{Developer, start_dev};
use crate::tools::undo::{connect, log_in, script, start_with, succeed};
use crate::tools::{PROGRAM, tool};
use harness::wire::create_mode;
use harness::{
    ADMITS_OBSERVER, Browser, Client, Connect, Console, Ensemble, Observer, PATIENCE, Programs,
    wait_until,
};
use serde_json::json;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::thread;

/// WebDriver's code of the key.
const ENTER: &str = "\u{e007}";

fn collection(replicas: u32) -> Vec<u8> {
    let state = json!({"configName": "shop", "replicationFactor": replicas, "router": {"name": "compositeId"}});
    gzip(state.to_string())
}

/// Writes the nodes of two applications. Returns their sessions.
fn write_sample(port: u16) -> [Client; 2] {
    let [mut solr, mut billing] = ["solr", "billing"].map(|name| {
        let request = Connect { timeout_ms: 180_000, ..Connect::default() };
        let mut client = Client::connect(([127, 0, 0, 1], port).into(), &request).unwrap();
        log_in(&mut client, name);
        client
    });
    for path in ["/solr", "/solr/collections", "/solr/live_nodes"] {
        create(&mut solr, path, "");
    }
    create(
        &mut solr,
        "/solr/solr.xml",
        "<solr><solrcloud><int name=\"port\">8983</int></solrcloud></solr>",
    );
    solr.create("/solr/live_nodes/solr-0", b"", create_mode::EPHEMERAL).unwrap();
    for name in ["customers", "orders", "products"] {
        create(&mut solr, &format!("/solr/collections/{name}"), collection(2));
    }
    create(&mut billing, "/billing", "");
    create(&mut billing, "/billing/config", "currency=EUR");
    create(&mut billing, "/billing/rates", "EUR=1.00\n".repeat(200));
    [solr, billing]
}

#[test]
#[ignore = "needs Chromium"]
fn a_person_finds_an_accident_in_the_browser_and_its_copied_command_undoes_it() {
    let user = Developer::new();
    let dev = start_dev(user.dev());
    assert!(dev.text().contains("zabra ui\n"), "{}", dev.text());
    let (console, browser) =
        (Console::start(user.zk("ui").arg0("zabra")).unwrap(), Browser::start());
    let [mut solr, _billing] = write_sample(user.port);

    browser.open(&console.url);
    browser.wait_for(&["leader", "follower", "Examined at", "now"]);
    assert_eq!(browser.run("return location.hash"), "");
    browser.look("ensemble");
    browser.click("Clients");
    browser.wait_for(&["digest:solr", "not shared"]);
    browser.look("clients");

    browser.click("Tree");
    browser.wait_for(&["What fills it", "billing"]);
    browser.look("tree");
    browser.press(&format!("/orders{ENTER}"));
    browser.wait_for(&["Found at any depth"]);
    browser.look("search");
    browser.click("/solr/collections/orders");
    browser.wait_for(&["unpacked from gzip", "\"replicationFactor\": 2"]);
    browser.prefer("dark");
    browser.look("node-dark");
    browser.prefer("light");

    set(&mut solr, "/solr/collections/orders", collection(3));
    succeed(user.zk("shell deleteall /billing").env("USER", "admin").env_remove("SUDO_USER"));
    browser.click("History");
    browser.wait_for(&["deleted 3 nodes of /billing"]);
    browser.click("/solr/collections/orders");
    browser.wait_for(&["\"replicationFactor\": 3", "The tree before"]);
    browser.look("history");
    if std::env::var_os("RECORD_PICTURES").is_some() {
        browser.save_picture(Path::new("../docs/operate/console.png"));
    }
    let bookmark = browser.run("return location.href");
    browser.click("As it was before");
    browser.wait_for(&["This is the past", "config"]);
    browser.look("past");

    browser.open(bookmark.as_str().unwrap());
    browser.wait_for(&["Likely accidents"]);
    browser.click("Plan the undo");
    browser.wait_for(&["will create 3 nodes"]);
    browser.look("plan");
    browser.run("navigator.clipboard.writeText = async text => { window.copied = text }");
    browser.click("Copy");
    let copied = browser.run("return window.copied");
    user.sh(&format!("zabra() {{ '{PROGRAM}' \"$@\"; }}; {} --yes", copied.as_str().unwrap()));
    assert_eq!(user.succeed("shell get /billing/config"), "currency=EUR");
    assert_eq!(browser.errors(), json!([]));

    browser.click("Ensemble");
    browser.wait_for(&["leader"]);
    drop(console);
    browser.wait_for(&["The console does not answer"]);
    browser.look("stopped");
}

#[test]
#[ignore = "needs Chromium"]
fn tenants_a_member_that_is_down_and_a_long_search_are_shown() {
    let mut ensemble = start_with("SSS", "");
    // Sharing would wait for the end of any earlier session.
    ensemble.members[ensemble.leader().unwrap()].wait_for_line(&["get keyed passwords"]).unwrap();
    let search = prepare_long_search(&ensemble);
    let mut client = connect(&ensemble.members[0]);
    client.add_digest_auth("super:change-me").unwrap();
    client.share_ensemble().unwrap();
    create(&mut client, "/zookeeper/config/tenants/shop.cart", r#"{"nodes": 2000}"#);
    create(&mut client, "/zookeeper/config/tenants/shop.orders", r#"{"nodes": 4}"#);
    script(&ensemble, "create -p /namespaces/shop/orders/a/b");
    let (console, browser) = (open(&ensemble), Browser::start());
    browser.open(&console.url);
    browser.wait_for(&["leader", "now"]);
    let leader = ensemble.leader().unwrap();
    ensemble.members[leader].kill();
    browser.wait_for(&["a leader was elected"]);
    browser.open(&format!("http://{}/", console.address));
    browser.wait_for(&["Connection refused", "follower", "Examined at"]);
    browser.look("member-down");

    browser.open(&format!("http://{}{search}", console.address));
    let says_so =
        || browser.run("return document.body.innerText.includes('You can leave')") == true;
    wait_until("the progress", PATIENCE, says_so).unwrap();
    browser.look("loading");
    browser.click("Tree");
    browser.wait_for(&["What fills it", "10,001 nodes"]);
    browser.click("Clients");
    browser.wait_for(&["shop.orders", "3 of 4"]);
    browser.run("scrollTo(0, document.body.scrollHeight)");
    browser.look("tenants");
}

fn serve_empty_pages() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let answer = |mut stream: TcpStream| {
        BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .for_each(drop);
        stream.write_all(
            b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\n\r\n<p>",
        )
    };
    thread::spawn(move || {
        listener.incoming().flatten().for_each(|stream| drop(thread::spawn(move || answer(stream))))
    });
    address
}

#[test]
#[ignore = "needs Chromium"]
fn a_hostile_node_runs_nothing_and_another_origin_reads_nothing() {
    let ensemble = start_with("S", "");
    create(&mut connect(&ensemble.members[0]), &format!("/{HOSTILE}"), "<script>alert(1)</script>");
    let (console, browser) = (open(&ensemble), Browser::start());
    browser.open(&format!("http://{}/tree", console.address));
    browser.wait_for(&["Open the address that the console has printed"]);
    browser.look("no-token");
    browser.errors();

    browser.open(&console.url.replace("/#", "/tree#"));
    browser.wait_for(&["What fills it"]);
    browser.click("<img src=x");
    browser.wait_for(&["<script>alert(1)</script>"]);
    browser.look("hostile");
    assert_eq!(browser.run("return document.querySelectorAll('main img, main script').length"), 0);
    assert_eq!(browser.errors(), json!([]));

    // Another port of the same host does not get the token, and could not use it.
    browser.open(&format!("http://{}/", serve_empty_pages()));
    assert_eq!(browser.run("return [document.cookie, localStorage.length]"), json!(["", 0]));
    let read = |url: &str| {
        let options = json!({"headers": {"Authorization": format!("Bearer {}", console.token)}});
        browser
            .run(&format!("return fetch('{url}', {options}).then(() => 'read', () => 'refused')"))
    };
    assert_eq!(
        [read("/"), read(&format!("http://{}/tree?part=node", console.address))],
        ["read", "refused"]
    );
}

#[test]
#[ignore = "needs Chromium"]
fn the_fleet_leads_to_an_ensemble_in_the_browser() {
    let cluster = super::fleet::fleet();
    let (console, browser) = (Console::start(&mut cluster.zk("ui", "")).unwrap(), Browser::start());
    browser.open(&console.url);
    browser.wait_for(&["One needs attention", "the bucket is gone", "iB of "]);
    browser.look("fleet");
    browser.click("shop/demo");
    browser.wait_for(&["ContinuousArchiving", "standalone", "Examined at"]);
    browser.look("cluster");
    assert_eq!(browser.errors(), json!([]));
}

#[test]
#[ignore = "needs Java"]
fn apaches_ensemble_shows_its_members_and_its_tree_and_an_observer_adds_the_history() {
    let ensemble = Ensemble::start(&Programs::from_env().unwrap(), "JJJ", ADMITS_OBSERVER).unwrap();
    let mut observer = Observer::new(Path::new(PROGRAM), &ensemble);
    observer.servers = ensemble.connect_string();
    observer.start().unwrap();
    observer.wait_until_it_follows().unwrap();
    create(&mut connect(&ensemble.members[0]), "/a", "value");

    let console = &Console::start(&mut tool("ui", &ensemble)).unwrap();
    console.wait_for("/?part=members", &["leader", "follower", "now"]).unwrap();
    assert_shows(console, "/tree?path=/a&part=node", &["value"]);
    for part in
        ["/?part=findings", "/tree?part=sizes", "/history?part=changes", "/clients?part=load"]
    {
        assert_shows(console, part, &["this ensemble runs Apache's. `zabra observe` adds"]);
    }

    let console =
        &Console::start(Command::new(PROGRAM).args(["ui", "--observer"]).arg(&observer.dir))
            .unwrap();
    console.wait_for("/?part=members", &["leader", "follower"]).unwrap();
    console.wait_for("/history?part=changes", &["created /a 'value'"]).unwrap();
    console.wait_for("/tree?part=sizes", &["What fills it"]).unwrap();
}
