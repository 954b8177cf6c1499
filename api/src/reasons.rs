//! Reasons of conditions and Events. A test checks that `docs/operate/status.md` explains each.

/// Defines an enum with a list of its variants and a function that returns a variant's name.
macro_rules! named_enum {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $word:ident,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        pub enum $name {
            $($(#[$doc])* $word,)+
        }

        impl $name {
            /// All variants.
            pub const ALL: &[Self] = &[$(Self::$word),+];

            /// The variant with this name. None for that of a later release.
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }

            /// The variant's name, as people read it.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$word => stringify!($word),)+
                }
            }
        }
    };
}

named_enum! {
    /// The reason of a condition.
    Reason {
        /// Every member that the spec asks for serves.
        AllMembersServing,
        /// Every member is as the spec says.
        UpToDate,
        /// `spec.paused` is set, so nothing is in progress.
        Paused,
        /// Objects are being written.
        ApplyingObjects,
        /// The superuser's password is being generated.
        GeneratingSuperuserPassword,
        /// Certificates, or the authorities that issue them, are being renewed.
        RenewingCertificates,
        /// Users get a password or a certificate.
        IssuingCredentials,
        /// Volume claims are being changed.
        ChangingVolumes,
        /// Running members have to apply changed settings.
        ApplyingSettings,
        /// Running pods get new labels, annotations or resources.
        UpdatingInPlace,
        /// `spec.replicas` is 0, and members still run.
        Stopping,
        /// `spec.replicas` is 0, and no member runs.
        Stopped,
        /// The leader is asked to hand over leadership before it stops.
        HandingOverLeadership,
        /// The ensemble's membership is being changed.
        ChangingMembership,
        /// Members are restarted, one at a time.
        RollingRestart,
        /// The StatefulSet controller has not observed the newest template.
        WaitingForStatefulSet,
        /// Some members do not serve yet.
        WaitingForMembers,
        /// A Secret that the spec needs is missing, or has no usable password, keytab or certificate.
        WaitingForSecret,
        /// Objects of a deleted cluster of the same name still exist.
        WaitingForDeletion,
        /// A person has to approve the plan of an adoption.
        AwaitingApproval,
        /// The manager of an adoption's source has to be stopped.
        WaitingForManager,
        /// An adoption cannot reach its goal.
        AdoptionRefused,
        /// The source of an adoption runs without the operator again.
        AdoptionReverted,
        /// A leader and a majority in sync with it serve.
        SyncedMajority,
        /// A majority passes its readiness probes; the operator cannot query any voter.
        ReadyMajority,
        /// There is a leader, but too few voters are in sync with it.
        NoSyncedMajority,
        /// There is no leader, though the ensemble had a quorum before.
        NoLeader,
        /// The ensemble has not had a quorum yet.
        FirstQuorumPending,
        /// `spec.paused` is set: the reason of the condition `Paused`.
        PausedBySpec,
        /// `spec.paused` is not set.
        NotPaused,
        /// No action is needed.
        AsExpected,
        /// An object that the cluster does not own has a name that the cluster needs.
        NameConflict,
        /// Too few voters serve, for longer than an election takes.
        QuorumLost,
        /// A deleted pod remains because its node does not confirm that it stopped.
        NodeUnresponsive,
        /// A pod is missing or cannot start.
        MemberCannotRun,
        /// Kubernetes would not create a member's next pod.
        PodRefused,
        /// Members do not apply their zoo.cfg.
        SettingsRejected,
        /// Volumes are not replaced, because there are too few voters.
        TooFewVoters,
        /// A member reports a fault that keeps it from serving.
        MemberFault,
        /// Volumes are older than the resource, and too few of them have data for a quorum.
        PreexistingVolumes,
        /// Members serve, but the operator cannot connect to them.
        MembersUnreachable,
        /// A pod runs, but its member has not served for minutes.
        MemberNotServing,
        /// The server that answers is another member, or belongs to another cluster.
        MemberIdentityMismatch,
        /// A container other than the server fails.
        SidecarFailed,
        /// The running version cannot be changed to the image's version.
        UnsupportedVersionChange,
        /// The members' names in the operator's cluster domain do not resolve to them.
        WrongClusterDomain,
        /// The storage class does not allow volume expansion.
        VolumeNotExpandable,
        /// The members use too much memory for the limit in the spec.
        MemoryLimitTooLow,
        /// A Service would open the ensemble to everybody, so it stays inside of Kubernetes.
        ExposureRefused,
        /// An upgraded or adopted ensemble is open to everybody. It serves, and is ready.
        AccessUndecided,
        /// A Secret that the spec names is missing, or has no usable password.
        PasswordUnavailable,
        /// The certificate for clients that the spec asks for is missing or unusable.
        CertificateUnavailable,
        /// The keytab that the spec names is missing or unusable.
        KeytabUnavailable,
        /// The spec cannot be carried out.
        InvalidSpec,
        /// The operator cannot read something that it has stored.
        StoredDataUnreadable,
        /// A reconciliation failed.
        ReconcileFailed,
        /// A new ensemble cannot restore an archive, or may not start beside its own.
        RestoreFailed,
        /// Disks or memory are nearly full, so the ensemble accepts only deletes.
        WritesRefused,
        /// A member has less free disk space than its reserve.
        DiskLow,
        /// A member has not repaired a damaged file.
        FileDamaged,
        /// A member's volume claim was deleted, and only its pod keeps it.
        VolumeBeingDeleted,
        /// A member without a volume needs a restart, and too few others have its data.
        RestartWouldLoseData,
        /// The first member restores an archive.
        Restoring,
        /// The archive is up to date.
        Archiving,
        /// No serving member writes the archive.
        NoArchiver,
        /// The chosen member has not begun to archive.
        ArchiverStarting,
        /// The chosen member cannot write the archive.
        ArchivingFailed,
        /// The archive is more than a minute behind.
        ArchiveLagging,
        /// The last check of the archive failed.
        VerificationFailed,
        /// Another history is archived at the same URL, and nobody has chosen one.
        ArchiveForked,
        /// The last restore for a test failed.
        DrillFailed,
        /// The condition ContinuousArchiving has been False for a quarter of an hour.
        BackupFailing,
    }
}

