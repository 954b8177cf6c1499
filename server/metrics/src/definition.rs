//! A metric's name, type and label.

/// Limits the values of a label: clients choose namespaces, and learners their ids.
pub(crate) const LABELS_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Counter,
    Gauge,
    /// With the median. Source: `MetricsContext.java` DetailLevel.BASIC.
    Summary,
    /// With high quantiles too: DetailLevel.ADVANCED.
    Quantiles,
    /// With these upper bounds.
    Histogram(&'static [f64]),
}

impl Kind {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Summary | Kind::Quantiles => "summary",
            Kind::Histogram(_) => "histogram",
        }
    }
}

#[derive(Debug)]
pub(crate) struct Definition {
    pub(crate) section: &'static str,
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// Empty for a metric without a label.
    pub(crate) label: &'static str,
    pub(crate) help: &'static str,
}
