//! What must hold after each batch of events. Development builds and the simulation check all of it.
//!
//! A release checks only what is cheap, and guards data: the transitions themselves,
//! [`Engine::assert_may_apply`] and [`Engine::assert_no_sessions`]. A violation ends the process, which then
//! starts again from its disk.

use super::consensus::{MemberRole, ZabMember};
use super::lifecycle::State;
use super::replace::TreeState;
use super::run_loop::Engine;
use zk_frontend::{ExpectedConnections, Serving};
use zk_protocol::ids::Zxid;
use zk_zab::ZabState;

impl Engine {
    /// Checks that the transactions from `first` on may change the tree.
    ///
    /// # Panics
    /// If held connections would see them, if the tree is missing, or if it has them already.
    pub(super) fn assert_may_apply(&self, first: Zxid) {
        let state = self.state.name();
        assert!(
            !matches!(self.state, State::Holding(_)),
            "{first} is applied while {state}, although it may still be lost"
        );
        assert_eq!(self.tree, TreeState::Loaded, "{first} is applied without a tree");

        let last = self.frontend.replica.read().last_processed();
        assert!(last < first, "{first} is applied after {last}, while {state}");
    }

    /// Checks that the tree may be replaced.
    ///
    /// # Panics
    /// If a client can have a session here. It would miss changes, or see an empty tree.
    pub(super) fn assert_no_sessions(&self) {
        assert!(!self.state.allows_sessions(), "the tree is replaced while {}", self.state.name());
    }

    /// # Panics
    /// If an invariant is violated.
    pub(super) fn assert_invariants(&self) {
        if let Some(member) = self.mode.member() {
            self.assert_role(member);
        }
        self.assert_writes();
        self.assert_tree();
        self.assert_frontend();
        self.sessions.assert_invariants(&self.mode, self.state.is_synchronised());
    }

    /// All outputs are carried out, so role and state are those of the consensus.
    fn assert_role(&self, member: &ZabMember) {
        let (state, consensus) = (self.state.name(), member.zab.state());
        let has_same_role = matches!(
            (&member.role, consensus),
            (MemberRole::Electing { .. }, ZabState::Looking)
                | (MemberRole::Leader, ZabState::Leading { .. })
                | (MemberRole::Learner(_), ZabState::Learning { .. })
        );
        assert!(has_same_role, "the engine has another role than the consensus, {consensus:?}");

        let consensus_serves = matches!(
            consensus,
            ZabState::Leading { serving: true } | ZabState::Learning { serving: true, .. }
        );
        let fits = match self.state {
            State::Joining | State::Holding(_) => !consensus_serves,
            State::ReadOnly => consensus == ZabState::Looking,
            State::Fencing(..) => matches!(consensus, ZabState::Learning { serving: true, .. }),
            State::Fenced(..) | State::Serving(_) | State::Draining(..) => consensus_serves,
            State::HandingOver(..) | State::HandingOverToStop(..) => {
                consensus == ZabState::Leading { serving: false }
            }
            // No batch ends in these.
            State::Recovering | State::Stopped => false,
        };
        assert!(fits, "the engine is {state}, but the consensus is {consensus:?}");
    }

    /// No work is left for a later batch, which might have another role.
    fn assert_writes(&self) {
        let state = self.state.name();
        assert!(self.outputs.is_empty(), "outputs are not carried out while {state}");
        assert_eq!(self.writes.prepared.count(), 0, "transactions are not proposed while {state}");
        assert_eq!(self.disk.queued_count(), 0, "transactions are not logged while {state}");
        assert!(
            self.writes.deliveries.is_empty() || matches!(self.state, State::Holding(_)),
            "committed transactions are not applied while {state}"
        );
    }

    /// Clients see committed transactions, and no others. Read-only mode is the exception.
    fn assert_tree(&self) {
        let state = self.state.name();
        let applied = self.frontend.replica.read().last_processed();
        if self.state.allows_sessions() {
            assert_eq!(self.tree, TreeState::Loaded, "there is no tree while {state}");
        }
        if let State::Holding(hold) = &self.state {
            assert_eq!(applied, hold.applied, "the tree has changed while {state}");
        }
        if let Some(zab) = self.mode.zab()
            && self.state.is_synchronised()
        {
            let committed = zab.history().committed();
            assert_eq!(applied, committed, "the tree is not the committed one while {state}");
        }
    }

    /// The frontend follows the state.
    fn assert_frontend(&self) {
        let (state, serving) = (self.state.name(), self.frontend.serving());
        let role = Some(self.mode.serving_role());
        let fits = match self.state {
            State::ReadOnly => serving == Some(Serving::ReadOnly),
            State::Serving(_) => {
                serving == role || (serving.is_none() && !self.may_open_sessions())
            }
            State::HandingOver(..) => serving == role || serving.is_none(),
            _ => serving.is_none(),
        };
        assert!(fits, "the frontend serves as {serving:?} while {state}");

        let are_sessions_global =
            !self.sessions.allows_local() && !matches!(self.state, State::ReadOnly);
        self.frontend.assert_invariants(ExpectedConnections {
            allows_open: self.state.allows_sessions(),
            are_sessions_global,
            lease_end_max: self.mode.member().map(|_| self.sessions.lease_end_max()),
        });
    }
}
