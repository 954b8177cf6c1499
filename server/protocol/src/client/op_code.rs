//! Types of requests and transactions. Source: `ZooDefs.java` OpCode.

/// A request's or transaction's type, as the number on the wire. Unknown numbers are kept, so that
/// a refusal can name them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpCode(pub i32);

#[allow(missing_docs)] // The protocol's own names.
impl OpCode {
    pub const NOTIFICATION: OpCode = OpCode(0);
    pub const CREATE: OpCode = OpCode(1);
    pub const DELETE: OpCode = OpCode(2);
    pub const EXISTS: OpCode = OpCode(3);
    pub const GET_DATA: OpCode = OpCode(4);
    pub const SET_DATA: OpCode = OpCode(5);
    pub const GET_ACL: OpCode = OpCode(6);
    pub const SET_ACL: OpCode = OpCode(7);
    pub const GET_CHILDREN: OpCode = OpCode(8);
    pub const SYNC: OpCode = OpCode(9);
    pub const PING: OpCode = OpCode(11);
    pub const GET_CHILDREN2: OpCode = OpCode(12);
    pub const CHECK: OpCode = OpCode(13);
    pub const MULTI: OpCode = OpCode(14);
    pub const CREATE2: OpCode = OpCode(15);
    pub const RECONFIG: OpCode = OpCode(16);
    pub const CHECK_WATCHES: OpCode = OpCode(17);
    pub const REMOVE_WATCHES: OpCode = OpCode(18);
    pub const CREATE_CONTAINER: OpCode = OpCode(19);
    pub const DELETE_CONTAINER: OpCode = OpCode(20);
    pub const CREATE_TTL: OpCode = OpCode(21);
    pub const MULTI_READ: OpCode = OpCode(22);
    pub const AUTH: OpCode = OpCode(100);
    pub const SET_WATCHES: OpCode = OpCode(101);
    pub const SASL: OpCode = OpCode(102);
    pub const GET_EPHEMERALS: OpCode = OpCode(103);
    pub const GET_ALL_CHILDREN_NUMBER: OpCode = OpCode(104);
    pub const SET_WATCHES2: OpCode = OpCode(105);
    pub const ADD_WATCH: OpCode = OpCode(106);
    pub const WHO_AM_I: OpCode = OpCode(107);
    pub const CREATE_SESSION: OpCode = OpCode(-10);
    pub const CLOSE_SESSION: OpCode = OpCode(-11);
    pub const ERROR: OpCode = OpCode(-1);

    // Only requests have these types. Source: ClickHouse's `ZooKeeperConstants.h`.
    pub const FILTERED_LIST: OpCode = OpCode(500);
    pub const CREATE_IF_NOT_EXISTS: OpCode = OpCode(502);
    pub const CHECK_STAT: OpCode = OpCode(504);
    pub const LIST_WITH_STATS_AND_DATA: OpCode = OpCode(506);

    /// Whether it reads one node, may watch it, and may be a part of a multiRead.
    #[must_use]
    pub fn is_node_read(self) -> bool {
        matches!(
            self,
            OpCode::EXISTS
                | OpCode::GET_DATA
                | OpCode::GET_CHILDREN
                | OpCode::GET_CHILDREN2
                | OpCode::FILTERED_LIST
                | OpCode::LIST_WITH_STATS_AND_DATA
        )
    }

    /// Whether it is a write of ClickHouse Keeper. Its transaction is a create, or a multi with a check.
    #[must_use]
    pub fn is_keeper_write(self) -> bool {
        matches!(self, OpCode::CREATE_IF_NOT_EXISTS | OpCode::CHECK_STAT)
    }
}
