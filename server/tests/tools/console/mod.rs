//! The console, read without a browser. `full` has the tests with one.

mod fleet;
mod full;

use crate::tools::shell::assert_exits;
use crate::tools::undo::{
    advised, assert_has, command, connect, create, delete, log_in, script, set, start_with,
    succeed, zk,
};
use crate::tools::{PROGRAM, SUPERUSER_CONFIG, run, start, tool};
use flate2::{Compression, read::GzEncoder};
use harness::http::Request;
use harness::wire::{code, create_mode, op};
use harness::{Console, Encoder, Ensemble, PATIENCE, connect_tcp, wait_until};
use nix::sys::signal::Signal;
use std::io::{Read, Write};
use std::process::Command;
use std::time::Duration;

/// A valid name for a node.
const HOSTILE: &str = "<img src=x onerror=alert(1)>\"'&$(touch pwned) #?%41\u{202e}";

fn open(ensemble: &Ensemble) -> Console {
    Console::start(&mut command(ensemble, "ui")).unwrap()
}

fn gzip(content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut packed = Vec::new();
    GzEncoder::new(content.as_ref(), Compression::default()).read_to_end(&mut packed).unwrap();
    packed
}

/// The address of the first link whose text has `label`, for its part `part`.
#[track_caller]
fn link(html: &str, label: &str, part: &str) -> String {
    let mut links = html.split("<a href=\"").skip(1);
    let found = links
        .find(|link| link.split("</a>").next().unwrap().split_once('>').unwrap().1.contains(label));
    format!("{}&part={part}", found.expect(html).split('"').next().unwrap().replace("&amp;", "&"))
}

#[track_caller]
fn assert_shows(console: &Console, part: &str, expected: &[&str]) -> String {
    let text = console.text(part).unwrap();
    expected.iter().for_each(|wanted| assert_has(&text, wanted));
    text
}

#[test]
fn only_a_page_of_the_console_that_has_the_token_gets_data() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /a secret");
    let console = open(&ensemble);
    let (own, token) = (console.address, format!("Authorization: Bearer {}", console.token));
    let ask = |method: &str, headers: &[&str]| {
        let mut stream = connect_tcp(own).unwrap();
        let headers = headers.join("\r\n");
        write!(
            stream,
            "{method} /tree?path=/a&part=node HTTP/1.1\r\nConnection: close\r\n{headers}\r\n\r\n"
        )
        .unwrap();
        let response = std::io::read_to_string(stream).unwrap();
        (response[9..12].parse::<u16>().unwrap(), response.contains("secret"))
    };

    let host = format!("Host: {own}");
    assert_eq!(ask("GET", &[&host, &token]), (200, true));
    assert_eq!(
        ask("GET", &["Host: localhost:9", "Origin: http://localhost:9", &token]),
        (200, true)
    );
    assert_eq!(ask("GET", &[&host]), (401, false));
    assert_eq!(ask("GET", &[&host, &token[..token.len() - 1]]), (401, false));
    assert_eq!(ask("POST", &[&host, &token]), (405, false));
    for other in ["Host: 127.0.0.1.example.com", "Host: example.com"] {
        assert_eq!(ask("GET", &[other, &token]), (403, false));
    }
    let origins = ["Origin: http://example.com", "Origin: http://127.0.0.1:9", "Origin: null"];
    for other in origins.into_iter().chain(["Sec-Fetch-Site: same-site"]) {
        assert_eq!(ask("GET", &[&host, other, &token]), (403, false));
    }

    let frame = Request::new(own, "GET", "/tree?path=/a").send().unwrap();
    assert!(frame.header("content-security-policy").unwrap().starts_with("default-src 'none';"));
    assert!(!frame.text().contains("secret") && !frame.text().contains(&console.token));
    let deep =
        Request::new(own, "GET", &format!("/tree?path={}", "/a".repeat(2000))).fetch().unwrap();
    assert!(deep.len() < 200_000, "{}", deep.len());
    // On Linux, a socket that listens on all addresses also accepts this one.
    assert!(std::net::TcpStream::connect(("127.0.0.2", own.port())).is_err());
}

