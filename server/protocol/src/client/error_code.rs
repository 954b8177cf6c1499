//! Error codes in replies. Source: `KeeperException.java` Code.

use std::fmt;

/// An error as the number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ErrorCode(pub i32);

#[allow(missing_docs)] // The protocol's own names.
impl ErrorCode {
    pub const OK: ErrorCode = ErrorCode(0);
    pub const SYSTEM_ERROR: ErrorCode = ErrorCode(-1);
    pub const RUNTIME_INCONSISTENCY: ErrorCode = ErrorCode(-2);
    pub const DATA_INCONSISTENCY: ErrorCode = ErrorCode(-3);
    pub const CONNECTION_LOSS: ErrorCode = ErrorCode(-4);
    pub const MARSHALLING_ERROR: ErrorCode = ErrorCode(-5);
    pub const UNIMPLEMENTED: ErrorCode = ErrorCode(-6);
    pub const OPERATION_TIMEOUT: ErrorCode = ErrorCode(-7);
    pub const BAD_ARGUMENTS: ErrorCode = ErrorCode(-8);
    pub const UNKNOWN_SESSION: ErrorCode = ErrorCode(-12);
    pub const NEW_CONFIG_NO_QUORUM: ErrorCode = ErrorCode(-13);
    pub const RECONFIG_IN_PROGRESS: ErrorCode = ErrorCode(-14);
    pub const API_ERROR: ErrorCode = ErrorCode(-100);
    pub const NO_NODE: ErrorCode = ErrorCode(-101);
    pub const NO_AUTH: ErrorCode = ErrorCode(-102);
    pub const BAD_VERSION: ErrorCode = ErrorCode(-103);
    pub const NO_CHILDREN_FOR_EPHEMERALS: ErrorCode = ErrorCode(-108);
    pub const NODE_EXISTS: ErrorCode = ErrorCode(-110);
    pub const NOT_EMPTY: ErrorCode = ErrorCode(-111);
    pub const SESSION_EXPIRED: ErrorCode = ErrorCode(-112);
    pub const INVALID_CALLBACK: ErrorCode = ErrorCode(-113);
    pub const INVALID_ACL: ErrorCode = ErrorCode(-114);
    pub const AUTH_FAILED: ErrorCode = ErrorCode(-115);
    pub const SESSION_MOVED: ErrorCode = ErrorCode(-118);
    pub const NOT_READ_ONLY: ErrorCode = ErrorCode(-119);
    pub const EPHEMERAL_ON_LOCAL_SESSION: ErrorCode = ErrorCode(-120);
    pub const NO_WATCHER: ErrorCode = ErrorCode(-121);
    pub const REQUEST_TIMEOUT: ErrorCode = ErrorCode(-122);
    pub const RECONFIG_DISABLED: ErrorCode = ErrorCode(-123);
    pub const SESSION_CLOSED_REQUIRE_SASL_AUTH: ErrorCode = ErrorCode(-124);
    pub const QUOTA_EXCEEDED: ErrorCode = ErrorCode(-125);
    pub const THROTTLED_OP: ErrorCode = ErrorCode(-127);

    /// For limits that only Zabra has. Clients don't send their version, and those before 3.7
    /// crash on QuotaExceeded and ThrottledOp. Curator takes OperationTimeout for a lost connection.
    pub const OVER_LIMIT: ErrorCode = ErrorCode::SYSTEM_ERROR;
}

/// The name of Java's exception, such as `NoAuth`.
impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match *self {
            ErrorCode::OK => "Ok",
            ErrorCode::SYSTEM_ERROR => "SystemError",
            ErrorCode::RUNTIME_INCONSISTENCY => "RuntimeInconsistency",
            ErrorCode::DATA_INCONSISTENCY => "DataInconsistency",
            ErrorCode::CONNECTION_LOSS => "ConnectionLoss",
            ErrorCode::MARSHALLING_ERROR => "MarshallingError",
            ErrorCode::UNIMPLEMENTED => "Unimplemented",
            ErrorCode::OPERATION_TIMEOUT => "OperationTimeout",
            ErrorCode::BAD_ARGUMENTS => "BadArguments",
            ErrorCode::UNKNOWN_SESSION => "UnknownSession",
            ErrorCode::NEW_CONFIG_NO_QUORUM => "NewConfigNoQuorum",
            ErrorCode::RECONFIG_IN_PROGRESS => "ReconfigInProgress",
            ErrorCode::API_ERROR => "APIError",
            ErrorCode::NO_NODE => "NoNode",
            ErrorCode::NO_AUTH => "NoAuth",
            ErrorCode::BAD_VERSION => "BadVersion",
            ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => "NoChildrenForEphemerals",
            ErrorCode::NODE_EXISTS => "NodeExists",
            ErrorCode::NOT_EMPTY => "NotEmpty",
            ErrorCode::SESSION_EXPIRED => "SessionExpired",
            ErrorCode::INVALID_CALLBACK => "InvalidCallback",
            ErrorCode::INVALID_ACL => "InvalidACL",
            ErrorCode::AUTH_FAILED => "AuthFailed",
            ErrorCode::SESSION_MOVED => "SessionMoved",
            ErrorCode::NOT_READ_ONLY => "NotReadOnly",
            ErrorCode::EPHEMERAL_ON_LOCAL_SESSION => "EphemeralOnLocalSession",
            ErrorCode::NO_WATCHER => "NoWatcher",
            ErrorCode::REQUEST_TIMEOUT => "RequestTimeout",
            ErrorCode::RECONFIG_DISABLED => "ReconfigDisabled",
            ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH => "SessionClosedRequireSaslAuth",
            ErrorCode::QUOTA_EXCEEDED => "QuotaExceeded",
            ErrorCode::THROTTLED_OP => "ThrottledOp",
            ErrorCode(other) => return write!(f, "error {other}"),
        };
        f.write_str(name)
    }
}
