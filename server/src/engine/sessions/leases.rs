//! Connects [`zk_leases`] with the clock, the connections of clients, and the other members.

use super::Sessions;
use crate::engine::consensus::Mode;
use std::mem;
use tracing::info;
use zk_frontend::Activity;
use zk_leases::{Context, Leases, Output};
use zk_zab::wire::{LeaderHeartbeat, Ping, Resources};

impl Sessions {
    /// Runs a step of the leases, and carries out its outputs. A standalone server has none.
    pub(crate) fn step(&mut self, mode: &Mode, step: impl FnOnce(&mut Leases, Context<'_>)) {
        let Some(member) = mode.member() else {
            return;
        };
        let context = Context {
            zab: &member.zab,
            now_ms: self.clock.now_ms(),
            has_apache_member: member.dialects.has_apache_member(),
            voters: mode.dialect_of_voters(),
            is_member_missing: self.frontend.admission.is_member_missing(),
        };
        step(&mut self.leases, context);

        // Before a connection wakes up.
        self.frontend.answer_until(self.clock.instant_at_ms(self.leases.own_end_ms()));
        for output in mem::take(&mut self.leases.outputs) {
            self.perform(mode, output);
        }
    }

    fn perform(&mut self, mode: &Mode, output: Output) {
        match output {
            Output::ToLeader(message) => mode.send_to_leader(message),
            Output::ToLearner(conn, message) => mode.send_to_learner(conn, message),
            Output::Confirmed(at_ms) => {
                self.contact.extend(self.clock.instant_at_ms(at_ms));
                // Before a client gets its answer, and finds this member not ready.
                if self.frontend.serving().is_some() {
                    self.publish_contact(mode);
                }
            }
            Output::Granted(leases) => {
                let leases = leases.into_iter();
                let leases = leases.map(|(conn, end_ms)| (conn, self.clock.instant_at_ms(end_ms)));
                self.frontend.connections.grant_leases(leases);
            }
            Output::Refused(conn) => self.frontend.connections.report_again(conn),
            Output::Inherited(epoch) => {
                info!(%epoch, "the sessions' timeouts continue from the last leader");
            }
        }
    }

    /// Keeps a session for [`Sessions::report_waiting`].
    pub(crate) fn request_lease(&mut self, activity: Activity) {
        // Otherwise the request may be from an earlier role.
        if self.frontend.connections.has_session(activity.session) {
            self.waiting.push(activity);
        }
    }

    /// Reports the sessions whose connections wait for a lease.
    pub(crate) fn report_waiting(&mut self, mode: &Mode, resources: Resources) {
        self.leases.resources = resources;
        if self.waiting.is_empty() {
            return;
        }
        let waiting = mem::take(&mut self.waiting);
        let waiting = self.keep_global(waiting);
        if !waiting.is_empty() {
            let active = self.for_leases(waiting);
            self.step(mode, |leases, cx| leases.report_waiting(cx, active));
        }
    }

    /// Reports all activity of a leader or a standalone server to its own tracker.
    pub(super) fn report_to_self(&mut self, mode: &Mode) {
        // The report is complete only up to the time before the connections are read.
        let now_ms = self.clock.now_ms();
        let active = self.take_active_sessions();
        let active = self.for_leases(active);
        if mode.member().is_none() {
            return self.leases.report_alone(now_ms, self.clock.now_ms(), active);
        }
        self.step(mode, |leases, cx| leases.report_to_self(cx, now_ms, active));
    }

    /// Processes a heartbeat of the leader. Call it before its ping is answered.
    pub(crate) fn receive_heartbeat(&mut self, mode: &Mode, heartbeat: LeaderHeartbeat) {
        if let Some(zab) = mode.zab() {
            self.contact.compare_with_leader(heartbeat.committed, zab.history().committed());
        }
        self.step(mode, |leases, cx| leases.receive_heartbeat(cx, heartbeat));
    }

    /// Answers the leader's ping, with a report of the active sessions if the ping asks for one.
    pub(crate) fn answer_ping(&mut self, mode: &Mode, ping: Ping, resources: Resources) {
        // A delayed answer can outlast its leader, whose rounds mean nothing to the next one.
        if !mode.is_learner() {
            return;
        }
        self.leases.resources = resources;
        let active = ping.wants_report.then(|| self.take_active_sessions());
        let active = active.map(|active| self.for_leases(active));
        self.step(mode, |leases, cx| leases.answer_ping(cx, ping.round, active));
    }

    fn for_leases(&self, active: Vec<Activity>) -> Vec<zk_leases::Activity> {
        let convert = |Activity { conn, session, timeout_ms, at }| zk_leases::Activity {
            conn,
            session,
            timeout_ms,
            at_ms: self.clock.ms_at(at),
        };
        active.into_iter().map(convert).collect()
    }
}