#[test]
fn the_tree_has_values_sizes_a_search_pages_of_children_and_the_owner_of_a_lock() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    log_in(&mut client, "pinot");
    create(&mut client, "/many", "");
    (0..150).for_each(|number| create(&mut client, &format!("/many/n{number:03}"), ""));
    create(&mut client, "/large", [b'x'; 100_000]);
    create(&mut client, "/state", gzip(r#"{"segment":"ONLINE"}"#));
    create(&mut client, "/bomb", gzip(vec![0; 17 << 20]));
    client.create("/lock", b"", create_mode::EPHEMERAL).unwrap();
    let console = &open(&ensemble);

    let state = "/tree?path=/state&part=node";
    assert_shows(
        console,
        state,
        &["unpacked from gzip", r#"{ "segment": "ONLINE" }"#, "world:anyone:cdrwa"],
    );
    assert_shows(console, &link(&console.html(state).unwrap(), "Hex", "node"), &["7b 22 73 65"]);
    assert_shows(console, "/tree?path=/bomb&part=node", &["more than 16 MiB, not unpacked"]);
    assert_shows(console, "/tree?path=/lock&part=owner", &["digest:pinot@127.0.0.1"]);
    assert_shows(console, "/tree?path=/gone&part=node", &["does not exist"]);
    assert_shows(console, "/tree?path=many&part=node", &["is no path"]);

    assert_shows(
        console,
        "/tree?part=sizes",
        &["of memory large 97.8 KiB 1 node many 22.7 KiB 151 nodes"],
    );
    assert_shows(console, "/tree?search=N14&part=sizes", &["Found at any depth 10 /many/n140"]);
    let first = "/tree?path=/many&part=children";
    assert_shows(console, first, &["n099", "1 to 100"]);
    let second = link(&console.html(first).unwrap(), "Next", "children");
    assert!(!assert_shows(console, &second, &["n100", "n149", "101 to 150"]).contains("n099"));
    console.wait_for("/clients?part=load", &["digest:pinot from 127.0.0.1", "/many"]).unwrap();
}

#[test]
fn the_history_leads_to_a_difference_the_past_and_a_plan_and_nothing_is_written() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    create(&mut client, "/a", "");
    create(&mut client, "/a/state", gzip(r#"{"kept":1,"replicas":3}"#));
    set(&mut client, "/a/state", gzip(r#"{"kept":1,"replicas":0}"#));
    script(&ensemble, "deleteall /a");
    assert_has(
        &zk(&ensemble, "history /a"),
        r#"gzip '{"kept":1,"replicas":3}' -> gzip '{"kept":1,"#,
    );
    let console = &open(&ensemble);

    let history = console.html("/history?path=/a&part=changes").unwrap();
    assert_has(
        &history,
        "<del>  &quot;replicas&quot;: 3</del><ins>  &quot;replicas&quot;: 0</ins>",
    );
    assert_has(&history, "as super</strong> deleted 2 nodes of /a");
    let past = console.html(&link(&history, "As it was before", "past")).unwrap();
    assert_shows(console, &link(&past, "state", "past"), &["This is the past", r#""replicas": 0"#]);

    let plan = link(&history, "Plan the undo", "plan");
    let consenting = plan.replace("restore=", "restore=--yes+--discard-later-writes+");
    for plan in [plan, consenting] {
        let text = assert_shows(
            console,
            &plan,
            &["will create 2 nodes", " /a --deleted-by 0x", "/a/state"],
        );
        assert!(!text.contains("--yes") && !text.contains("--discard"), "{text}");
    }
    assert_eq!(script(&ensemble, "ls /"), "[zookeeper]\n");
    assert_shows(console, "/history?path=/a&since=soon&part=changes", &["\"soon\" is no moment"]);
}

#[test]
fn hostile_names_and_values_stay_text_in_pages_links_and_commands() {
    let ensemble = start_with("S", "");
    let (mut client, path) = (connect(&ensemble.members[0]), format!("/{HOSTILE}"));
    client.add_digest_auth("<img src=x>:pw").unwrap();
    create(&mut client, &path, "");
    set(&mut client, &path, "</code></pre><img src=x>\u{202e}");
    let console = &open(&ensemble);
    let children = console.html("/tree?part=children").unwrap();
    console.wait_for("/clients?part=load", &["digest:<img"]).unwrap();
    let mut pages = Vec::from_iter(
        [
            &link(&children, "&lt;img", "node"),
            "/tree?part=sizes",
            "/tree?search=img&part=sizes",
            "/clients?part=load",
        ]
        .map(|part| console.html(part).unwrap()),
    );
    let frame = link(&children, "&lt;img", "").replace("&part=", "");
    let frame = Request::new(console.address, "GET", &frame).fetch().unwrap();
    pages.push(frame.replace("<img src=\"/icon.svg\"", ""));

    delete(&mut client, &path);
    let history = console.html("/history?part=changes").unwrap();
    let plan = link(&history, "Plan the undo", "plan");
    pages.extend([children, history, console.html(&plan).unwrap()]);
    for html in pages {
        assert!(html.contains("&lt;img") && !html.contains("<img"), "{html}");
        let shown = html.split('<').filter_map(|piece| Some(piece.split_once('>')?.1));
        assert!(!String::from_iter(shown).contains('\u{202e}'), "{html}");
    }

    let shown = console.text(&plan).unwrap();
    succeed(advised(&shown[..shown.find(" Copy").unwrap()], "").current_dir(ensemble.dir()));
    assert_eq!(client.create(&path, b"", create_mode::PERSISTENT).unwrap(), code::NODE_EXISTS);
    assert!(!ensemble.dir().join("pwned").exists());
}

#[test]
fn without_the_superuser_the_pages_show_what_they_can_and_say_what_the_rest_needs() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create /open public; create /closed private digest:a:b:r");
    let console = &Console::start(&mut tool("ui", &ensemble)).unwrap();
    assert_shows(console, "/tree?path=/open&part=node", &["public"]);
    assert!(
        !assert_shows(console, "/tree?path=/closed&part=node", &["permission denied"])
            .contains("private")
    );
    for part in ["/tree?part=sizes", "/tree?at=latest&part=past", "/history?part=changes"] {
        assert_shows(console, part, &["needs the superuser. Start the console with --user super"]);
    }
    console.wait_for("/?part=members", &["standalone"]).unwrap();
    assert_shows(console, "/?part=findings", &["Not checked (large-nodes)", "Examined at"]);
}

#[test]
fn a_silent_member_is_shown_beside_the_others_and_an_election_and_a_restart_are_marked() {
    let mut ensemble = start("SSS", SUPERUSER_CONFIG);
    let (console, members) = (open(&ensemble), "/?part=members");
    console.wait_for(members, &["leader", "follower", "now"]).unwrap();
    let (leader, follower) = (ensemble.leader().unwrap(), ensemble.followers()[0]);

    ensemble.members[follower].pause().unwrap();
    console.wait_for(members, &["has not answered for", "leader", "follower"]).unwrap();
    assert_shows(&console, "/tree?part=sizes", &["zookeeper"]);
    ensemble.members[follower].resume().unwrap();

    ensemble.members[leader].kill();
    console.wait_for(members, &["a leader was elected"]).unwrap();
    ensemble.members[leader].start().unwrap();
    let restart = format!("127.0.0.1:{} restarted", ensemble.members[leader].admin_port);
    console.wait_for(members, &[&restart]).unwrap();
}

#[test]
fn each_tenants_usage_stands_beside_its_quota() {
    let ensemble = start_with("S", "");
    let console = &open(&ensemble);
    assert_shows(console, "/clients?part=tenants", &["not shared"]);

    let mut client = connect(&ensemble.members[0]);
    client.add_digest_auth("super:change-me").unwrap();
    client.share_ensemble().unwrap();
    create(&mut client, "/zookeeper/config/tenants/shop.cart", r#"{"nodes": 2000}"#);
    create(&mut client, "/zookeeper/config/tenants/shop.orders", r#"{"nodes": 4}"#);
    script(&ensemble, "create -p /namespaces/shop/orders/a/b");
    console
        .wait_for(
            "/clients?part=tenants",
            &["namespace shop.orders 3 of 4 ", "shop.cart 0 of 2,000"],
        )
        .unwrap();
}

#[test]
fn the_end_of_a_session_differs_from_the_deletion_of_its_lock() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    for path in ["/held", "/released"] {
        client.create(path, b"", create_mode::EPHEMERAL).unwrap();
    }
    delete(&mut client, "/released");
    client.ask(op::CLOSE_SESSION, &[]).unwrap();

    let page = open(&ensemble).text("/history?part=changes").unwrap();
    for text in [page, zk(&ensemble, "history /").replace("  ", " ")] {
        assert_has(&text, "/held ephemeral, its session has ended");
        assert_eq!(text.matches("session has ended").count(), 1, "{text}");
    }
}

#[test]
fn pages_of_changes_skip_no_part_of_a_transaction_and_large_differences_are_linked() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    let mut multi = Encoder::default();
    for path in (0..20).map(|number| format!("/m{number:02}")) {
        multi.multi_header(op::CREATE).string(&path).string("").open_acl();
        multi.int(create_mode::PERSISTENT);
    }
    client.ask(op::MULTI, &multi.multi_end().0).unwrap();
    (0..38).for_each(|number| create(&mut client, &format!("/n{number}"), "small"));
    create(&mut client, "/large", gzip("a\n".repeat(3 << 20)));
    create(&mut client, "/last", "");
    let console = &open(&ensemble);

    let newest = console.html("/history?part=changes").unwrap();
    assert!(newest.contains("/m10") && !newest.contains("/m09"), "{newest}");
    assert_shows(console, &link(&newest, "Older", "changes"), &["/m00", "/m09"]);
    assert!(!newest.contains("<ins>small"), "{newest}");
    let linked = console.html(&link(&newest, "Show the difference", "changes")).unwrap();
    assert_has(&linked, "<ins>small</ins>");
}

#[test]
fn a_huge_name_is_cut_and_links_to_its_parent() {
    let ensemble = start_with("S", "");
    let mut client = connect(&ensemble.members[0]);
    create(&mut client, "/a", "");
    create(&mut client, &format!("/a/{}", "x".repeat(200_000)), "");
    let console = &open(&ensemble);
    for part in ["tree?path=/a&part=children", "tree?path=/a&part=sizes", "history?part=changes"] {
        let html = console.html(&format!("/{part}")).unwrap();
        assert!(html.contains("xxx") && html.len() < 20_000, "{part}: {}", html.len());
    }
}

#[test]
fn links_from_the_past_keep_its_transaction_and_not_its_age() {
    let ensemble = start_with("S", "");
    script(&ensemble, "create -p /a/b then");
    let console = &open(&ensemble);
    let child = link(&console.html("/tree?path=/a&at=latest&part=past").unwrap(), "b", "past");
    script(&ensemble, "set /a/b afterwards");
    assert!(!assert_shows(console, &child, &["then"]).contains("afterwards"));
}

/// Creates nodes in whose names a search takes minutes, and returns the address of that search.
fn prepare_long_search(ensemble: &Ensemble) -> String {
    let mut client = connect(&ensemble.members[0]);
    create(&mut client, "/slow", "");
    for batch in 0..100 {
        let mut multi = Encoder::default();
        for number in 0..100 {
            let path = format!("/slow/{batch}-{number}{}", "x".repeat(2000));
            multi.multi_header(op::CREATE).string(&path).string("").open_acl();
            multi.int(create_mode::PERSISTENT);
        }
        client.ask(op::MULTI, &multi.multi_end().0).unwrap();
    }
    format!("/tree?search={}y", "x".repeat(1000))
}

#[test]
#[cfg(target_os = "linux")]
fn leaving_a_page_ends_its_search_on_the_member() {
    let ensemble = start_with("S", "");
    let (search, console) = (prepare_long_search(&ensemble), open(&ensemble));
    let threads = format!("/proc/{}/task", ensemble.members[0].pid().unwrap());
    let searches = || {
        let mut threads = std::fs::read_dir(&threads).unwrap().flatten();
        threads.any(|thread| {
            std::fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"survey\n")
        })
    };

    let mut page = connect_tcp(console.address).unwrap();
    let (host, token) = (console.address, &console.token);
    write!(
        page,
        "GET {search}&part=sizes HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}\r\n\r\n"
    )
    .unwrap();
    wait_until("the search", PATIENCE, searches).unwrap();
    drop(page);
    wait_until("the end of the search", Duration::from_secs(20), || !searches()).unwrap();
    assert_shows(&console, "/tree?part=sizes", &["10,001 nodes"]);
}

#[test]
fn the_tree_is_shown_again_after_the_consoles_session_has_expired() {
    let ensemble = start_with("S", "tickTime=100\nmaxSessionTimeout=2000");
    script(&ensemble, "create /a value");
    let (console, node) = (open(&ensemble), "/tree?path=/a&part=node");
    console.wait_for(node, &["value"]).unwrap();

    // As when a laptop sleeps.
    console.signal(Signal::SIGSTOP).unwrap();
    let has_none = || ensemble.members[0].metric("zk_global_sessions") == Ok(0);
    wait_until("the end of the session", PATIENCE, has_none).unwrap();
    console.signal(Signal::SIGCONT).unwrap();
    console.wait_for(node, &["value"]).unwrap();
}

#[test]
fn a_taken_port_and_a_chroot_are_refused() {
    let ensemble = start_with("S", "");
    let taken = format!("ui --port={}", ensemble.members[0].admin_port);
    assert_exits(1, run(&mut command(&ensemble, &taken)), "can't serve the pages");
    let below = format!("--server={}/app", ensemble.connect_string());
    assert_exits(2, run(Command::new(PROGRAM).args(["ui", &below])), "must not end with a path");
}
