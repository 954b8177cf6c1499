//! Serialises a command's page. Connections are written one by one: as a [`Value`], a hundred
//! thousand of them would take six times the memory of their text.

use super::jackson::write_json;
use super::values;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};
use zk_frontend::{ConnectionSummary, Connections};

/// The field whose value [`render_page`] replaces with the list of connections.
pub(super) const CONNECTIONS: &str = "connections";
/// The same for the connections of the secure client port.
pub(super) const SECURE_CONNECTIONS: &str = "secure_connections";

/// The approximate length of a connection's text.
const CONNECTION_BYTES: usize = 550;

/// Returns a page as JSON. The text can be long, so don't call this in an async task.
pub(super) fn render_page(
    connections: &Connections,
    page: &Map<String, Value>,
) -> serde_json::Result<Vec<u8>> {
    let mut text = Vec::new();
    if page.contains_key(CONNECTIONS) {
        text.reserve(connections.count() * CONNECTION_BYTES);
    }
    write_json(&mut text, &Page { connections, page })?;
    Ok(text)
}

struct Page<'a> {
    connections: &'a Connections,
    page: &'a Map<String, Value>,
}

impl Serialize for Page<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.page.iter().map(|(name, value)| {
            let field = if name == CONNECTIONS || name == SECURE_CONNECTIONS {
                Field::Connections(ConnectionList {
                    connections: self.connections,
                    is_secure: name == SECURE_CONNECTIONS,
                })
            } else {
                Field::Value(value)
            };
            (name, field)
        }))
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Field<'a> {
    Value(&'a Value),
    Connections(ConnectionList<'a>),
}

struct ConnectionList<'a> {
    connections: &'a Connections,
    is_secure: bool,
}

impl Serialize for ConnectionList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let of_port = self
            .connections
            .summaries()
            .filter(|connection| connection.is_on_secure_port == self.is_secure);
        serializer.collect_seq(of_port.map(|connection| ConnectionInfo::of(&connection)))
    }
}

/// A connection with Java's field names, in alphabetical order as in all pages.
/// Source: `ServerCnxn.java` getConnectionInfo.
#[derive(Serialize)]
struct ConnectionInfo {
    avg_latency: u64,
    established: u128,
    interest_ops: u8,
    last_cxid: i64,
    last_latency: u64,
    last_operation: &'static str,
    last_response_time: u128,
    last_zxid: i64,
    max_latency: u64,
    min_latency: u64,
    outstanding_requests: usize,
    packets_received: u64,
    packets_sent: u64,
    remote_socket_address: String,
    session_id: i64,
    session_timeout: i32,
}

impl ConnectionInfo {
    fn of(connection: &ConnectionSummary) -> Self {
        let info = &connection.stats;
        let latency = &info.latency;
        ConnectionInfo {
            avg_latency: latency.total_ms.checked_div(latency.count).unwrap_or(0),
            established: values::epoch_ms(Some(connection.established)),
            interest_ops: u8::from(connection.is_open),
            last_cxid: info.last_cxid,
            last_latency: info.last_latency_ms,
            last_operation: info.last_op,
            last_response_time: values::epoch_ms(info.last_response.and_then(values::wall_time)),
            last_zxid: info.last_zxid.0,
            max_latency: latency.max_ms,
            min_latency: latency.min_ms,
            outstanding_requests: connection.outstanding_requests,
            packets_received: info.received,
            packets_sent: info.sent,
            remote_socket_address: values::java_address(connection.peer),
            session_id: connection.session.0,
            session_timeout: connection.timeout_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_frontend::FrontendConfig;
    use zk_frontend::testing::{new_frontend, open_connection};
    use zk_protocol::ids::SessionId;

    #[test]
    fn the_connections_page_has_javas_fields_and_allocates_no_more_than_its_text() {
        let frontend = new_frontend(FrontendConfig::default());
        let connections = [(); 50].map(|()| open_connection(&frontend, SessionId(7)));
        let page = ["command", CONNECTIONS, "error"].map(|name| (name.to_owned(), Value::Null));
        let text = render_page(&frontend.connections, &Map::from_iter(page)).unwrap();
        let first = r#"{"command":null,"connections":[{"avg_latency":0,"established":TIME,"interest_ops":1,"last_cxid":-1,"last_latency":0,"last_operation":"NA","last_response_time":0,"last_zxid":-1,"max_latency":0,"min_latency":0,"outstanding_requests":0,"packets_received":0,"packets_sent":0,"remote_socket_address":"127.0.0.1:1","session_id":7,"session_timeout":30000},{"#;
        let established = values::epoch_ms(Some(connections[0].summary().established));
        let first = first.replace("TIME", &established.to_string());
        let text_of_page = String::from_utf8_lossy(&text).replace([' ', '\n'], "");
        assert!(text_of_page.starts_with(&first), "{text_of_page}");
        assert!(text_of_page.ends_with(r#"}],"error":null}"#), "{text_of_page}");
        let page: Value = serde_json::from_slice(&text).unwrap();
        assert_eq!(page[CONNECTIONS].as_array().unwrap().len(), 50);
        assert!(text.capacity() <= 50 * CONNECTION_BYTES, "{}", text.len());
    }
}
