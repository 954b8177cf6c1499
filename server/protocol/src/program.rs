//! The servers that can share an ensemble.

/// The server that a member runs, as far as its messages show. Each can apply all transactions of
/// those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// Apache ZooKeeper 3.4.
    Apache34,
    /// Apache ZooKeeper 3.5 or later.
    Apache,
    /// Zabra.
    #[default]
    Ours,
}
