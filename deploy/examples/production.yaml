# Five members on five nodes. Clients need TLS and a login, every write is audited, and an encrypted
# archive can restore any moment of the last 35 days.
#
# Before you apply it:
# - Replace the user, the namespaces and the bucket, and choose storage classes that encrypt.
# - Create the Secrets archive-credentials, archive-key and sealing-key: see docs/operate/backup.md.
# - Use a namespace of its own: whoever may read Secrets or create pods there is the superuser.
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata:
  name: production
spec:
  # Five members tolerate the loss of two.
  replicas: 5

  # An upgrade of the operator restarts no member until you allow it.
  updatePolicy: Manual

  auth:
    requireAuthentication: true
    # The operator creates the Secret production-user-payments. Only access lists separate these
    # users. For teams that must not see each other, see docs/operate/sharing.md.
    users:
      - name: payments

  tls:
    clients:
      plaintext: Denied
    members:
      mode: Required
    # Renewed after 60 days. Clients then have 30 days to load the new certificate.
    certificateLifetimeDays: 90

  # The network plugin has to enforce NetworkPolicies.
  networkPolicy:
    clients:
      - namespaceSelector:
          matchLabels: {kubernetes.io/metadata.name: payments}
    metrics:
      - namespaceSelector:
          matchLabels: {kubernetes.io/metadata.name: monitoring}

  backup:
    # After the loss of all volumes, this manifest restores the archive, with the passwords and CAs.
    restorePolicy: IfPresent
    sealingKeySecretRef: {name: sealing-key}
    destination:
      url: s3://my-bucket/production
      region: eu-central-1
      credentialsSecretRef: {name: archive-credentials}
      # Keep a copy outside of Kubernetes: no restore works without it.
      encryptionKeySecretRef: {name: archive-key}
    retention:
      days: 35

  config:
    # Logins and refusals are audited by default. Collect the members' standard output.
    audit.writes: true
    tickTime: 2000
    # The time in ticks in which a member must load a snapshot from the leader.
    initLimit: 30
    syncLimit: 5
    # Deletes old snapshots and logs every 24 hours.
    autopurge.purgeInterval: 24
    autopurge.snapRetainCount: 5
    maxClientCnxns: 200

  storage:
    data:
      size: 50Gi
    # Every write waits for this disk, so choose the fastest storage class.
    log:
      size: 20Gi
    retention:
      # Keeps the volumes and the credentials. A new ensemble with the same name uses them again.
      whenDeleted: Retain

  pod:
    resources:
      requests: {cpu: "1", memory: 4Gi}
      # The memory limit protects the node. A CPU limit would only increase the latency.
      limits: {memory: 4Gi}
    # Never run two voters on one node: its failure would stop both.
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                zookeeper.ensemble.dev/cluster: production
                zookeeper.ensemble.dev/role: voter
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
    terminationGracePeriodSeconds: 120
