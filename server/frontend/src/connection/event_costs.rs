//! The work that watches have caused lately. `admission/event_work.rs` limits it.

/// Of one connection, or of all connections that have the same budget.
#[derive(Debug, Default)]
pub(crate) struct EventCosts {
    /// While the tree is locked once.
    pub at_once: PeriodCost,
    pub per_second: PeriodCost,
}

/// Work in the period with this number.
#[derive(Debug, Default)]
pub(crate) struct PeriodCost {
    pub period: u64,
    pub units: usize,
    /// For a budget: the connections that have caused it.
    pub connections: usize,
}
