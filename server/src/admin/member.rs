//! `GET /member`. `zk_admin_api::member` defines the page, and explains how to add a field.

use super::connection::Certificates;
use super::context::AdminContext;
use super::version::VERSION;
use crate::status::{MemberStatus, MemoryStatus, used_memory_bytes};
use zk_admin_api::disk::{DamageReport, DiskReport};
use zk_admin_api::member::{CertificateReports, LearnerReport, MemberReport, SessionPasswordMode};
use zk_admin_api::memory::MemoryReport;
use zk_frontend::Serving;
use zk_protocol::ids::Zxid;
use zk_tree::sessions::{KeyingMode, SessionPasswords};

pub(super) fn member_report(context: &AdminContext, certificates: &Certificates) -> MemberReport {
    let frontend = &context.frontend;
    let Certificates { clients, members } = certificates;
    let serving = frontend.serving_with_contact();
    let connections = frontend.connections.count();
    let (last_zxid, passwords) = {
        let database = frontend.replica.read();
        (database.last_processed(), SessionPasswords::of(&database))
    };
    let session_passwords = match passwords.mode() {
        KeyingMode::Apache => SessionPasswordMode::Apache,
        KeyingMode::Waiting => SessionPasswordMode::Waiting,
        KeyingMode::Keyed => SessionPasswordMode::Keyed,
    };
    let archive = context.archiver.as_ref().map(|archiver| archiver.status.lock().page(last_zxid));
    let status = context.status.read();
    let learners = status.learners.iter().map(|learner| LearnerReport {
        id: learner.id,
        role: learner.role.into(),
        synced: status.is_in_sync(learner),
        zxid: learner.zxid,
    });
    MemberReport {
        server_id: status.server_id,
        state: status.state.into(),
        role: status.role.into(),
        serving: serving.is_some_and(|serving| serving != Serving::ReadOnly),
        leader_id: status.leader_id,
        version: VERSION.to_owned(),
        last_zxid,
        current_epoch: status.current_epoch,
        accepted_epoch: status.accepted_epoch,
        config_version: Zxid(status.config_version),
        config: status.config_text.clone(),
        cluster_id: status.cluster_id.clone(),
        voters: status.voters.clone(),
        learners: learners.collect(),
        connections,
        plaintext_clients: frontend.stats.plaintext_clients().try_into().unwrap_or_default(),
        clients: None,
        fault: status.fault.clone(),
        disk: disk_report(&status),
        memory: Some(memory_report(&status)),
        settings: status.settings.clone(),
        kerberos: frontend.logins.credentials().kerberos_report(&frontend.config.auth),
        users_version: frontend.logins.credentials().users_version,
        password_logins: frontend.logins.credentials().password_logins(),
        session_passwords: session_passwords.into(),
        archive,
        observation: status.observation.clone(),
        peer_tls: members.tls_level().into(),
        peer_login: members.login_level().into(),
        certificates: CertificateReports {
            clients: clients.as_ref().map(|tls| tls.certificates()),
            members: members.tls().map(|tls| tls.certificates()),
        },
    }
}

fn memory_report(status: &MemberStatus) -> MemoryReport {
    let refusing_writes = status.refusal.is_for_memory;
    // The operator checks a first limit against the used memory.
    let without_limit =
        || MemoryStatus { used_bytes: used_memory_bytes().unwrap_or(0), ..MemoryStatus::default() };
    let memory = status.memory.unwrap_or_else(without_limit);
    MemoryReport {
        used_bytes: memory.used_bytes,
        limit_bytes: memory.limit_bytes,
        low: memory.is_low,
        refusing_writes,
    }
}

fn disk_report(status: &MemberStatus) -> Option<DiskReport> {
    let disk = status.disk.as_ref()?;
    Some(DiskReport {
        undo_from: disk.undo_from,
        undo_shortened: disk.is_undo_shortened,
        free_bytes: disk.free_bytes,
        size_bytes: disk.size_bytes,
        reserve_bytes: disk.reserve_bytes,
        low: disk.is_low,
        full_at: disk.full_at,
        refusing_writes: status.refusal.is_for_disks,
        last_check: disk.last_check,
        last_damage: disk.last_damage.as_ref().map(|damage| DamageReport {
            time: damage.time,
            problem: damage.problem.clone(),
            repaired: damage.is_repaired,
        }),
    })
}
