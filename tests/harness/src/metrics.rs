//! Reads a server's metrics port.

use crate::http::Request;
use crate::{Context as _, Outcome, Server, free_ports};
use std::collections::BTreeMap;

/// A server's metrics port.
#[derive(Clone, Copy, Debug)]
pub struct MetricsPort(pub u16);

/// A parsed page of metrics.
#[derive(Debug, Default)]
pub struct Scrape {
    /// The type of each metric.
    pub types: BTreeMap<String, String>,
    /// The value of each series, such as `ack_latency_count{key="1"}`.
    pub values: BTreeMap<String, f64>,
}

#[allow(clippy::missing_errors_doc)]
impl MetricsPort {
    /// Adds a port to the configuration of a server that does not run yet.
    pub fn enable(server: &Server) -> Outcome<Self> {
        let class = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
        let port = free_ports(1)[0];
        server.edit_config(|text| {
            format!(
                "{text}metricsProvider.className={class}\nmetricsProvider.httpPort={port}\n\
                 metricsProvider.httpHost=127.0.0.1\n"
            )
        })?;
        Ok(MetricsPort(port))
    }

    /// The request of a client that accepts these media types.
    pub fn request(self, accept: &str) -> Request {
        Request::new(([127, 0, 0, 1], self.0).into(), "GET", "/metrics").accept(accept)
    }

    /// Reads the page as Prometheus does.
    pub fn scrape(self) -> Outcome<Scrape> {
        let page = self.request("application/openmetrics-text;q=0.5,text/plain;q=0.3").fetch()?;
        let mut scrape = Scrape::default();
        for line in page.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["#", "TYPE", name, kind] => drop(scrape.types.insert(name.into(), kind.into())),
                ["#", ..] => {}
                _ => {
                    let (series, value) = line.rsplit_once(' ').ok_or(line)?;
                    // Java ends labels with a comma.
                    scrape.values.insert(series.replace(",}", "}"), value.parse().context(line)?);
                }
            }
        }
        Ok(scrape)
    }
}