/// Why a condition has its status.
#[derive(Clone, Debug)]
pub struct Explanation {
    /// For programs.
    pub reason: Reason,
    /// For people: what has happened, and what to do.
    pub message: String,
}

impl Reason {
    /// Adds a message.
    pub fn with(self, message: impl Into<String>) -> Explanation {
        Explanation { reason: self, message: message.into() }
    }
}

named_enum! {
    /// The reason of the condition `Ready` of a ZooKeeperUser.
    UserReason {
        /// Clients can log in.
        LoginAvailable,
        /// The user has used most of a quota.
        QuotaAlmostUsed,
        /// The cluster does not exist, or its owner does not share it with this namespace.
        NotAllowed,
        /// A limit or a grant is invalid, and is ignored.
        InvalidField,
        /// The namespace has as many logins as it may have.
        TooManyUsers,
        /// A Secret of the user's name belongs to somebody else.
        SecretExists,
        /// The ensemble does not serve, or does not know the login yet.
        WaitingForCluster,
        /// A request to the API server or to the ensemble failed.
        RequestFailed,
    }
}

named_enum! {
    /// Reasons of Events, besides those of the condition `Degraded`.
    EventReason {
        /// A member's pod was deleted so that the member restarts.
        RestartingMember,
        /// A member's running pod gets new resources.
        ResizingMember,
        /// A step is left to a later pass, because the API server is overloaded.
        StepPostponed,
        /// The leader was asked to hand over leadership.
        HandingOverLeadership,
        /// The ensemble changed its membership.
        MembershipChanged,
        /// A member began to write the archive.
        ArchiverChosen,
        /// The ensemble serves the data of `spec.restoreFrom`.
        Restored,
        /// The size of a volume claim was increased.
        ExpandingVolume,
        /// A volume claim was deleted.
        DeletingVolume,
        /// The StatefulSet was deleted without its pods and will be recreated.
        RecreatingStatefulSet,
        /// The operator of another namespace is responsible for the cluster.
        ManagedByOtherOperator,
        /// pravega's resource was deleted, and its ensemble keeps running.
        EnsembleKept,
    }
}

