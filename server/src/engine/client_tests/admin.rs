//! Four-letter words and the AdminServer.

use super::*;
use crate::admin::{AdminServer, Certificates};
use harness::four_letter_word;
use harness::http::Request;
use zk_config::AdminConfig;

const VERSION: &str = concat!("3.9.7-", env!("CARGO_PKG_VERSION"));

#[test]
fn four_letter_words_are_answered_as_by_java() {
    with_server(config(), |server| {
        let _client = connect(server);
        let ask = |word| four_letter_word(server.address, word, PATIENCE).unwrap();
        assert_eq!(ask("ruok"), "imok");
        assert_eq!(ask("isro"), "rw");
        assert_eq!(ask("dump"), "dump is not executed because it is not in the whitelist.\n");
        assert_eq!(ask("wchs"), "0 connections watching 0 paths\nTotal watches:0\n");
        let srvr = ask("srvr");
        let lines: Vec<&str> = srvr.lines().collect();
        let format = format!("Zookeeper version: {VERSION}, built on %m/%d/%Y %H:%M GMT");
        let built = jiff::civil::DateTime::strptime(format, lines[0]).unwrap();
        assert!(built.year() >= 2020, "{built}");
        let labels: Vec<&str> =
            lines[1..].iter().map(|line| line.split(": ").next().unwrap()).collect();
        let expected = [
            "Latency min/avg/max",
            "Received",
            "Sent",
            "Connections",
            "Outstanding",
            "Zxid",
            "Mode",
            "Node count",
        ];
        assert_eq!(labels, expected);
        assert!(srvr.contains("\nMode: standalone\nNode count: 5\n"), "{srvr}");
        let stat = ask("stat");
        assert!(stat.contains("\nClients:\n /127.0.0.1:"), "{stat}");
        let mntr = ask("mntr");
        assert!(mntr.contains("\nzk_server_state\tstandalone\n"), "{mntr}");
        assert!(mntr.contains("\nzk_znode_count\t5\n"), "{mntr}");
    });
}

/// Returns the status code and the body.
fn http_get(address: SocketAddr, path: &str) -> (u16, String) {
    let response = Request::new(address, "GET", path).send().unwrap();
    (response.status, response.text())
}

#[test]
fn live_reports_a_stale_heartbeat_and_ready_a_member_that_does_not_serve() {
    with_server(config(), |server| {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let runtime = tokio::runtime::Handle::current();
        let admin = runtime.block_on(AdminServer::bind(any)).unwrap();
        let address = admin.local_address().unwrap();
        let context = Arc::new(AdminContext::new(Arc::clone(&server.frontend)));
        let task = runtime.spawn(admin.run(
            Arc::clone(&context),
            AdminConfig::default(),
            Certificates::none(),
            true,
        ));
        let _client = connect(server);

        assert_eq!(http_get(address, "/live").0, 200);
        assert_eq!(http_get(address, "/ready").0, 200);
        let (code, body) = http_get(address, "/member");
        assert_eq!(code, 200);
        let page: serde_json::Value = serde_json::from_str(&body).unwrap();
        let page = page.as_object().unwrap();
        let mut keys: Vec<&str> = page.keys().map(String::as_str).collect();
        keys.sort_unstable();
        let expected = [
            "acceptedEpoch",
            "archive",
            "certificates",
            "clusterId",
            "config",
            "configVersion",
            "connections",
            "currentEpoch",
            "disk",
            "fault",
            "lastZxid",
            "leaderId",
            "learners",
            "memory",
            "peerLogin",
            "peerTls",
            "plaintextClients",
            "role",
            "serverId",
            "serving",
            "sessionPasswords",
            "settings",
            "state",
            "usersVersion",
            "version",
            "voters",
        ];
        assert_eq!(keys, expected, "the operator reads these keys");
        assert_eq!(page["connections"], 1);
        assert_eq!(page["serving"], true);
        assert_eq!(page["lastZxid"], server.frontend.replica.read().last_processed().to_string());
        assert_eq!(page["version"], VERSION);
        let (code, body) = http_get(address, "/commands/srvr");
        assert_eq!(code, 200);
        assert!(body.contains("\"command\" : \"server_stats\""), "{body}");
        let (code, body) = http_get(address, "/commands/none");
        assert_eq!(code, 200, "as in Java");
        assert!(body.contains("\"error\" : \"Unknown command: none\""), "{body}");
        let (_, body) = http_get(address, "/commands/stmk?traceMask=5");
        assert!(body.contains("\"tracemask\" : 5"), "{body}");
        let (_, body) = http_get(address, "/commands/gtmk");
        assert!(body.contains("\"tracemask\" : 5"), "{body}");
        let (code, body) = http_get(address, "/commands/snapshot");
        assert_eq!(code, 401, "{body}");
        let (code, list) = http_get(address, "/commands");
        assert_eq!((code, list.matches("<a href=").count()), (200, 32));

        // Otherwise the engine would start the frontend again.
        let _paused = server.pause_engine();
        server.frontend.stop_serving();
        assert_eq!(http_get(address, "/ready").0, 503);
        assert_eq!(http_get(address, "/live").0, 200);
        context.status.set_heartbeat(std::time::Instant::now() - Duration::from_secs(61));
        assert_eq!(http_get(address, "/live").0, 503);
        task.abort();
    });
}
