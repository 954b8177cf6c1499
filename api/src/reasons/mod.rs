//! Reasons of conditions and Events. Their comments are the tables of `docs/operate/status.md`, so they
//! are for users, and their links begin in that page's directory.

#[cfg(test)]
mod page;

/// Defines an enum with a list of its variants and a function that returns a variant's name. The variants
/// stand in the sections that the page has for them.
macro_rules! named_enum {
    ($(#[$about:meta])* $name:ident {
        $($(#[doc = $introduction:literal])+ $heading:literal {
            $($(#[doc = $text:literal])+ $word:ident,)+
        })+
    }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        pub enum $name {
            $($($(#[doc = $text])+ $word,)+)+
        }

        impl $name {
            /// All variants.
            pub const ALL: &[Self] = &[$($(Self::$word),+),+];

            #[cfg(test)]
            const SECTIONS: &[page::Section] = &[$(page::Section {
                heading: $heading,
                introduction: concat!($($introduction),+),
                rows: &[$((stringify!($word), concat!($($text),+))),+],
            }),+];

            /// The variant with this name. None for that of a later release.
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }

            /// The variant's name, as people read it.
            pub fn name(self) -> &'static str {
                match self {
                    $($(Self::$word => stringify!($word),)+)+
                }
            }
        }
    };
}

named_enum! {
    /// The reason of a condition.
    Reason {
        /// `Degraded` shows one reason at a time, that of the worst problem.
        "Reasons of Degraded" {
            /// The operator cannot continue an [adoption](../move/adoption.md), the takeover of an ensemble that
            /// runs Apache ZooKeeper. It changes nothing meanwhile, unless the adoption is already finished. Remove
            /// the [obstacles](#obstacles-of-an-adoption) that the message names.
            AdoptionRefused,
            /// The cluster needs a Kubernetes object, such as a Service, whose name is taken by an object that the
            /// cluster does not own. The operator changes nothing meanwhile. Delete or rename the object that the
            /// message names, or [hand it over to the cluster](recover.md#a-name-is-taken).
            NameConflict,
            /// Fewer than a majority of the voters have served for half a minute, which is longer than an election
            /// takes. Clients cannot write. Bring members back: see [The quorum is
            /// lost](recover.md#the-quorum-is-lost).
            QuorumLost,
            /// A member's Kubernetes node has not been ready for five minutes, or has not confirmed the end of a
            /// deleted pod a minute after its grace period. Rolling restarts wait meanwhile. See [A node is
            /// dead](recover.md#a-node-is-dead).
            NodeUnresponsive,
            /// Kubernetes refuses to create a member's pod. Either the pod is already missing, or a dry run has
            /// shown that it would not return after a restart, so the operator does not restart it. Correct the
            /// cause in the message, such as a ResourceQuota. Do so soon, because a pod that is lost meanwhile does
            /// not return. See [Quotas and admission policies](changes.md#quotas-and-admission-policies).
            PodRefused,
            /// Somebody has deleted a member's PVC. The PVC remains only as long as its pod, so a restart of the
            /// pod can destroy the member's data. The operator restarts that pod only if the other members are a
            /// quorum. Do not delete any pod yet. Save the data first: see [A PVC was deleted by
            /// mistake](recover.md#a-pvc-was-deleted-by-mistake).
            VolumeBeingDeleted,
            /// A change needs a restart, but the ensemble has no volumes and fewer than three voters, so a restart
            /// would lose its data. The members keep serving with their old settings. Undo the change, or [add
            /// members or give up the data](changes.md#without-volumes).
            RestartWouldLoseData,
            /// A new ensemble does not start. Either it cannot [restore an archive](backup.md#restore), or the
            /// archive in its `spec.backup` is unreadable or has data that it [may not
            /// continue](backup.md#rebuild-a-lost-ensemble). The message has the error. Correct `spec.restoreFrom`,
            /// `spec.backup` or their Secrets.
            RestoreFailed,
            /// A member's pod is missing or cannot start, because of its image, its configuration, its volume or
            /// its Kubernetes node. For 10 minutes, a pod that waits for a node only counts as `Progressing`,
            /// because an autoscaler may add one. The message has the error of Kubernetes or of the server. Correct
            /// the spec, and the operator replaces the pod at once. If the pod has no volume and [its data would be
            /// lost](changes.md#without-volumes), you must delete it yourself.
            MemberCannotRun,
            /// A member runs but does not serve, and reports the cause itself, such as a full or damaged disk. For
            /// a full disk, [free disk space](recover.md#writes-are-refused). A member with a [damaged
            /// disk](recover.md#a-disk-is-damaged) gets the data from the leader, so you must act only if no leader
            /// can be elected.
            MemberFault,
            /// Too many members' disks are nearly full, or one voter is near its memory limit. The ensemble accepts
            /// only reads and deletes. Delete znodes, [expand the volumes](recover.md#writes-are-refused), or
            /// [raise the memory limit](changes.md#cpu-and-memory).
            WritesRefused,
            /// A member has less free disk space than [the reserve that it tries to keep
            /// free](recover.md#writes-are-refused). If that happens to too many voters, the ensemble refuses
            /// writes. Delete znodes, or expand the volumes. For earlier notice, watch `status.diskFullAt`, which
            /// forecasts a full disk a week ahead, or the warning `DiskFillingUp`, which appears a day ahead.
            DiskLow,
            /// `ContinuousArchiving` has been `False` for 15 minutes. Clients are not affected. See [that
            /// condition's reason](#reasons-of-continuousarchiving).
            BackupFailing,
            /// A member has found a damaged file on its disk, and has not repaired it yet. If the reason stays, see
            /// [A damaged disk](recover.md#a-disk-is-damaged).
            FileDamaged,
            /// A new cluster has found PVCs of an earlier cluster, but fewer than a majority of its voters have
            /// data. It does not start, because members with empty disks could outvote that data. Bring back the
            /// missing volumes. If you cannot, or do not need the data, see [A new cluster finds old
            /// volumes](recover.md#a-new-cluster-finds-old-volumes).
            PreexistingVolumes,
            /// Members serve clients, but the operator cannot connect to them. Until it can, it does not restart,
            /// add or remove members. See [The operator cannot reach the
            /// members](recover.md#the-operator-cannot-reach-the-members).
            MembersUnreachable,
            /// A member's pod runs, but for five minutes the member has not served clients, or has lagged behind
            /// the leader, or its pod has not been ready. The message has the member's state. Read the member's log
            /// and the pod's Events.
            MemberNotServing,
            /// A pod has mounted a volume that belongs to another member or another cluster. Give the pod its own
            /// volume back.
            MemberIdentityMismatch,
            /// The server runs, but a container that `spec.pod.overrides` added to its pod fails. The client
            /// Service, `demo-client`, sends no clients to that pod. A rolling restart stops at the first such pod,
            /// so that the others stay reachable. Correct that container in `spec.pod.overrides`.
            SidecarFailed,
            /// The operator's setting `clusterDomain` differs from the DNS domain that the members use, and the
            /// members' names do not resolve in `clusterDomain`. Correct `clusterDomain` in the chart's values, or
            /// have DNS answer these names: see [DNS domain](changes.md#dns-domain).
            WrongClusterDomain,
            /// A running member has found an invalid value in its new zoo.cfg, and keeps its previous settings.
            /// After a restart, it would either fail to start or use a substitute value, which the message then
            /// names. Correct the key of `spec.config` that the message names.
            SettingsRejected,
            /// The image's version is more than one minor version from the members', or has another major version.
            /// The members keep their current image. [Change one minor version at a
            /// time](upgrade.md#what-is-promised). To skip versions upwards, stop the ensemble with `replicas: 0`
            /// first.
            UnsupportedVersionChange,
            /// The spec asks to [replace the volumes](changes.md#move-to-new-volumes), but the ensemble has fewer
            /// than three voters. The operator keeps the old volumes, because one may have the only copy of a
            /// write. Set `replicas` to 3, or undo the change of `spec.storage`.
            TooFewVoters,
            /// The spec asks for a larger volume, but the volume's StorageClass does not allow expansion. Set
            /// `allowVolumeExpansion` in the StorageClass, set the size back, or [move to new
            /// volumes](changes.md#move-to-new-volumes).
            VolumeNotExpandable,
            /// The spec lowers the memory limit below what a member needs. The operator does not apply it, and all
            /// members [keep their current resources](changes.md#cpu-and-memory). Set the limit that the message
            /// names.
            MemoryLimitTooLow,
            /// A Service of the type `LoadBalancer` or `NodePort` would admit everybody, so it stays inside of
            /// Kubernetes. [Say who may connect](security.md#limit-the-network).
            ExposureRefused,
            /// An upgraded or adopted ensemble is more open than a new one would be. It is still `Ready`. The
            /// message names who would lose access. [Decide in the spec](security.md#limit-the-network).
            AccessUndecided,
            /// A Secret that `spec.auth` names is missing, or has no valid password. The user's last valid password
            /// still works. If the password is the superuser's, the operator cannot add or remove members. Create
            /// or correct the Secret.
            PasswordUnavailable,
            /// The operator has no valid certificate that the members could show to clients: cert-manager has not
            /// issued one, or the Secret that `spec.tls` names has none. The members keep the certificate that they
            /// have. Correct the cause that the message names.
            CertificateUnavailable,
            /// The Secret that `spec.auth.kerberos` names is missing, or has no usable keytab. The members keep the
            /// last usable keytab, or serve without Kerberos if they never had one. [Store a
            /// keytab](kerberos.md#on-kubernetes) in that Secret.
            KeytabUnavailable,
            /// The spec has a value that the operator cannot apply. The operator leaves the ensemble as it is.
            /// Correct the field that the message names.
            InvalidSpec,
            /// The operator cannot read an entry that it has [stored](../inside/stored-data.md#kubernetes) in one
            /// of the cluster's objects. It changes and repairs nothing meanwhile, so a new `storage.retention` or
            /// a revoked login waits, too. The members keep running. If a later release has written the entry,
            /// install that release. Otherwise restore the entry that the message names, or remove it: the operator
            /// then goes on as after its loss. Without `clients.pem`, clients need a new CA. Without
            /// `adoption.json`, there is no way back to the source.
            StoredDataUnreadable,
            /// The Kubernetes API server or the ensemble refused a request of the operator. Correct the error in
            /// the message, such as a missing permission, a quota or a webhook. The operator retries at least once
            /// a minute.
            ReconcileFailed,
            /// The ensemble has no problem, and `Degraded` is `False`.
            AsExpected,
        }

        /// These appear in `Ready`, `Progressing`, `QuorumAvailable` and `Paused`. They need no action unless their
        /// row names one.
        "Other reasons" {
            /// The ensemble is ready: every member serves with the current configuration.
            AllMembersServing,
            /// The ensemble matches its spec, so the operator has nothing to change.
            UpToDate,
            /// The operator is writing Services, StatefulSets and other objects. If the reason stays, another
            /// program keeps changing the same fields: `kubectl get --show-managed-fields` names that program.
            ApplyingObjects,
            /// The operator generates the superuser's password.
            GeneratingSuperuserPassword,
            /// The operator is renewing certificates or their CAs. Members load the new files within one to two
            /// minutes, without a restart. If the reason stays, read the logs of the members that the message
            /// names.
            RenewingCertificates,
            /// The operator is writing a password or a new certificate for users into their Secrets,
            /// `<cluster>-user-<name>`.
            IssuingCredentials,
            /// The running members are applying [changed settings](changes.md#configuration) or a changed list of
            /// users. That takes one to two minutes, and needs no restart.
            ApplyingSettings,
            /// Running pods get [labels, annotations](changes.md#labels-annotations-and-overrides) or
            /// [resources](changes.md#cpu-and-memory) without a restart.
            UpdatingInPlace,
            /// The operator is restarting the members one at a time. The message names those that still have to
            /// restart. If the reason stays, see [what a change waits for](#what-a-change-waits-for).
            RollingRestart,
            /// The leader is next to restart, so the operator first asks it to hand its role over to another
            /// member.
            HandingOverLeadership,
            /// Members are joining or leaving the ensemble, one at a time. If the reason stays, the message names
            /// the member that is not yet in sync with the leader. If Kubernetes refuses to create that member's
            /// pod, `Degraded` reports it.
            ChangingMembership,
            /// The operator is expanding, labelling or deleting PVCs.
            ChangingVolumes,
            /// `spec.replicas` is 0, and some members still run. The last ones take up to a minute to stop.
            Stopping,
            /// `spec.replicas` is 0, and no member runs. `Ready` is `True`; `QuorumAvailable` and
            /// `ContinuousArchiving` are `False`.
            Stopped,
            /// Kubernetes' StatefulSet controller has not yet processed the newest pod template. If the reason
            /// stays, check Kubernetes' controller manager.
            WaitingForStatefulSet,
            /// Pods are starting, or members are reading their disks and synchronising with the leader. If a member
            /// still does not serve after five minutes, `Degraded` becomes `True`.
            WaitingForMembers,
            /// The first member of a new ensemble is restoring the data from an archive: that of
            /// `spec.restoreFrom`, or that of `spec.backup`. If the reason stays, read the log of that pod's
            /// container `init`.
            Restoring,
            /// The operator has planned the [adoption](../move/adoption.md) of an Apache ZooKeeper ensemble, and
            /// waits for you to approve the plan. The message has the command.
            AwaitingApproval,
            /// An adoption waits until you stop the program that managed the adopted StatefulSet before, such as
            /// another operator. The message says how.
            WaitingForManager,
            /// An adoption has been undone: the pods run Apache ZooKeeper again, without the operator. You can
            /// delete the ZooKeeperCluster.
            AdoptionReverted,
            /// A deleted cluster had the same name, and the new one waits until its objects are gone. If the reason
            /// stays, check the finalizers of those objects.
            WaitingForDeletion,
            /// A Secret that `spec.auth` or `spec.tls` names does not exist yet: create it. If cert-manager is to
            /// issue it, wait. After a minute without a certificate, `Degraded` says why.
            WaitingForSecret,
            /// `spec.paused` is set, so the operator changes nothing. Remove the field when you are done.
            Paused,
            /// The condition `Paused` is `True`, because `spec.paused` is set.
            PausedBySpec,
            /// `spec.paused` is not set, so the operator applies changes.
            NotPaused,
            /// The ensemble has a quorum: a leader and a majority in sync with it serve. If the message says that
            /// this majority includes pods that are being deleted, the quorum is about to end, because such a
            /// member keeps running for less than a minute. If `Degraded` is also `True`, repair the other members
            /// at once.
            SyncedMajority,
            /// The operator cannot connect to any voter, but concludes that there is a quorum, because a majority
            /// passes its readiness probes. See [The operator cannot reach the
            /// members](recover.md#the-operator-cannot-reach-the-members).
            ReadyMajority,
            /// The ensemble is new, and has not elected its first leader yet. Wait for the pods. If they run and
            /// still elect no leader, read their logs. If the logs show that the members cannot resolve each
            /// other's names, correct `clusterDomain` in the chart's values.
            FirstQuorumPending,
            /// The ensemble has no leader, because an election is in progress or too few voters run. An election
            /// takes seconds. After half a minute without a leader, `Degraded` reports `QuorumLost`.
            NoLeader,
            /// There is a leader, but too few voters are in sync with it to commit writes. Bring back the voters
            /// that the message names.
            NoSyncedMajority,
        }

        /// Problems of the archive do not affect clients, so they do not change `Ready`.
        "Reasons of ContinuousArchiving" {
            /// The archive is up to date. The member in `status.backup.member` writes it. Nothing. If some past
            /// periods cannot be restored, `status.backup.gaps` lists them.
            Archiving,
            /// The member that is to write the archive has not begun yet. It is reading the existing archive,
            /// uploading the first snapshot, or waiting for the restart that gives it a new destination. Nothing.
            /// If the reason stays, read the logs of that member and of the operator.
            ArchiverStarting,
            /// None of the serving members can write the archive. A member can do so only after it has restarted
            /// with `spec.backup`. Wait until the rolling restart has finished or the quorum is back. Check
            /// `spec.image`, and that `spec.paused` is not set.
            NoArchiver,
            /// The member that writes the archive gets an error, so new writes are not backed up. The message has
            /// the error. Correct the Secret, the destination or the network.
            ArchivingFailed,
            /// The archive is more than a minute behind the ensemble, so a restore would lack the newest writes.
            /// Check the bandwidth to the storage, and the CPU limit of the member in `status.backup.member`.
            ArchiveLagging,
            /// Another history is archived at the same URL. Nothing expires, and a rebuild would wait. [Choose a
            /// branch](backup.md#if-the-archive-has-a-fork).
            ArchiveForked,
            /// The last [drill](backup.md#check-the-backup) could not restore the archive, or got another tree than
            /// the ensemble's. The message has the error. Run `kubectl zk archive verify`, take a backup, and drill
            /// again.
            DrillFailed,
            /// The periodic check of the archive has found that a restore would fail, or could not read the
            /// archive. If the message names damaged or missing objects, [take a backup
            /// now](backup.md#take-a-backup-now), and find out what changes the bucket.
            VerificationFailed,
        }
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
    /// The reason of an entry of `status.warnings`, and of its Event.
    WarningReason {
        /// `status.warnings` lists risks that do not keep the ensemble from serving. They change no condition.
        "Warnings" {
            /// So many voters share one Kubernetes node or zone that its failure would end the quorum. [Spread the
            /// voters](changes.md#spread-the-voters).
            SingleFailureDomain,
            /// The number of voters is even, so the last one adds no fault tolerance. Four voters tolerate one
            /// failure, just as three do. Use an odd number of `replicas`.
            EvenVoters,
            /// With `storage.type: Ephemeral`, the data exists only in the pods. The loss of a majority of the pods
            /// stops the ensemble and can lose writes. The loss of all pods loses all data. Use ephemeral storage
            /// only for tests.
            EphemeralStorage,
            /// An ensemble [without volumes](recover.md#the-quorum-is-lost) has lost all data within the last day.
            /// Restart its clients, and let them write their data again.
            StartedEmpty,
            /// `spec.restoreFrom` has restored nothing, because the ensemble already had data. To keep the current
            /// data, remove the field. To restore the backup, create a cluster with another name.
            RestoreSkipped,
            /// A member's server process was killed or ended with an error within the last hour. The message has
            /// the cause. For `OOMKilled`, [raise the memory limit](changes.md#cpu-and-memory).
            MemberFailed,
            /// A member is near its memory limit. When one voter has too little memory left, the ensemble refuses
            /// writes that add data. Raise the memory limit, or delete znodes.
            MemoryLow,
            /// Some znodes depend on a setting that the members lack, usually after a restore. For example, TTL
            /// znodes never expire without `extendedTypesEnabled`. Add the setting that the message names, or
            /// delete the znodes that need it.
            SettingMissing,
            /// The members do not know a key of `spec.config`, and ignore it. Correct the key's spelling, or remove
            /// it.
            SettingUnknown,
            /// The Kerberos keytab has no keys for some of the principals in `status.kerberosPrincipals`, so
            /// clients that ask for these principals cannot log in. [Add the keys](kerberos.md#change-the-keys),
            /// unless no client uses these principals.
            PrincipalsMissing,
            /// Clients can log in by Kerberos without TLS, so somebody who reads the traffic may [replay a
            /// login](kerberos.md#replays). [Require TLS](security.md#refuse-clients-without-tls).
            ReplayPossible,
            /// At its current growth, a member's disk will be full within a day. [Expand the
            /// volumes](changes.md#volumes), or delete znodes.
            DiskFillingUp,
            /// Members have deleted transaction logs early to free disk space. So their disks let you
            /// [undo](undo.md) fewer hours than `autopurge.retainHours` asks for. [Expand the
            /// volumes](changes.md#volumes), or [limit the clients that write
            /// most](tools.md#limit-a-user-or-a-subtree).
            UndoShortened,
            /// The operator has asked for a larger volume, and five minutes later the volume has not grown.
            /// `kubectl describe pvc` shows why.
            ExpansionStalled,
            /// The existing volumes do not match `spec.storage`, and the operator keeps them as they are. Undo the
            /// change of `spec.storage`, or [move to new volumes](changes.md#move-to-new-volumes).
            VolumesDiffer,
            /// Within the last day, a Secret with a generated password or CA was missing, so the operator generated
            /// a new one. Give the new credentials to every client that has a copy of the old ones.
            CredentialsReplaced,
            /// A certificate works now, but expires soon or lacks a host name that clients may connect to. The
            /// warning also appears if a requested rotation of the CAs has an invalid or future time. Follow the
            /// message, and see [Use your own certificate](security.md#use-another-certificate).
            CertificateProblem,
            /// The clients' next CA is published. The message lists the clients that are connected with a
            /// certificate of the old one. [Restart the clients, and switch](security.md#change-the-cas).
            AuthorityPrepared,
            /// An entry of `spec.maintenanceWindows` never opens, so updates may wait for ever. [Correct
            /// it](upgrade.md#when-and-in-which-order).
            WindowInvalid,
            /// The archive keeps growing, because its expired data cannot be deleted from the storage. Correct the
            /// error in the message, such as a missing permission.
            ArchiveGrowing,
            /// No [drill](backup.md#check-the-backup) has passed for two days. Check the pods of the CronJob that
            /// the message names.
            DrillOverdue,
            /// The key of `backup.sealingKeySecretRef` can't be used, or a
            /// [rebuild](backup.md#rebuild-a-lost-ensemble) has new passwords and CAs. Provide the key, or give
            /// clients the new credentials.
            CredentialsNotKept,
            /// The ensemble is shared with a namespace whose ZooKeeperUsers the operator may not read. New users
            /// there get no login. Add the namespace to `userNamespaces` in the chart's values.
            NamespaceUnreadable,
            /// The operator cannot parse a ZooKeeperUser. Its login stays, with the owner's limits and without its
            /// grants. Correct the resource: the operator's log has the error. If a later release has written it,
            /// install that release.
            UserUnreadable,
            /// The operator cannot create or correct the znodes that belong to ZooKeeperUsers, so no new
            /// ZooKeeperUser gets a login. Or a team's namespace [was created again](sharing.md#withdraw-access).
            /// Follow the message, and see [After a restore](sharing.md#after-a-restore).
            SharedNodesUnverified,
            /// The named ZooKeeperUsers have [almost used a quota](sharing.md#set-limits). Tell their teams, or
            /// raise the quota.
            UsersNearQuota,
            /// A namespace that is no longer in `spec.auth.userNamespaces` still has znodes, which take memory.
            /// Delete them, or add the namespace again.
            FormerTeamsHaveData,
            /// An ensemble that teams share also serves clients without a login. No quota applies to those clients,
            /// so a team can avoid its limits. [Require a login](security.md#require-a-login).
            SharedWithoutLogin,
            /// The operator cannot publish the ensemble's address in a ConfigMap with the ensemble's name, because
            /// another ConfigMap has that name. Rename the other ConfigMap, or let applications read the address
            /// from the Secret `demo-binding`.
            DiscoveryNameTaken,
        }
    }
}

named_enum! {
    /// A condition for restarting a member or changing the membership.
    Predicate {
        /// Before the operator restarts, adds or removes a member, all of these must hold. `status.blockedBy` names
        /// those that do not yet.
        "What a change waits for" {
            /// Every member's pod exists and is not being deleted.
            EveryPodIsThere,
            /// The members that the operator has already restarted serve again. In an adopted ensemble, or one that
            /// follows pravega's resource, they have also [run for 30 s](../move/adoption.md#before-you-begin).
            RestartedMembersAreBack,
            /// The ensemble keeps its quorum without the member that is to restart: the other voters in sync with
            /// the leader are a majority. While the ensemble accepts writes, only those with [free disk
            /// space](recover.md#writes-are-refused) count. With one or two voters that is impossible, so the check
            /// passes once all voters are in sync.
            OthersAreQuorum,
            /// The member that is to restart has not served for a minute. This check applies only while the
            /// ensemble has no leader, so that a restart does not disturb an election.
            IdleForLong,
            /// No other member's restart is just beginning. The operator records each restart before it deletes the
            /// pod, and that record holds back other restarts for up to 15 s.
            NoRestartUnderWay,
            /// The leader, which is next to restart, has handed its role over to another member, or has had 10 s to
            /// do so.
            LeaderHandsOver,
            /// The ensemble would have a quorum after members are added or removed: a majority of its future voters
            /// is in sync with the leader.
            NewVotersAreQuorum,
            /// The change does not depend on a PVC that is being deleted. A new member must not reuse such a PVC,
            /// and a restart must not complete the deletion of one that the quorum needs.
            VolumeIsSettled,
            /// The restart loses no data: the member has a volume, or has no data, or the other members are a
            /// quorum from which it can copy the data again.
            DataSurvives,
            /// [A dry run](changes.md#quotas-and-admission-policies) shows that Kubernetes would create the
            /// member's pod and its PVCs again after the restart.
            MemberCanReturn,
        }
    }
}

named_enum! {
    /// The reason of a condition of a ZooKeeperUser.
    UserReason {
        /// A [ZooKeeperUser](sharing.md) has the condition `Ready`, and `Degraded` while a quota is almost used.
        "Reasons of a ZooKeeperUser" {
            /// The login works: clients can connect with the files in the user's Secret.
            LoginAvailable,
            /// The reason of `Degraded`: the user stores 90 % or more of what a quota allows. The message names the
            /// quota. Delete znodes, raise `spec.quota`, or ask the ensemble's owner for more.
            QuotaAlmostUsed,
            /// The ZooKeeperCluster in `spec.clusterRef` does not exist, or its owner does not share it with the
            /// user's namespace. Correct `spec.clusterRef`, or ask the owner.
            NotAllowed,
            /// A size or a grant in the ZooKeeperUser is invalid. The operator ignores that field, and the login
            /// works without it. Or the password in the user's Secret is unusable, and the last one stays in
            /// effect. Correct the field that the message names.
            InvalidField,
            /// The namespace has no login left. An ensemble allows 300 ZooKeeperUsers, divided equally among the
            /// namespaces that it is shared with: 30 each for 10 namespaces. Delete another ZooKeeperUser of the
            /// namespace. The operator checks again within 10 minutes.
            TooManyUsers,
            /// The operator cannot write the user's Secret, because a Secret of that name exists that the operator
            /// did not create. Delete or rename that Secret.
            SecretExists,
            /// The ensemble is not ready for this user yet. It does not serve, or its members must restart first,
            /// or they have not received the login or its newest limits. Nothing. If the reason stays, look at the
            /// status of the ZooKeeperCluster.
            WaitingForCluster,
            /// A request of the operator to Kubernetes or to the ensemble failed. Nothing. If the reason stays,
            /// correct the error in the message.
            RequestFailed,
        }
    }
}

named_enum! {
    /// The reason of the condition `Ready` of a ZooKeeperBackup.
    BackupReason {
        /// A [ZooKeeperBackup](backup.md#take-a-backup-now) has the condition `Ready`.
        "Reasons of a ZooKeeperBackup" {
            /// No member has begun the backup yet. Read the message, which says what the backup waits for.
            Pending,
            /// A member is taking or uploading the backup's snapshot.
            Running,
            /// The backup's snapshot is in the archive, and `Ready` is `True`.
            Completed,
            /// The backup has failed, or the archive has lost it, and the operator does not retry it. The condition
            /// `Stalled` is `True`, so that Flux stops waiting. Correct the error in the message, and create
            /// another ZooKeeperBackup.
            Failed,
        }
    }
}

named_enum! {
    /// The reason of an entry of `status.adoption.obstacles`.
    ObstacleReason {
        /// `status.adoption.obstacles` lists what prevents [an adoption](../move/adoption.md). Each message says
        /// what to do.
        "Obstacles of an adoption" {
            /// The ensemble to adopt does not exist, or has [something that the operator cannot take over with this
            /// spec](../move/adoption.md#what-is-refused).
            SourceUnsupported,
            /// The StatefulSet to adopt has changed since you approved the plan.
            SourceChanged,
            /// A member of the ensemble to adopt does not serve, or does not run its StatefulSet's newest pod
            /// template.
            SourceNotReady,
            /// The ZooKeeperCluster lacks a field that the adoption needs you to choose, or sets a field that is
            /// allowed only after the adoption is finished.
            SpecConflict,
            /// Another object has a name that the cluster needs.
            NameConflict,
            /// A Secret that the spec names is missing, or has no usable password.
            PasswordUnavailable,
            /// The source's key store or trust store can't be used.
            CertificateUnavailable,
            /// The members that already run Zabra have refused [every login of one
            /// user](../move/adoption.md#what-stays). The operator keeps the remaining Apache pods, so that this
            /// user's clients can still log in there.
            LoginsFail,
            /// `spec.adopt.goal` is `Revert`, but the pods cannot return to Apache ZooKeeper, because something
            /// that they need is lost.
            NoWayBack,
        }
    }
}

named_enum! {
    /// Reasons of Events, besides those of the condition `Degraded`.
    EventReason {
        /// The operator writes a warning for each new reason of `Degraded`, and for each new entry of
        /// `status.warnings`. These Events say what it did.
        "Events" {
            /// Says which member's pod the operator deleted for a restart, why, and why that was safe.
            RestartingMember,
            /// Says which running pod gets new CPU or memory.
            ResizingMember,
            /// Says that the operator decides a step again, because the API server has throttled it, or has been so
            /// slow that the check of the members is outdated.
            StepPostponed,
            /// Says which leader the operator asked to hand its role over to another member.
            HandingOverLeadership,
            /// Says which member joined or left the ensemble, or became a voter or an observer.
            MembershipChanged,
            /// Says which member writes the archive from now on.
            ArchiverChosen,
            /// Says up to which transaction a new ensemble has restored its archive, and any warnings about the
            /// restored data.
            Restored,
            /// Says which PVC the operator expands, and to what size.
            ExpandingVolume,
            /// Says which PVC the operator deleted, and why.
            DeletingVolume,
            /// Says that the operator deleted and recreated a StatefulSet, because Kubernetes allows no change of
            /// its volume templates or its selector. The pods keep running.
            RecreatingStatefulSet,
            /// Says that this operator leaves the cluster alone, because another installation of the operator is
            /// responsible for it: see [Two operators](operator.md#two-operators).
            ManagedByOtherOperator,
            /// Says that a resource of pravega's zookeeper-operator was
            /// [deleted](../move/adoption.md#in-place-of-pravegas-operator), and that the ensemble behind it keeps
            /// running.
            EnsembleKept,
        }
    }
}