named_enum! {
    /// The reason of an entry of `status.warnings`, and of its Event.
    WarningReason {
        /// The loss of one node or zone would end the quorum.
        SingleFailureDomain,
        /// The number of voters is even.
        EvenVoters,
        /// The data is kept in the pods.
        EphemeralStorage,
        /// An ensemble without volumes has lost all pods, and has started empty.
        StartedEmpty,
        /// The ensemble had data already, so `spec.restoreFrom` has no effect.
        RestoreSkipped,
        /// A server was killed, or ended with an error.
        MemberFailed,
        /// A member is near its memory limit.
        MemoryLow,
        /// The data needs a setting that the members lack.
        SettingMissing,
        /// The members do not know a key of `spec.config`.
        SettingUnknown,
        /// The keytab lacks principals that clients ask for.
        PrincipalsMissing,
        /// Clients can log in by Kerberos without TLS.
        ReplayPossible,
        /// A disk will be full within a day.
        DiskFillingUp,
        /// Members have deleted logs for space before `autopurge.retainHours` had passed.
        UndoShortened,
        /// A volume has not grown as its claim requests.
        ExpansionStalled,
        /// Volumes differ from the spec, and are kept.
        VolumesDiffer,
        /// A lost Secret was generated again.
        CredentialsReplaced,
        /// A certificate works, but not for every client or not for long.
        CertificateProblem,
        /// The clients' next CA is published, and the members still use the old one.
        AuthorityPrepared,
        /// A maintenance window never opens.
        WindowInvalid,
        /// Expired data of the archive cannot be deleted.
        ArchiveGrowing,
        /// No restore for a test has passed for two days.
        DrillOverdue,
        /// Credentials cannot be sealed for the archive, or a rebuild has not brought them back.
        CredentialsNotKept,
        /// The operator may not read the ZooKeeperUsers of a namespace.
        NamespaceUnreadable,
        /// The operator cannot parse a ZooKeeperUser.
        UserUnreadable,
        /// The operator cannot create or correct the nodes of ZooKeeperUsers.
        SharedNodesUnverified,
        /// ZooKeeperUsers have used most of a quota.
        UsersNearQuota,
        /// Namespaces that may no longer share the ensemble have left nodes.
        FormerTeamsHaveData,
        /// A shared ensemble serves clients without a login.
        SharedWithoutLogin,
        /// A foreign ConfigMap has the name of the discovery ConfigMap.
        DiscoveryNameTaken,
    }
}

named_enum! {
    /// The reason of the condition `Ready` of a ZooKeeperBackup.
    BackupReason {
        /// No member has begun it.
        Pending,
        /// A member takes or uploads the snapshot.
        Running,
        /// The snapshot is in the archive.
        Completed,
        /// The backup failed and is not repeated.
        Failed,
    }
}

named_enum! {
    /// The reason of an entry of `status.adoption.obstacles`.
    ObstacleReason {
        /// The source is missing, or has something that this spec cannot take over.
        SourceUnsupported,
        /// The source's StatefulSet is no longer the approved one.
        SourceChanged,
        /// A member of the source does not serve, or is outdated.
        SourceNotReady,
        /// The spec asks for something that Apache's pods could not return from, or lacks a choice.
        SpecConflict,
        /// Another object has a name that the cluster needs.
        NameConflict,
        /// A Secret that the spec names is missing, or has no usable password.
        PasswordUnavailable,
        /// The source's key store or trust store can't be used.
        CertificateUnavailable,
        /// The members that run Zabra have refused every login of one of the source's users.
        LoginsFail,
        /// Apache's pods cannot return.
        NoWayBack,
    }
}

named_enum! {
    /// A condition for restarting a member or changing the membership.
    Predicate {
        /// Every member's pod exists and is not being deleted.
        EveryPodIsThere,
        /// Every restarted member serves again.
        RestartedMembersAreBack,
        /// The other voters that are in sync with the leader are a quorum.
        OthersAreQuorum,
        /// Without a leader, the member has not served for a minute.
        IdleForLong,
        /// No other member's restart was announced a moment ago.
        NoRestartUnderWay,
        /// The leader has handed over, or had enough time to do so.
        LeaderHandsOver,
        /// The synced voters after a change of the membership are a quorum of its voters.
        NewVotersAreQuorum,
        /// No volume that a new member would reuse, or that the quorum needs, is being deleted.
        VolumeIsSettled,
        /// The member has a volume or no data, or the others are a quorum.
        DataSurvives,
        /// Kubernetes would create the member's next pod and its volume claims.
        MemberCanReturn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const CONDITIONS: [&str; 7] = [
        "Ready",
        "QuorumAvailable",
        "Progressing",
        "Degraded",
        "Stalled",
        "Paused",
        "ContinuousArchiving",
    ];

    #[test]
    fn the_status_page_explains_every_reason_and_no_other() {
        let document = include_str!("../../docs/operate/status.md");
        // A table row explains the name in its first column.
        let explained: BTreeSet<&str> = document
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split_once("` |"))
            .map(|(word, _)| word)
            .collect();
        let known: BTreeSet<&str> = CONDITIONS
            .into_iter()
            .chain(Reason::ALL.iter().map(|word| word.name()))
            .chain(EventReason::ALL.iter().map(|word| word.name()))
            .chain(UserReason::ALL.iter().map(|word| word.name()))
            .chain(WarningReason::ALL.iter().map(|word| word.name()))
            .chain(BackupReason::ALL.iter().map(|word| word.name()))
            .chain(Predicate::ALL.iter().map(|word| word.name()))
            .chain(ObstacleReason::ALL.iter().map(|word| word.name()))
            .collect();
        let missing: Vec<_> = known.difference(&explained).collect();
        assert!(missing.is_empty(), "docs/operate/status.md does not explain {missing:?}");
        let stale: Vec<_> = explained.difference(&known).collect();
        assert!(
            stale.is_empty(),
            "docs/operate/status.md explains {stale:?}, which the operator never reports"
        );
    }
}
