//! Why the lines about members can't be read.

use super::WEIGHT_MAX;
use crate::ids::ServerId;

/// The first problem in a list of members. `text` is the wrong part, `whole` the key or value that
/// contains it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // The messages explain the variants.
pub enum ServerListError {
    #[error("`{0}` is not a setting of the members")]
    UnknownKey(String),
    #[error("`{text}` in `{whole}` is not a server id; an id is a whole number, such as 1")]
    InvalidId { whole: String, text: String },
    #[error("`{0}` must have the form host:2888:3888[:participant|observer][;[host:]2181]")]
    InvalidForm(String),
    #[error("`{0}` has an opening bracket without a closing one")]
    UnclosedBracket(String),
    #[error("`{text}` in `{whole}` is not a host name or an IP address")]
    InvalidHost { whole: String, text: String },
    #[error("`{text}` in `{whole}` is not a port; a port is a number up to 65535")]
    InvalidPort { whole: String, text: String },
    #[error("`{whole}` has {text} for both the quorum and the election port; they must differ")]
    SamePorts { whole: String, text: String },
    #[error("`{text}` in `{whole}` must be participant or observer")]
    InvalidRole { whole: String, text: String },
    #[error("`{whole}` has {count} addresses; more than one requires multiAddress.enabled=true")]
    SeveralAddresses { whole: String, count: usize },
    #[error("`{0}` names different roles for one server")]
    SeveralRoles(String),
    #[error("`{0}` must be group.N with a number N")]
    InvalidGroup(String),
    #[error("`{0}` is not a weight; use a number from 0 to {WEIGHT_MAX}")]
    InvalidWeight(String),
    #[error("`{0}` is not a version; use a hexadecimal number")]
    InvalidVersion(String),
    #[error("server {0} is in several groups")]
    InSeveralGroups(ServerId),
    #[error("server {0} is in no group")]
    InNoGroup(ServerId),
}
