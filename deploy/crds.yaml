# The CustomResourceDefinitions and their admission policies. Deleting them deletes every ensemble.
# Generated from charts/zabra-operator by `cargo xtask manifest`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: zookeeperclusters.zookeeper.ensemble.dev
spec:
  group: zookeeper.ensemble.dev
  names:
    categories:
    - zookeeper
    kind: ZooKeeperCluster
    plural: zookeeperclusters
    shortNames:
    - zk
    singular: zookeepercluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Desired voting members
      jsonPath: .spec.replicas
      name: Voters
      type: integer
    - description: Voting members that serve
      jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - description: Pod of the leader
      jsonPath: .status.leader
      name: Leader
      type: string
    - description: Version of the server
      jsonPath: .status.version
      name: Version
      type: string
    - description: Reason of the condition Ready
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - description: Observers that serve
      jsonPath: .status.readyObservers
      name: Observers
      priority: 1
      type: integer
    - description: Whether a quorum serves clients
      jsonPath: .status.conditions[?(@.type=="QuorumAvailable")].status
      name: Quorum
      priority: 1
      type: string
    - description: Address for clients in Kubernetes
      jsonPath: .status.clientEndpoint
      name: Endpoint
      priority: 1
      type: string
    - description: State of the pods' update to the operator's release
      jsonPath: .status.update.state
      name: Update
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A ZooKeeper ensemble that the operator runs.
        properties:
          spec:
            description: Desired state of the ensemble. Only `replicas` is required.
            properties:
              adopt:
                description: |-
                  Takes over a running ensemble of Apache ZooKeeper, one pod at a time. Nothing changes before
                  you approve the plan in `status.adoption`. The source's volumes, settings and placement become
                  the defaults of this spec. Once the adoption is finished, `kubectl zk adopt --manifest` prints one that has
                  them in place of this field. Defaults to none.
                nullable: true
                properties:
                  accessLists:
                    description: |-
                      Enforce: members check access lists. Ignore: every client can read and change every node, and the
                      membership. The adoption of a source with `skipACL=yes` requires a choice, which applies once it is
                      finished. Defaults to Enforce otherwise.
                    enum:
                    - Enforce
                    - Ignore
                    type: string
                  approvedPlan:
                    description: |-
                      The value of `status.adoption.planId`, as your consent to that plan. Removing it stops the
                      adoption where it is. Defaults to none.
                    maxLength: 64
                    nullable: true
                    type: string
                  goal:
                    default: Hold
                    description: |-
                      How far the adoption goes. Hold: all members run Zabra, and can return. Revert: they return
                      to Apache's server. Finish: reconfiguration and TLS are turned on, and there is no way back.
                      Defaults to Hold.
                    enum:
                    - Hold
                    - Revert
                    - Finish
                    type: string
                  statefulSetRef:
                    description: The ensemble's StatefulSet. It has the name of this
                      resource, because the pods keep theirs.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - statefulSetRef
                type: object
              auth:
                description: Authentication of clients.
                nullable: true
                properties:
                  kerberos:
                    description: |-
                      Logins by Kerberos (SASL GSSAPI). Adding or removing them restarts the members one at a time,
                      and so does a change of the realm or of how identities are derived. A new keytab restarts no
                      member. Defaults to none.
                    nullable: true
                    properties:
                      authToLocal:
                        description: |-
                          Rules that derive a user's name from a principal, as in Apache's `security.auth_to_local`. The
                          first matching rule applies. Defaults to `DEFAULT`: the first part of a principal of `realm`.
                        items:
                          maxLength: 512
                          pattern: ^[ -~]+$
                          type: string
                        maxItems: 64
                        minItems: 1
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      keytabRef:
                        description: |-
                          Entry of a Secret (by default `keytab`) with the keys of `status.kerberosPrincipals`. The
                          Secret can be created later. Members accept tickets for every principal in the keytab.
                        properties:
                          key:
                            description: Key of the entry.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      namespacePrincipals:
                        description: |-
                          Principals that the ZooKeeperUsers of a namespace may stand for. A principal belongs to at most
                          one namespace. A change restarts no member. Defaults to none.
                        items:
                          description: The Kerberos principals of a team.
                          properties:
                            namespace:
                              description: A namespace of `auth.userNamespaces`.
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                              type: string
                            principals:
                              description: Whole names, such as `flink@EXAMPLE.COM`.
                                `hbase/*@EXAMPLE.COM` stands for all hosts.
                              items:
                                maxLength: 256
                                pattern: ^[^/@* ]+(/([*]|[^/@* ]+))?@[^/@* ]+$
                                type: string
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - namespace
                          - principals
                          type: object
                        maxItems: 64
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      ownerPrincipals:
                        description: |-
                          With `userNamespaces`, the principals that may use the nodes outside of `/namespaces`, or `*` for
                          all. Any other principal needs a ZooKeeperUser. A change restarts the members one at a time.
                          Defaults to none.
                        items:
                          maxLength: 253
                          pattern: ^([*]|[-A-Za-z0-9._$]+(/([*]|[-A-Za-z0-9._]+))?@[-A-Za-z0-9._]+)$
                          type: string
                        maxItems: 64
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      realm:
                        description: Realm of the members' principals, and the default
                          realm of `authToLocal`.
                        maxLength: 253
                        pattern: ^[A-Za-z0-9][-A-Za-z0-9._]*$
                        type: string
                      removeHostFromPrincipal:
                        description: Leaves `/host` out of a client's identity. Defaults
                          to false.
                        nullable: true
                        type: boolean
                      removeRealmFromPrincipal:
                        description: Leaves `@REALM` out of a client's identity. Defaults
                          to false.
                        nullable: true
                        type: boolean
                      serviceName:
                        description: First part of the names in `status.kerberosPrincipals`.
                          Defaults to `zookeeper`, as in clients.
                        maxLength: 63
                        nullable: true
                        pattern: ^[A-Za-z0-9][-A-Za-z0-9._]*$
                        type: string
                    required:
                    - keytabRef
                    - realm
                    type: object
                  maxNamespaceBytes:
                    description: |-
                      Former name of `auth.namespaceQuota.bytes`. It stays in effect in a stored object, and can't be set. Size of all nodes, including those of deleted ZooKeeperUsers. Defaults to an equal share of a
                      quarter of the memory limit in `pod.resources`, or else of the memory request.
                    nullable: true
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: rename auth.maxNamespaceBytes to auth.namespaceQuota.bytes
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && self == oldSelf.value()
                  maxUserQuota:
                    description: |-
                      Largest quota of each ZooKeeperUser. A user who asks for more, or for no limit, gets this
                      quota. A team can create more users, so only `namespaceQuota` protects the other teams. A change
                      restarts no member. Defaults to none.
                    nullable: true
                    properties:
                      bytes:
                        description: |-
                          Size of all nodes with their paths and access lists, such as 100Mi. Defaults to the limit of
                          the namespace.
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity above zero,
                            such as 10Gi
                          rule: 'type(self) == int ? self > 0 : isQuantity(self) &&
                            quantity(self).isGreaterThan(quantity(''0''))'
                      bytesPerSecond:
                        description: |-
                          Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
                          limit.
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity above zero,
                            such as 10Gi
                          rule: 'type(self) == int ? self > 0 : isQuantity(self) &&
                            quantity(self).isGreaterThan(quantity(''0''))'
                      nodes:
                        description: Number of nodes, including the user's own node.
                          Defaults to no limit.
                        format: int64
                        minimum: 1
                        nullable: true
                        type: integer
                      requestsPerSecond:
                        description: Requests that each member accepts per second.
                          Defaults to no limit.
                        format: int64
                        minimum: 1
                        nullable: true
                        type: integer
                    type: object
                  namespaceQuota:
                    description: |-
                      Limits for each of these namespaces, which all its ZooKeeperUsers share. A change restarts no
                      member. Defaults to equal shares of memory and disk, without rates.
                    nullable: true
                    properties:
                      bytes:
                        description: |-
                          Size of all nodes, including those of deleted ZooKeeperUsers. Defaults to an equal share of a
                          quarter of the memory limit in `pod.resources`, or else of the memory request.
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity above zero,
                            such as 10Gi
                          rule: 'type(self) == int ? self > 0 : isQuantity(self) &&
                            quantity(self).isGreaterThan(quantity(''0''))'
                      bytesPerSecond:
                        description: |-
                          Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
                          limit.
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity above zero,
                            such as 10Gi
                          rule: 'type(self) == int ? self > 0 : isQuantity(self) &&
                            quantity(self).isGreaterThan(quantity(''0''))'
                      logBytesPerDay:
                        description: |-
                          Bytes of writes per day. Beyond them, writes of more than 1 KiB fail, so that the log keeps the
                          other namespaces' undo. Defaults to an equal share of half of the log's volume for each
                          `autopurge.retainHours`.
                        nullable: true
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity above zero,
                            such as 10Gi
                          rule: 'type(self) == int ? self > 0 : isQuantity(self) &&
                            quantity(self).isGreaterThan(quantity(''0''))'
                      requestsPerSecond:
                        description: Requests that each member accepts per second.
                          Faster ones wait. Defaults to no limit.
                        format: int64
                        minimum: 1
                        nullable: true
                        type: integer
                    type: object
                  requireAuthentication:
                    description: |-
                      Serves only clients that have logged in by Kerberos, as one of the users or as the
                      superuser. A change restarts the members one at a time. Defaults to true with `userNamespaces`,
                      otherwise to false.
                    nullable: true
                    type: boolean
                  superuser:
                    description: The superuser (`super`), who passes every access
                      list.
                    nullable: true
                    properties:
                      passwordSecretRef:
                        description: |-
                          Entry of a Secret (by default `password`) with the password. Defaults to the Secret
                          `<name>-superuser`, with a password that the operator generates.
                        nullable: true
                        properties:
                          key:
                            description: Key of the entry.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                  userNamespaces:
                    description: |-
                      Namespaces that may share this ensemble: their ZooKeeperUsers get a login, and nodes below
                      `/namespaces/<namespace>`. The first namespace restarts the members one at a time, and closes `/`
                      to clients without a login. An empty list does not open it again. Defaults to none.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 100
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  users:
                    description: |-
                      Users who log in with a password (SASL DIGEST-MD5) or with a certificate. ACLs name them
                      `sasl:<name>` and `x509:CN=<name>`. A changed password takes effect without a restart. Adding
                      the first user or removing the last one restarts the members one at a time. Users of the
                      scheme `digest` (`addauth`) need no entry, because ACLs contain the hashes of their passwords.
                      Defaults to none: nobody can log in with DIGEST-MD5.
                    items:
                      description: User who logs in with a password or a certificate.
                      properties:
                        name:
                          description: Name of the user.
                          maxLength: 128
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: choose a user name of letters, digits, '.', '_',
                              '@' and '-' that begins with a letter or a digit. The
                              name super is reserved for the superuser, whose password
                              is set in auth.superuser
                            rule: self != 'super' && self.matches('^[A-Za-z0-9][A-Za-z0-9._@-]*$')
                        passwordIndex:
                          description: |-
                            Position of the password, from 0, if the entry of `passwordSecretRef` is a list, as in Bitnami's
                            chart. Commas, semicolons and spaces separate its items. Defaults to the whole entry.
                          format: int32
                          maximum: 1000
                          minimum: 0
                          nullable: true
                          type: integer
                        passwordSecretRef:
                          description: |-
                            Entry of a Secret (by default `password`) with the password. Defaults to the Secret
                            `<cluster>-user-<name>`, which the operator creates with a password, a certificate and all
                            else that a client needs to connect.
                          nullable: true
                          properties:
                            key:
                              description: Key of the entry.
                              maxLength: 253
                              minLength: 1
                              nullable: true
                              type: string
                            name:
                              description: Name of the Secret.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                          required:
                          - name
                          type: object
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - fieldPath: .name
                        message: 'set passwordSecretRef, or choose a name of lower-case
                          letters, digits, ''-'' and ''.'' only: it becomes part of
                          the name of the Secret that the operator creates'
                        rule: has(self.passwordSecretRef) || self.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                    maxItems: 100
                    nullable: true
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-validations:
                - fieldPath: .requireAuthentication
                  message: 'add users to auth.users, set auth.kerberos, or remove
                    auth.requireAuthentication: without users no client can log in'
                  rule: '!(has(self.requireAuthentication) && self.requireAuthentication)
                    || has(self.kerberos) || (has(self.users) && size(self.users)
                    > 0) || (has(self.userNamespaces) && size(self.userNamespaces)
                    > 0)'
                - fieldPath: .users
                  message: 'choose names without a dot in auth.users: with auth.userNamespaces,
                    a name like team-a.orders belongs to a ZooKeeperUser'
                  rule: '!has(self.users) || !has(self.userNamespaces) || size(self.userNamespaces)
                    == 0 || self.users.all(user, !user.name.matches(''^[-a-z0-9]+[.][-.a-z0-9]+$''))'
              backup:
                description: |-
                  Continuous archive of snapshots and transactions, from which any moment can be restored.
                  Adding or removing it restarts the members one at a time. Defaults to none.
                nullable: true
                properties:
                  allowUnencrypted:
                    description: |-
                      Lets a new archive in object storage begin without `destination.encryptionKeySecretRef`. Whoever
                      reads the bucket can then read all znodes. An existing archive continues without this field. A
                      change restarts the members one at a time.
                    nullable: true
                    type: boolean
                  destination:
                    description: |-
                      Where the archive is written. Each ensemble needs its own. A change restarts the members one
                      at a time.
                    properties:
                      credentialsSecretRef:
                        description: |-
                          Secret in the same namespace with keys such as `AWS_ACCESS_KEY_ID`, and `ca.crt` for a private
                          authority. New content restarts no member. Defaults to the identity of the pod.
                        nullable: true
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      encryptionKeySecretRef:
                        description: |-
                          Entry of a Secret (by default `key`) that encrypts the archive. Without that key, the archive
                          cannot be restored.
                        nullable: true
                        properties:
                          key:
                            description: Key of the entry.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: Address of the storage service, such as `https://minio.storage:9000`.
                          Defaults to the cloud's.
                        maxLength: 512
                        minLength: 1
                        nullable: true
                        type: string
                      region:
                        description: Region of an S3 bucket.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      url:
                        description: 'Bucket and path: `s3://bucket/path`, `gs://bucket/path`
                          or `az://container/path`.'
                        maxLength: 512
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: write url as s3://bucket/path, gs://bucket/path
                            or az://container/path, with letters, digits, '.', '_'
                            and '-'
                          rule: self.matches('^(s3|gs|az):/(/[-._A-Za-z0-9]+)+/?$')
                      volumeClaimRef:
                        description: |-
                          PersistentVolumeClaim in the same namespace that contains the archive. All members mount a
                          destination, so it needs the access mode ReadWriteMany.
                        nullable: true
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: set either url or volumeClaimRef; endpoint, region
                        and credentialsSecretRef need url
                      rule: 'has(self.volumeClaimRef) ? !(has(self.url) || has(self.endpoint)
                        || has(self.region) || has(self.credentialsSecretRef)) : has(self.url)'
                  restoreBranch:
                    description: |-
                      The branch from which to rebuild if the archive has a fork. The condition Degraded names the
                      branches. A change restarts the members one at a time.
                    nullable: true
                    pattern: ^[0-9a-f]{16}$
                    type: string
                  restorePolicy:
                    default: Never
                    description: |-
                      What an ensemble without volumes of an earlier one does at its creation if the destination has data.
                      Never: it does not start. IfPresent: it restores the last transaction, in place of `restoreFrom`, and
                      continues the archive. That requires an archive of the same name and namespace that no other ensemble
                      writes. A change restarts the members one at a time. Defaults to Never.
                    enum:
                    - Never
                    - IfPresent
                    type: string
                  retention:
                    default: {}
                    description: What the archive keeps.
                    properties:
                      count:
                        default: 3
                        description: Number of snapshots that are kept, however old
                          they are. Defaults to 3.
                        format: int32
                        maximum: 36500
                        minimum: 1
                        type: integer
                      days:
                        default: 7
                        description: Days for which every moment stays restorable.
                          Defaults to 7.
                        format: int32
                        maximum: 36500
                        minimum: 1
                        type: integer
                    type: object
                  schedule:
                    default: 0 3 * * *
                    description: |-
                      When a snapshot is archived, as a cron expression of five fields in UTC. Transactions are
                      archived all the time. A change restarts no member. Defaults to `0 3 * * *`.
                    maxLength: 128
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: write backup.schedule as minute, hour, day, month and
                        weekday, such as "0 3 * * *"
                      rule: self.matches(r'(?i)^\s*@(hourly|daily|midnight|weekly|monthly|yearly|annually)\s*$')
                        || (self.matches(r'(?i)^\s*\S+(\s+\S+){4}\s*$') && self.matches(r'(?i)^\s*(0*([1-5]?[0-9]))?([-*?,](0*([1-5]?[0-9]))?|/0*[1-9][0-9]*)*\s+(0*(1?[0-9]|2[0-3]))?([-*?,](0*(1?[0-9]|2[0-3]))?|/0*[1-9][0-9]*)*\s+(0*([1-9]|[12][0-9]|3[01]))?([-*?,LW](0*([1-9]|[12][0-9]|3[01]))?|/0*[1-9][0-9]*)*\s+(0*([1-9]|1[0-2]))?([-*?,A-Z](0*([1-9]|1[0-2]))?|/0*[1-9][0-9]*)*\s+(0*([0-7]))?([-*?,A-Z#+](0*([0-7]))?|/0*[1-9][0-9]*)*\s*$'))
                  sealingKeySecretRef:
                    description: |-
                      Entry of a Secret (by default `key`) with at least 32 random bytes. The operator seals the generated
                      passwords and the clients' CA with it for the archive, and a rebuild brings them back. No pod
                      mounts it. Setting or removing it restarts the members one at a time.
                    nullable: true
                    properties:
                      key:
                        description: Key of the entry.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - destination
                type: object
              compatibility:
                description: |-
                  What the volumes and the clients of an adopted ensemble rely on. Other clusters do not need it.
                  While `adopt` is set, the source's values apply instead. A change restarts the members one at a time.
                nullable: true
                properties:
                  accessLists:
                    description: |-
                      Enforce: members check access lists. Ignore: every client can read and change every node, and the
                      membership. The adoption of a source with `skipACL=yes` requires a choice, which applies once it is
                      finished. Defaults to Enforce otherwise.
                    enum:
                    - Enforce
                    - Ignore
                    type: string
                  clientTls:
                    description: The port and the certificates that existing clients
                      expect for TLS.
                    nullable: true
                    properties:
                      clientCertificates:
                        description: |-
                          Whether members ask clients for a certificate. Ignored: they do not. Optional: clients may present
                          one. Required: clients on the port for TLS must present one. Defaults to Optional.
                        enum:
                        - Ignored
                        - Optional
                        - Required
                        type: string
                      keyStore:
                        description: |-
                          The members' key and certificate for that port. The operator does not renew them.
                          `tls.clients.issuerRef` and `tls.clients.secretRef` take precedence.
                        nullable: true
                        properties:
                          password:
                            description: The store's password, if it is no secret.
                              `passwordSecretRef` takes precedence.
                            maxLength: 1024
                            nullable: true
                            type: string
                          passwordSecretRef:
                            description: Entry of a Secret (by default `password`)
                              with the store's password.
                            nullable: true
                            properties:
                              key:
                                description: Key of the entry.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          secretRef:
                            description: |-
                              Entry of a Secret with the store, in the format JKS, PKCS#12 or PEM. Without a key, the Secret
                              has the entries of the type `kubernetes.io/tls`: `tls.key` and `tls.crt` are the key store, and
                              the first certificate in `ca.crt` is the trust store.
                            properties:
                              key:
                                description: Key of the entry.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      port:
                        description: Port for clients with TLS, in the pods and in
                          all Services. Defaults to 2281.
                        format: int32
                        maximum: 65535
                        minimum: 1024
                        nullable: true
                        type: integer
                      trustStore:
                        description: |-
                          More CAs, besides the operator's. A client with a certificate of one of them is logged in under
                          the certificate's subject. Then a change of a user's password no longer revokes its certificate,
                          and no certificate satisfies `auth.requireAuthentication`.
                        nullable: true
                        properties:
                          password:
                            description: The store's password, if it is no secret.
                              `passwordSecretRef` takes precedence.
                            maxLength: 1024
                            nullable: true
                            type: string
                          passwordSecretRef:
                            description: Entry of a Secret (by default `password`)
                              with the store's password.
                            nullable: true
                            properties:
                              key:
                                description: Key of the entry.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          secretRef:
                            description: |-
                              Entry of a Secret with the store, in the format JKS, PKCS#12 or PEM. Without a key, the Secret
                              has the entries of the type `kubernetes.io/tls`: `tls.key` and `tls.crt` are the key store, and
                              the first certificate in `ca.crt` is the trust store.
                            properties:
                              key:
                                description: Key of the entry.
                                maxLength: 253
                                minLength: 1
                                nullable: true
                                type: string
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                    type: object
                  metricsPort:
                    description: Port of the members' metrics, at which existing monitors
                      scrape them. Defaults to 7000.
                    format: int32
                    maximum: 65535
                    minimum: 1024
                    nullable: true
                    type: integer
                  podLabels:
                    additionalProperties:
                      type: string
                    description: |-
                      Labels by which other objects select the pods. Unlike `pod.labels`, they replace the operator's
                      labels of app.kubernetes.io.
                    nullable: true
                    type: object
                  volumes:
                    description: Where the files are on the volumes, and who owns
                      them. Immutable.
                    nullable: true
                    properties:
                      dataSubPath:
                        description: Path of the data on the data volume. Defaults
                          to the volume's top.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: write dataSubPath as a relative path without '..'
                          rule: '!self.matches(''^/|(^|/)[.][.](/|$)'')'
                      logClaimPrefix:
                        description: |-
                          How the names of the voters' claims for `storage.log` begin: `data-log` or `datalog`. Defaults to
                          `data-log`.
                        maxLength: 8
                        nullable: true
                        pattern: ^data-?log$
                        type: string
                      owner:
                        description: Ids with which the server runs, unless Kubernetes
                          assigns them. Defaults to 10001 for each.
                        nullable: true
                        properties:
                          fsGroup:
                            description: The pods' `fsGroup`.
                            format: int64
                            minimum: 0
                            type: integer
                          group:
                            description: The pods' `runAsGroup`.
                            format: int64
                            minimum: 0
                            type: integer
                          user:
                            description: The pods' `runAsUser`.
                            format: int64
                            minimum: 1
                            type: integer
                        required:
                        - fsGroup
                        - group
                        - user
                        type: object
                    type: object
                type: object
              config:
                additionalProperties:
                  x-kubernetes-preserve-unknown-fields: true
                description: |-
                  Settings for zoo.cfg, such as `tickTime: 2000`. Keys that the operator sets are rejected.
                  So are values that disable a protection, such as `skipACL: yes`. Defaults: tickTime 2000,
                  initLimit 10, syncLimit 5, autopurge.purgeInterval 24, autopurge.snapRetainCount 3,
                  audit.enable true. Running members apply the keys that the reference of zoo.cfg marks as
                  live. Any other change restarts the members one at a time, the leader last.
                maxProperties: 64
                nullable: true
                type: object
              dryRunPolicy:
                default: Always
                description: |-
                  Always: a member keeps running if Kubernetes refuses its next pod in a dry run. Never: for
                  namespaces in which only controllers may create pods. Defaults to Always.
                enum:
                - Always
                - Never
                type: string
              firstServerId:
                default: 1
                description: |-
                  Server id (myid) of the first voter. The other voters have the ids that follow, and those of
                  observers are 100 higher. Immutable, because the ids are stored on the members' disks.
                  Defaults to 1.
                format: int32
                maximum: 255
                minimum: 1
                type: integer
              image:
                description: |-
                  Container image of the server. Defaults to the server of the operator's release. A change
                  restarts the members one at a time, the leader last.
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              imagePullPolicy:
                description: |-
                  When to pull the image. Always: at every start. IfNotPresent: if the node does not have it.
                  Never: the node must have it. Defaults to IfNotPresent.
                enum:
                - Always
                - IfNotPresent
                - Never
                type: string
              imagePullSecrets:
                description: Secrets in the same namespace to use for pulling the
                  image.
                items:
                  description: LocalObjectReference contains enough information to
                    let you locate the referenced object inside the same namespace.
                  properties:
                    name:
                      description: 'Name of the referent. This field is effectively
                        required, but due to backwards compatibility is allowed to
                        be empty. Instances of this type with an empty value here
                        are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                      type: string
                  required:
                  - name
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              logLevel:
                description: |-
                  How much the members log: Error, Warn, Info, Debug or Trace. A change restarts no member.
                  Defaults to Info.
                enum:
                - Error
                - Warn
                - Info
                - Debug
                - Trace
                type: string
              maintenanceWindows:
                description: |-
                  The hours in which an automatic update may begin, as cron expressions of five fields in UTC
                  whose minute is `*`, such as `* 2-4 * * SAT,SUN`. An update that has begun continues. Repairs and
                  changes of the spec never wait. Defaults to any time.
                items:
                  maxLength: 128
                  type: string
                maxItems: 16
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: write each of maintenanceWindows as *, hour, day, month
                    and weekday, such as "* 2-4 * * SAT"
                  rule: self.all(w, w.matches(r'(?i)^\s*\*(\s+\S+)+\s*$') && w.matches(r'(?i)^\s*\S+(\s+\S+){4}\s*$')
                    && w.matches(r'(?i)^\s*(0*([1-5]?[0-9]))?([-*?,](0*([1-5]?[0-9]))?|/0*[1-9][0-9]*)*\s+(0*(1?[0-9]|2[0-3]))?([-*?,](0*(1?[0-9]|2[0-3]))?|/0*[1-9][0-9]*)*\s+(0*([1-9]|[12][0-9]|3[01]))?([-*?,LW](0*([1-9]|[12][0-9]|3[01]))?|/0*[1-9][0-9]*)*\s+(0*([1-9]|1[0-2]))?([-*?,A-Z](0*([1-9]|1[0-2]))?|/0*[1-9][0-9]*)*\s+(0*([0-7]))?([-*?,A-Z#+](0*([0-7]))?|/0*[1-9][0-9]*)*\s*$'))
              metadata:
                description: |-
                  Labels and annotations of every generated object, including pods and volume claims. Running
                  pods get them without a restart. Existing claims keep a key that is removed here.
                  The labels app.kubernetes.io/name, instance and managed-by keep the operator's values. Keys by
                  which tools such as Argo CD recognise their own objects are left out.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    nullable: true
                    type: object
                type: object
              networkPolicy:
                description: Network access to the members.
                nullable: true
                properties:
                  clients:
                    description: |-
                      Who may connect to the ports for clients. An empty list excludes everybody. By default, other
                      NetworkPolicies decide. Without any, the pods of this namespace and of `auth.userNamespaces` may
                      connect, or everybody if a Service has the type NodePort or LoadBalancer.
                    items:
                      description: NetworkPolicyPeer describes a peer to allow traffic
                        to/from. Only certain combinations of fields are allowed
                      properties:
                        ipBlock:
                          description: ipBlock defines policy on a particular IPBlock.
                            If this field is set then neither of the other fields
                            can be.
                          nullable: true
                          properties:
                            cidr:
                              description: cidr is a string representing the IPBlock
                                Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                              format: cidr
                              type: string
                            except:
                              description: except is a slice of CIDRs that should
                                not be included within an IPBlock Valid examples are
                                "192.168.1.0/24" or "2001:db8::/64" Except values
                                will be rejected if they are outside the cidr range
                              items:
                                type: string
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          description: |-
                            namespaceSelector selects namespaces using cluster-scoped labels. This field follows standard label selector semantics; if present but empty, it selects all namespaces.

                            If podSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the namespaces selected by namespaceSelector. Otherwise it selects all pods in the namespaces selected by namespaceSelector.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector
                                requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector
                                  that contains values, a key, and an operator that
                                  relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector
                                      applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship
                                      to a set of values. Valid operators are In,
                                      NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values.
                                      If the operator is In or NotIn, the values array
                                      must be non-empty. If the operator is Exists
                                      or DoesNotExist, the values array must be empty.
                                      This array is replaced during a strategic merge
                                      patch.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs.
                                A single {key,value} in the matchLabels map is equivalent
                                to an element of matchExpressions, whose key field
                                is "key", the operator is "In", and the values array
                                contains only "value". The requirements are ANDed.
                              nullable: true
                              type: object
                          type: object
                        podSelector:
                          description: |-
                            podSelector is a label selector which selects pods. This field follows standard label selector semantics; if present but empty, it selects all pods.

                            If namespaceSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the Namespaces selected by NamespaceSelector. Otherwise it selects the pods matching podSelector in the policy's own namespace.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector
                                requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector
                                  that contains values, a key, and an operator that
                                  relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector
                                      applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship
                                      to a set of values. Valid operators are In,
                                      NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values.
                                      If the operator is In or NotIn, the values array
                                      must be non-empty. If the operator is Exists
                                      or DoesNotExist, the values array must be empty.
                                      This array is replaced during a strategic merge
                                      patch.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs.
                                A single {key,value} in the matchLabels map is equivalent
                                to an element of matchExpressions, whose key field
                                is "key", the operator is "In", and the values array
                                contains only "value". The requirements are ANDed.
                              nullable: true
                              type: object
                          type: object
                      type: object
                    maxItems: 100
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  metrics:
                    description: |-
                      Who may read the metrics. An empty list excludes everybody. By default, other NetworkPolicies
                      decide, and without any, everybody may.
                    items:
                      description: NetworkPolicyPeer describes a peer to allow traffic
                        to/from. Only certain combinations of fields are allowed
                      properties:
                        ipBlock:
                          description: ipBlock defines policy on a particular IPBlock.
                            If this field is set then neither of the other fields
                            can be.
                          nullable: true
                          properties:
                            cidr:
                              description: cidr is a string representing the IPBlock
                                Valid examples are "192.168.1.0/24" or "2001:db8::/64"
                              format: cidr
                              type: string
                            except:
                              description: except is a slice of CIDRs that should
                                not be included within an IPBlock Valid examples are
                                "192.168.1.0/24" or "2001:db8::/64" Except values
                                will be rejected if they are outside the cidr range
                              items:
                                type: string
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          description: |-
                            namespaceSelector selects namespaces using cluster-scoped labels. This field follows standard label selector semantics; if present but empty, it selects all namespaces.

                            If podSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the namespaces selected by namespaceSelector. Otherwise it selects all pods in the namespaces selected by namespaceSelector.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector
                                requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector
                                  that contains values, a key, and an operator that
                                  relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector
                                      applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship
                                      to a set of values. Valid operators are In,
                                      NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values.
                                      If the operator is In or NotIn, the values array
                                      must be non-empty. If the operator is Exists
                                      or DoesNotExist, the values array must be empty.
                                      This array is replaced during a strategic merge
                                      patch.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs.
                                A single {key,value} in the matchLabels map is equivalent
                                to an element of matchExpressions, whose key field
                                is "key", the operator is "In", and the values array
                                contains only "value". The requirements are ANDed.
                              nullable: true
                              type: object
                          type: object
                        podSelector:
                          description: |-
                            podSelector is a label selector which selects pods. This field follows standard label selector semantics; if present but empty, it selects all pods.

                            If namespaceSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the Namespaces selected by NamespaceSelector. Otherwise it selects the pods matching podSelector in the policy's own namespace.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector
                                requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector
                                  that contains values, a key, and an operator that
                                  relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector
                                      applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship
                                      to a set of values. Valid operators are In,
                                      NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values.
                                      If the operator is In or NotIn, the values array
                                      must be non-empty. If the operator is Exists
                                      or DoesNotExist, the values array must be empty.
                                      This array is replaced during a strategic merge
                                      patch.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs.
                                A single {key,value} in the matchLabels map is equivalent
                                to an element of matchExpressions, whose key field
                                is "key", the operator is "In", and the values array
                                contains only "value". The requirements are ANDed.
                              nullable: true
                              type: object
                          type: object
                      type: object
                    maxItems: 100
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  mode:
                    description: |-
                      Whether the operator may write a NetworkPolicy. Automatic: it does. Disabled: it never does.
                      Defaults to Automatic.
                    enum:
                    - Automatic
                    - Disabled
                    type: string
                type: object
              observers:
                description: Members that do not vote. They answer reads, and writes
                  do not wait for them. Defaults to none.
                nullable: true
                properties:
                  pod:
                    description: Scheduling and resources of the observers' pods.
                      Each field defaults to that of `spec.pod`.
                    nullable: true
                    properties:
                      affinity:
                        description: |-
                          Affinity of the pods. Without `podAntiAffinity`, each voter prefers a node without another
                          voter, and each observer one without another observer.
                        nullable: true
                        properties:
                          nodeAffinity:
                            description: Describes node affinity scheduling rules
                              for the pod.
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                description: The scheduler will prefer to schedule
                                  pods to nodes that satisfy the affinity expressions
                                  specified by this field, but it may choose a node
                                  that violates one or more of the expressions. The
                                  node that is most preferred is the one with the
                                  greatest sum of weights, i.e. for each node that
                                  meets all of the scheduling requirements (resource
                                  request, requiredDuringScheduling affinity expressions,
                                  etc.), compute a sum by iterating through the elements
                                  of this field and adding "weight" to the sum if
                                  the node matches the corresponding matchExpressions;
                                  the node(s) with the highest sum are the most preferred.
                                items:
                                  description: An empty preferred scheduling term
                                    matches all objects with implicit weight 0 (i.e.
                                    it's a no-op). A null preferred scheduling term
                                    matches no objects (i.e. is also a no-op).
                                  properties:
                                    preference:
                                      description: A node selector term, associated
                                        with the corresponding weight.
                                      properties:
                                        matchExpressions:
                                          description: A list of node selector requirements
                                            by node's labels.
                                          items:
                                            description: A node selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: The label key that the
                                                  selector applies to.
                                                type: string
                                              operator:
                                                description: Represents a key's relationship
                                                  to a set of values. Valid operators
                                                  are In, NotIn, Exists, DoesNotExist.
                                                  Gt, and Lt.
                                                type: string
                                              values:
                                                description: An array of string values.
                                                  If the operator is In or NotIn,
                                                  the values array must be non-empty.
                                                  If the operator is Exists or DoesNotExist,
                                                  the values array must be empty.
                                                  If the operator is Gt or Lt, the
                                                  values array must have a single
                                                  element, which will be interpreted
                                                  as an integer. This array is replaced
                                                  during a strategic merge patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchFields:
                                          description: A list of node selector requirements
                                            by node's fields.
                                          items:
                                            description: A node selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: The label key that the
                                                  selector applies to.
                                                type: string
                                              operator:
                                                description: Represents a key's relationship
                                                  to a set of values. Valid operators
                                                  are In, NotIn, Exists, DoesNotExist.
                                                  Gt, and Lt.
                                                type: string
                                              values:
                                                description: An array of string values.
                                                  If the operator is In or NotIn,
                                                  the values array must be non-empty.
                                                  If the operator is Exists or DoesNotExist,
                                                  the values array must be empty.
                                                  If the operator is Gt or Lt, the
                                                  values array must have a single
                                                  element, which will be interpreted
                                                  as an integer. This array is replaced
                                                  during a strategic merge patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                      type: object
                                    weight:
                                      description: Weight associated with matching
                                        the corresponding nodeSelectorTerm, in the
                                        range 1-100.
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                nullable: true
                                type: array
                                x-kubernetes-list-type: atomic
                              requiredDuringSchedulingIgnoredDuringExecution:
                                description: If the affinity requirements specified
                                  by this field are not met at scheduling time, the
                                  pod will not be scheduled onto the node. If the
                                  affinity requirements specified by this field cease
                                  to be met at some point during pod execution (e.g.
                                  due to an update), the system may or may not try
                                  to eventually evict the pod from its node.
                                nullable: true
                                properties:
                                  nodeSelectorTerms:
                                    description: Required. A list of node selector
                                      terms. The terms are ORed.
                                    items:
                                      description: A null or empty node selector term
                                        matches no objects. The requirements of them
                                        are ANDed. The TopologySelectorTerm type implements
                                        a subset of the NodeSelectorTerm.
                                      properties:
                                        matchExpressions:
                                          description: A list of node selector requirements
                                            by node's labels.
                                          items:
                                            description: A node selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: The label key that the
                                                  selector applies to.
                                                type: string
                                              operator:
                                                description: Represents a key's relationship
                                                  to a set of values. Valid operators
                                                  are In, NotIn, Exists, DoesNotExist.
                                                  Gt, and Lt.
                                                type: string
                                              values:
                                                description: An array of string values.
                                                  If the operator is In or NotIn,
                                                  the values array must be non-empty.
                                                  If the operator is Exists or DoesNotExist,
                                                  the values array must be empty.
                                                  If the operator is Gt or Lt, the
                                                  values array must have a single
                                                  element, which will be interpreted
                                                  as an integer. This array is replaced
                                                  during a strategic merge patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchFields:
                                          description: A list of node selector requirements
                                            by node's fields.
                                          items:
                                            description: A node selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: The label key that the
                                                  selector applies to.
                                                type: string
                                              operator:
                                                description: Represents a key's relationship
                                                  to a set of values. Valid operators
                                                  are In, NotIn, Exists, DoesNotExist.
                                                  Gt, and Lt.
                                                type: string
                                              values:
                                                description: An array of string values.
                                                  If the operator is In or NotIn,
                                                  the values array must be non-empty.
                                                  If the operator is Exists or DoesNotExist,
                                                  the values array must be empty.
                                                  If the operator is Gt or Lt, the
                                                  values array must have a single
                                                  element, which will be interpreted
                                                  as an integer. This array is replaced
                                                  during a strategic merge patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                      type: object
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            description: Describes pod affinity scheduling rules (e.g.
                              co-locate this pod in the same node, zone, etc. as some
                              other pod(s)).
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                description: The scheduler will prefer to schedule
                                  pods to nodes that satisfy the affinity expressions
                                  specified by this field, but it may choose a node
                                  that violates one or more of the expressions. The
                                  node that is most preferred is the one with the
                                  greatest sum of weights, i.e. for each node that
                                  meets all of the scheduling requirements (resource
                                  request, requiredDuringScheduling affinity expressions,
                                  etc.), compute a sum by iterating through the elements
                                  of this field and adding "weight" to the sum if
                                  the node has pods which matches the corresponding
                                  podAffinityTerm; the node(s) with the highest sum
                                  are the most preferred.
                                items:
                                  description: The weights of all of the matched WeightedPodAffinityTerm
                                    fields are added per-node to find the most preferred
                                    node(s)
                                  properties:
                                    podAffinityTerm:
                                      description: Required. A pod affinity term,
                                        associated with the corresponding weight.
                                      properties:
                                        labelSelector:
                                          description: A label query over a set of
                                            resources, in this case pods. If it's
                                            null, this PodAffinityTerm matches with
                                            no Pods.
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              description: matchExpressions is a list
                                                of label selector requirements. The
                                                requirements are ANDed.
                                              items:
                                                description: A label selector requirement
                                                  is a selector that contains values,
                                                  a key, and an operator that relates
                                                  the key and values.
                                                properties:
                                                  key:
                                                    description: key is the label
                                                      key that the selector applies
                                                      to.
                                                    type: string
                                                  operator:
                                                    description: operator represents
                                                      a key's relationship to a set
                                                      of values. Valid operators are
                                                      In, NotIn, Exists and DoesNotExist.
                                                    type: string
                                                  values:
                                                    description: values is an array
                                                      of string values. If the operator
                                                      is In or NotIn, the values array
                                                      must be non-empty. If the operator
                                                      is Exists or DoesNotExist, the
                                                      values array must be empty.
                                                      This array is replaced during
                                                      a strategic merge patch.
                                                    items:
                                                      type: string
                                                    nullable: true
                                                    type: array
                                                    x-kubernetes-list-type: atomic
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              nullable: true
                                              type: array
                                              x-kubernetes-list-type: atomic
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              description: matchLabels is a map of
                                                {key,value} pairs. A single {key,value}
                                                in the matchLabels map is equivalent
                                                to an element of matchExpressions,
                                                whose key field is "key", the operator
                                                is "In", and the values array contains
                                                only "value". The requirements are
                                                ANDed.
                                              nullable: true
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          description: MatchLabelKeys is a set of
                                            pod label keys to select which pods will
                                            be taken into consideration. The keys
                                            are used to lookup values from the incoming
                                            pod labels, those key-value labels are
                                            merged with `labelSelector` as `key in
                                            (value)` to select the group of existing
                                            pods which pods will be taken into consideration
                                            for the incoming pod's pod (anti) affinity.
                                            Keys that don't exist in the incoming
                                            pod labels will be ignored. The default
                                            value is empty. The same key is forbidden
                                            to exist in both matchLabelKeys and labelSelector.
                                            Also, matchLabelKeys cannot be set when
                                            labelSelector isn't set.
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        mismatchLabelKeys:
                                          description: MismatchLabelKeys is a set
                                            of pod label keys to select which pods
                                            will be taken into consideration. The
                                            keys are used to lookup values from the
                                            incoming pod labels, those key-value labels
                                            are merged with `labelSelector` as `key
                                            notin (value)` to select the group of
                                            existing pods which pods will be taken
                                            into consideration for the incoming pod's
                                            pod (anti) affinity. Keys that don't exist
                                            in the incoming pod labels will be ignored.
                                            The default value is empty. The same key
                                            is forbidden to exist in both mismatchLabelKeys
                                            and labelSelector. Also, mismatchLabelKeys
                                            cannot be set when labelSelector isn't
                                            set.
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        namespaceSelector:
                                          description: A label query over the set
                                            of namespaces that the term applies to.
                                            The term is applied to the union of the
                                            namespaces selected by this field and
                                            the ones listed in the namespaces field.
                                            null selector and null or empty namespaces
                                            list means "this pod's namespace". An
                                            empty selector ({}) matches all namespaces.
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              description: matchExpressions is a list
                                                of label selector requirements. The
                                                requirements are ANDed.
                                              items:
                                                description: A label selector requirement
                                                  is a selector that contains values,
                                                  a key, and an operator that relates
                                                  the key and values.
                                                properties:
                                                  key:
                                                    description: key is the label
                                                      key that the selector applies
                                                      to.
                                                    type: string
                                                  operator:
                                                    description: operator represents
                                                      a key's relationship to a set
                                                      of values. Valid operators are
                                                      In, NotIn, Exists and DoesNotExist.
                                                    type: string
                                                  values:
                                                    description: values is an array
                                                      of string values. If the operator
                                                      is In or NotIn, the values array
                                                      must be non-empty. If the operator
                                                      is Exists or DoesNotExist, the
                                                      values array must be empty.
                                                      This array is replaced during
                                                      a strategic merge patch.
                                                    items:
                                                      type: string
                                                    nullable: true
                                                    type: array
                                                    x-kubernetes-list-type: atomic
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              nullable: true
                                              type: array
                                              x-kubernetes-list-type: atomic
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              description: matchLabels is a map of
                                                {key,value} pairs. A single {key,value}
                                                in the matchLabels map is equivalent
                                                to an element of matchExpressions,
                                                whose key field is "key", the operator
                                                is "In", and the values array contains
                                                only "value". The requirements are
                                                ANDed.
                                              nullable: true
                                              type: object
                                          type: object
                                        namespaces:
                                          description: namespaces specifies a static
                                            list of namespace names that the term
                                            applies to. The term is applied to the
                                            union of the namespaces listed in this
                                            field and the ones selected by namespaceSelector.
                                            null or empty namespaces list and null
                                            namespaceSelector means "this pod's namespace".
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        topologyKey:
                                          description: This pod should be co-located
                                            (affinity) or not co-located (anti-affinity)
                                            with the pods matching the labelSelector
                                            in the specified namespaces, where co-located
                                            is defined as running on a node whose
                                            value of the label with key topologyKey
                                            matches that of any node on which any
                                            of the selected pods is running. Empty
                                            topologyKey is not allowed.
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      description: weight associated with matching
                                        the corresponding podAffinityTerm, in the
                                        range 1-100.
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                nullable: true
                                type: array
                                x-kubernetes-list-type: atomic
                              requiredDuringSchedulingIgnoredDuringExecution:
                                description: If the affinity requirements specified
                                  by this field are not met at scheduling time, the
                                  pod will not be scheduled onto the node. If the
                                  affinity requirements specified by this field cease
                                  to be met at some point during pod execution (e.g.
                                  due to a pod label update), the system may or may
                                  not try to eventually evict the pod from its node.
                                  When there are multiple elements, the lists of nodes
                                  corresponding to each podAffinityTerm are intersected,
                                  i.e. all terms must be satisfied.
                                items:
                                  description: Defines a set of pods (namely those
                                    matching the labelSelector relative to the given
                                    namespace(s)) that this pod should be co-located
                                    (affinity) or not co-located (anti-affinity) with,
                                    where co-located is defined as running on a node
                                    whose value of the label with key <topologyKey>
                                    matches that of any node on which a pod of the
                                    set of pods is running
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources,
                                        in this case pods. If it's null, this PodAffinityTerm
                                        matches with no Pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key in (value)` to select the group of
                                        existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti)
                                        affinity. Keys that don't exist in the incoming
                                        pod labels will be ignored. The default value
                                        is empty. The same key is forbidden to exist
                                        in both matchLabelKeys and labelSelector.
                                        Also, matchLabelKeys cannot be set when labelSelector
                                        isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key notin (value)` to select the group
                                        of existing pods which pods will be taken
                                        into consideration for the incoming pod's
                                        pod (anti) affinity. Keys that don't exist
                                        in the incoming pod labels will be ignored.
                                        The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys
                                        and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      description: A label query over the set of namespaces
                                        that the term applies to. The term is applied
                                        to the union of the namespaces selected by
                                        this field and the ones listed in the namespaces
                                        field. null selector and null or empty namespaces
                                        list means "this pod's namespace". An empty
                                        selector ({}) matches all namespaces.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list
                                        of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces
                                        listed in this field and the ones selected
                                        by namespaceSelector. null or empty namespaces
                                        list and null namespaceSelector means "this
                                        pod's namespace".
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      description: This pod should be co-located (affinity)
                                        or not co-located (anti-affinity) with the
                                        pods matching the labelSelector in the specified
                                        namespaces, where co-located is defined as
                                        running on a node whose value of the label
                                        with key topologyKey matches that of any node
                                        on which any of the selected pods is running.
                                        Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                nullable: true
                                type: array
                                x-kubernetes-list-type: atomic
                            type: object
                          podAntiAffinity:
                            description: Describes pod anti-affinity scheduling rules
                              (e.g. avoid putting this pod in the same node, zone,
                              etc. as some other pod(s)).
                            nullable: true
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                description: The scheduler will prefer to schedule
                                  pods to nodes that satisfy the anti-affinity expressions
                                  specified by this field, but it may choose a node
                                  that violates one or more of the expressions. The
                                  node that is most preferred is the one with the
                                  greatest sum of weights, i.e. for each node that
                                  meets all of the scheduling requirements (resource
                                  request, requiredDuringScheduling anti-affinity
                                  expressions, etc.), compute a sum by iterating through
                                  the elements of this field and adding "weight" to
                                  the sum if the node has pods which matches the corresponding
                                  podAffinityTerm; the node(s) with the highest sum
                                  are the most preferred.
                                items:
                                  description: The weights of all of the matched WeightedPodAffinityTerm
                                    fields are added per-node to find the most preferred
                                    node(s)
                                  properties:
                                    podAffinityTerm:
                                      description: Required. A pod affinity term,
                                        associated with the corresponding weight.
                                      properties:
                                        labelSelector:
                                          description: A label query over a set of
                                            resources, in this case pods. If it's
                                            null, this PodAffinityTerm matches with
                                            no Pods.
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              description: matchExpressions is a list
                                                of label selector requirements. The
                                                requirements are ANDed.
                                              items:
                                                description: A label selector requirement
                                                  is a selector that contains values,
                                                  a key, and an operator that relates
                                                  the key and values.
                                                properties:
                                                  key:
                                                    description: key is the label
                                                      key that the selector applies
                                                      to.
                                                    type: string
                                                  operator:
                                                    description: operator represents
                                                      a key's relationship to a set
                                                      of values. Valid operators are
                                                      In, NotIn, Exists and DoesNotExist.
                                                    type: string
                                                  values:
                                                    description: values is an array
                                                      of string values. If the operator
                                                      is In or NotIn, the values array
                                                      must be non-empty. If the operator
                                                      is Exists or DoesNotExist, the
                                                      values array must be empty.
                                                      This array is replaced during
                                                      a strategic merge patch.
                                                    items:
                                                      type: string
                                                    nullable: true
                                                    type: array
                                                    x-kubernetes-list-type: atomic
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              nullable: true
                                              type: array
                                              x-kubernetes-list-type: atomic
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              description: matchLabels is a map of
                                                {key,value} pairs. A single {key,value}
                                                in the matchLabels map is equivalent
                                                to an element of matchExpressions,
                                                whose key field is "key", the operator
                                                is "In", and the values array contains
                                                only "value". The requirements are
                                                ANDed.
                                              nullable: true
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          description: MatchLabelKeys is a set of
                                            pod label keys to select which pods will
                                            be taken into consideration. The keys
                                            are used to lookup values from the incoming
                                            pod labels, those key-value labels are
                                            merged with `labelSelector` as `key in
                                            (value)` to select the group of existing
                                            pods which pods will be taken into consideration
                                            for the incoming pod's pod (anti) affinity.
                                            Keys that don't exist in the incoming
                                            pod labels will be ignored. The default
                                            value is empty. The same key is forbidden
                                            to exist in both matchLabelKeys and labelSelector.
                                            Also, matchLabelKeys cannot be set when
                                            labelSelector isn't set.
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        mismatchLabelKeys:
                                          description: MismatchLabelKeys is a set
                                            of pod label keys to select which pods
                                            will be taken into consideration. The
                                            keys are used to lookup values from the
                                            incoming pod labels, those key-value labels
                                            are merged with `labelSelector` as `key
                                            notin (value)` to select the group of
                                            existing pods which pods will be taken
                                            into consideration for the incoming pod's
                                            pod (anti) affinity. Keys that don't exist
                                            in the incoming pod labels will be ignored.
                                            The default value is empty. The same key
                                            is forbidden to exist in both mismatchLabelKeys
                                            and labelSelector. Also, mismatchLabelKeys
                                            cannot be set when labelSelector isn't
                                            set.
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        namespaceSelector:
                                          description: A label query over the set
                                            of namespaces that the term applies to.
                                            The term is applied to the union of the
                                            namespaces selected by this field and
                                            the ones listed in the namespaces field.
                                            null selector and null or empty namespaces
                                            list means "this pod's namespace". An
                                            empty selector ({}) matches all namespaces.
                                          nullable: true
                                          properties:
                                            matchExpressions:
                                              description: matchExpressions is a list
                                                of label selector requirements. The
                                                requirements are ANDed.
                                              items:
                                                description: A label selector requirement
                                                  is a selector that contains values,
                                                  a key, and an operator that relates
                                                  the key and values.
                                                properties:
                                                  key:
                                                    description: key is the label
                                                      key that the selector applies
                                                      to.
                                                    type: string
                                                  operator:
                                                    description: operator represents
                                                      a key's relationship to a set
                                                      of values. Valid operators are
                                                      In, NotIn, Exists and DoesNotExist.
                                                    type: string
                                                  values:
                                                    description: values is an array
                                                      of string values. If the operator
                                                      is In or NotIn, the values array
                                                      must be non-empty. If the operator
                                                      is Exists or DoesNotExist, the
                                                      values array must be empty.
                                                      This array is replaced during
                                                      a strategic merge patch.
                                                    items:
                                                      type: string
                                                    nullable: true
                                                    type: array
                                                    x-kubernetes-list-type: atomic
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              nullable: true
                                              type: array
                                              x-kubernetes-list-type: atomic
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              description: matchLabels is a map of
                                                {key,value} pairs. A single {key,value}
                                                in the matchLabels map is equivalent
                                                to an element of matchExpressions,
                                                whose key field is "key", the operator
                                                is "In", and the values array contains
                                                only "value". The requirements are
                                                ANDed.
                                              nullable: true
                                              type: object
                                          type: object
                                        namespaces:
                                          description: namespaces specifies a static
                                            list of namespace names that the term
                                            applies to. The term is applied to the
                                            union of the namespaces listed in this
                                            field and the ones selected by namespaceSelector.
                                            null or empty namespaces list and null
                                            namespaceSelector means "this pod's namespace".
                                          items:
                                            type: string
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        topologyKey:
                                          description: This pod should be co-located
                                            (affinity) or not co-located (anti-affinity)
                                            with the pods matching the labelSelector
                                            in the specified namespaces, where co-located
                                            is defined as running on a node whose
                                            value of the label with key topologyKey
                                            matches that of any node on which any
                                            of the selected pods is running. Empty
                                            topologyKey is not allowed.
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      description: weight associated with matching
                                        the corresponding podAffinityTerm, in the
                                        range 1-100.
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                nullable: true
                                type: array
                                x-kubernetes-list-type: atomic
                              requiredDuringSchedulingIgnoredDuringExecution:
                                description: If the anti-affinity requirements specified
                                  by this field are not met at scheduling time, the
                                  pod will not be scheduled onto the node. If the
                                  anti-affinity requirements specified by this field
                                  cease to be met at some point during pod execution
                                  (e.g. due to a pod label update), the system may
                                  or may not try to eventually evict the pod from
                                  its node. When there are multiple elements, the
                                  lists of nodes corresponding to each podAffinityTerm
                                  are intersected, i.e. all terms must be satisfied.
                                items:
                                  description: Defines a set of pods (namely those
                                    matching the labelSelector relative to the given
                                    namespace(s)) that this pod should be co-located
                                    (affinity) or not co-located (anti-affinity) with,
                                    where co-located is defined as running on a node
                                    whose value of the label with key <topologyKey>
                                    matches that of any node on which a pod of the
                                    set of pods is running
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources,
                                        in this case pods. If it's null, this PodAffinityTerm
                                        matches with no Pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key in (value)` to select the group of
                                        existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti)
                                        affinity. Keys that don't exist in the incoming
                                        pod labels will be ignored. The default value
                                        is empty. The same key is forbidden to exist
                                        in both matchLabelKeys and labelSelector.
                                        Also, matchLabelKeys cannot be set when labelSelector
                                        isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key notin (value)` to select the group
                                        of existing pods which pods will be taken
                                        into consideration for the incoming pod's
                                        pod (anti) affinity. Keys that don't exist
                                        in the incoming pod labels will be ignored.
                                        The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys
                                        and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      description: A label query over the set of namespaces
                                        that the term applies to. The term is applied
                                        to the union of the namespaces selected by
                                        this field and the ones listed in the namespaces
                                        field. null selector and null or empty namespaces
                                        list means "this pod's namespace". An empty
                                        selector ({}) matches all namespaces.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list
                                        of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces
                                        listed in this field and the ones selected
                                        by namespaceSelector. null or empty namespaces
                                        list and null namespaceSelector means "this
                                        pod's namespace".
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      description: This pod should be co-located (affinity)
                                        or not co-located (anti-affinity) with the
                                        pods matching the labelSelector in the specified
                                        namespaces, where co-located is defined as
                                        running on a node whose value of the label
                                        with key topologyKey matches that of any node
                                        on which any of the selected pods is running.
                                        Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                nullable: true
                                type: array
                                x-kubernetes-list-type: atomic
                            type: object
                        type: object
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional annotations of the pods. The operator's
                          own annotations take precedence.
                        nullable: true
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional labels of the pods. The operator's
                          own labels take precedence.
                        nullable: true
                        type: object
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a node must have to run the pods.
                        nullable: true
                        type: object
                      overrides:
                        description: |-
                          Pod template (`metadata` and `spec`) that is merged into the operator's template, like a
                          strategic merge patch of `kubectl patch`. A container named `zookeeper` changes the server's
                          container; any other name adds a sidecar. Changes are at your own risk. Labels and
                          annotations that the operator relies on cannot be changed.
                        nullable: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      priorityClassName:
                        description: PriorityClass of the pods.
                        nullable: true
                        type: string
                      resources:
                        description: |-
                          CPU and memory. A resource without a request or a limit gets a request: 100m or 256Mi. Without a
                          memory limit, members refuse writes near their memory request, or near 1Gi if that is more.
                        nullable: true
                        properties:
                          claims:
                            description: |-
                              Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                              This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                              This field is immutable. It can only be set for containers.
                            items:
                              description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                              properties:
                                name:
                                  description: Name must match the name of one entry
                                    in pod.spec.resourceClaims of the Pod where this
                                    field is used. It makes that resource available
                                    inside a container.
                                  type: string
                                request:
                                  description: Request is the name chosen for a request
                                    in the referenced claim. If empty, everything
                                    from the claim is made available, otherwise only
                                    the result of this request.
                                  nullable: true
                                  type: string
                              required:
                              - name
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                          limits:
                            additionalProperties:
                              description: A quantity, such as 500m or 2Gi.
                              pattern: ^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                              x-kubernetes-int-or-string: true
                            description: 'Limits describes the maximum amount of compute
                              resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                            nullable: true
                            type: object
                          requests:
                            additionalProperties:
                              description: A quantity, such as 500m or 2Gi.
                              pattern: ^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                              x-kubernetes-int-or-string: true
                            description: 'Requests describes the minimum amount of
                              compute resources required. If Requests is omitted for
                              a container, it defaults to Limits if that is explicitly
                              specified, otherwise to an implementation-defined value.
                              Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                            nullable: true
                            type: object
                        type: object
                      serviceAccountName:
                        description: ServiceAccount of the pods. Defaults to one without
                          permissions that the operator creates.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      terminationGracePeriodSeconds:
                        description: Seconds that a member has to hand over leadership
                          and shut down. Defaults to 60.
                        format: int64
                        maximum: 3600
                        minimum: 1
                        nullable: true
                        type: integer
                      tolerations:
                        description: Tolerations of the pods.
                        items:
                          description: The pod this Toleration is attached to tolerates
                            any taint that matches the triple <key,value,effect> using
                            the matching operator <operator>.
                          properties:
                            effect:
                              description: Effect indicates the taint effect to match.
                                Empty means match all taint effects. When specified,
                                allowed values are NoSchedule, PreferNoSchedule and
                                NoExecute.
                              nullable: true
                              type: string
                            key:
                              description: Key is the taint key that the toleration
                                applies to. Empty means match all taint keys. If the
                                key is empty, operator must be Exists; this combination
                                means to match all values and all keys.
                              nullable: true
                              type: string
                            operator:
                              description: Operator represents a key's relationship
                                to the value. Valid operators are Exists and Equal.
                                Defaults to Equal. Exists is equivalent to wildcard
                                for value, so that a pod can tolerate all taints of
                                a particular category.
                              nullable: true
                              type: string
                            tolerationSeconds:
                              description: TolerationSeconds represents the period
                                of time the toleration (which must be of effect NoExecute,
                                otherwise this field is ignored) tolerates the taint.
                                By default, it is not set, which means tolerate the
                                taint forever (do not evict). Zero and negative values
                                will be treated as 0 (evict immediately) by the system.
                              format: int64
                              nullable: true
                              type: integer
                            value:
                              description: Value is the taint value the toleration
                                matches to. If the operator is Exists, the value should
                                be empty, otherwise just a regular string.
                              nullable: true
                              type: string
                          type: object
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      topologySpreadConstraints:
                        description: |-
                          Topology spread constraints of the pods. One without a selector counts the members of the same
                          role. Unless one has the key `topology.kubernetes.io/zone`, they are spread over zones where
                          possible.
                        items:
                          description: TopologySpreadConstraint specifies how to spread
                            matching pods among the given topology.
                          properties:
                            labelSelector:
                              description: LabelSelector is used to find matching
                                pods. Pods that match this label selector are counted
                                to determine the number of pods in their corresponding
                                topology domain.
                              nullable: true
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: A label selector requirement is a
                                      selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: operator represents a key's relationship
                                          to a set of values. Valid operators are
                                          In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: values is an array of string
                                          values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the
                                          operator is Exists or DoesNotExist, the
                                          values array must be empty. This array is
                                          replaced during a strategic merge patch.
                                        items:
                                          type: string
                                        nullable: true
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: matchLabels is a map of {key,value}
                                    pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions,
                                    whose key field is "key", the operator is "In",
                                    and the values array contains only "value". The
                                    requirements are ANDed.
                                  nullable: true
                                  type: object
                              type: object
                            matchLabelKeys:
                              description: |-
                                MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                                This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                              items:
                                type: string
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            maxSkew:
                              description: 'MaxSkew describes the degree to which
                                pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`,
                                it is the maximum permitted difference between the
                                number of matching pods in the target topology and
                                the global minimum. The global minimum is the minimum
                                number of matching pods in an eligible domain or zero
                                if the number of eligible domains is less than MinDomains.
                                For example, in a 3-zone cluster, MaxSkew is set to
                                1, and pods with the same labelSelector spread as
                                2/2/1: In this case, the global minimum is 1. | zone1
                                | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew
                                is 1, incoming pod can only be scheduled to zone3
                                to become 2/2/2; scheduling it onto zone1(zone2) would
                                make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1).
                                - if MaxSkew is 2, incoming pod can be scheduled onto
                                any zone. When `whenUnsatisfiable=ScheduleAnyway`,
                                it is used to give higher precedence to topologies
                                that satisfy it. It''s a required field. Default value
                                is 1 and 0 is not allowed.'
                              format: int32
                              type: integer
                            minDomains:
                              description: |-
                                MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                                For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                              format: int32
                              nullable: true
                              type: integer
                            nodeAffinityPolicy:
                              description: |-
                                NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                                If this value is nil, the behavior is equivalent to the Honor policy.
                              nullable: true
                              type: string
                            nodeTaintsPolicy:
                              description: |-
                                NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                                If this value is nil, the behavior is equivalent to the Ignore policy.
                              nullable: true
                              type: string
                            topologyKey:
                              description: TopologyKey is the key of node labels.
                                Nodes that have a label with this key and identical
                                values are considered to be in the same topology.
                                We consider each <key, value> as a "bucket", and try
                                to put balanced number of pods into each bucket. We
                                define a domain as a particular instance of a topology.
                                Also, we define an eligible domain as a domain whose
                                nodes meet the requirements of nodeAffinityPolicy
                                and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname",
                                each Node is a domain of that topology. And, if TopologyKey
                                is "topology.kubernetes.io/zone", each zone is a domain
                                of that topology. It's a required field.
                              type: string
                            whenUnsatisfiable:
                              description: |-
                                WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                                  but giving higher precedence to topologies that would help reduce the
                                  skew.
                                A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  replicas:
                    description: |-
                      Number of observers. The Service `<name>-observer` routes to them only. Observers need a name of
                      at most 43 characters.
                    format: int32
                    maximum: 50
                    minimum: 0
                    type: integer
                  storage:
                    description: Volumes of the observers. Defaults to those of `spec.storage`.
                    nullable: true
                    properties:
                      data:
                        description: Volume for snapshots, and for the transaction
                          log unless it has its own volume.
                        nullable: true
                        properties:
                          size:
                            default: 10Gi
                            description: |-
                              Size of new volumes. Smaller ones are expanded if their storage class allows it. Defaults
                              to 10Gi.
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: write the size as a Kubernetes quantity of
                                at least 1Mi, such as 10Gi
                              rule: 'type(self) == int ? self >= 1048576 : isQuantity(self)
                                && !quantity(self).isLessThan(quantity(''1Mi''))'
                          storageClassName:
                            description: StorageClass of new volumes. Defaults to
                              the cluster's default class.
                            maxLength: 253
                            nullable: true
                            type: string
                        type: object
                      log:
                        description: Separate volume for the transaction log. Defaults
                          to none.
                        nullable: true
                        properties:
                          size:
                            default: 10Gi
                            description: |-
                              Size of new volumes. Smaller ones are expanded if their storage class allows it. Defaults
                              to 10Gi.
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: write the size as a Kubernetes quantity of
                                at least 1Mi, such as 10Gi
                              rule: 'type(self) == int ? self >= 1048576 : isQuantity(self)
                                && !quantity(self).isLessThan(quantity(''1Mi''))'
                          storageClassName:
                            description: StorageClass of new volumes. Defaults to
                              the cluster's default class.
                            maxLength: 253
                            nullable: true
                            type: string
                        type: object
                    type: object
                required:
                - replicas
                type: object
              overrides:
                description: Changes of the generated objects. `pod.overrides` has
                  those of the pods.
                nullable: true
                properties:
                  clientService:
                    description: Patch of the Service `<name>-client`.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  headlessService:
                    description: Patch of the Service `<name>-headless`.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  memberService:
                    description: Patch of each member's Service.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  observerService:
                    description: Patch of the Service `<name>-observer`.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podDisruptionBudget:
                    description: Patch of the PodDisruptionBudgets.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccount:
                    description: Patch of the ServiceAccount.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  statefulSet:
                    description: Patch of the StatefulSets.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  volumeClaim:
                    description: Patch of new volume claims. Existing ones get its
                      labels and annotations.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              paused:
                description: |-
                  Stops the operator from changing anything. It still reports status, records the
                  first quorum, and applies `Retain` in `storage.retention`. Defaults to false.
                nullable: true
                type: boolean
              pod:
                description: |-
                  Scheduling and resources of the members' pods. Running pods get new labels, annotations, CPU and
                  memory if Kubernetes can do that. Any other change restarts the members one at a time, the leader last.
                nullable: true
                properties:
                  affinity:
                    description: |-
                      Affinity of the pods. Without `podAntiAffinity`, each voter prefers a node without another
                      voter, and each observer one without another observer.
                    nullable: true
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for
                          the pod.
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods
                              to nodes that satisfy the affinity expressions specified
                              by this field, but it may choose a node that violates
                              one or more of the expressions. The node that is most
                              preferred is the one with the greatest sum of weights,
                              i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling
                              affinity expressions, etc.), compute a sum by iterating
                              through the elements of this field and adding "weight"
                              to the sum if the node matches the corresponding matchExpressions;
                              the node(s) with the highest sum are the most preferred.
                            items:
                              description: An empty preferred scheduling term matches
                                all objects with implicit weight 0 (i.e. it's a no-op).
                                A null preferred scheduling term matches no objects
                                (i.e. is also a no-op).
                              properties:
                                preference:
                                  description: A node selector term, associated with
                                    the corresponding weight.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements
                                        by node's labels.
                                      items:
                                        description: A node selector requirement is
                                          a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: The label key that the selector
                                              applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship
                                              to a set of values. Valid operators
                                              are In, NotIn, Exists, DoesNotExist.
                                              Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values.
                                              If the operator is In or NotIn, the
                                              values array must be non-empty. If the
                                              operator is Exists or DoesNotExist,
                                              the values array must be empty. If the
                                              operator is Gt or Lt, the values array
                                              must have a single element, which will
                                              be interpreted as an integer. This array
                                              is replaced during a strategic merge
                                              patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchFields:
                                      description: A list of node selector requirements
                                        by node's fields.
                                      items:
                                        description: A node selector requirement is
                                          a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: The label key that the selector
                                              applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship
                                              to a set of values. Valid operators
                                              are In, NotIn, Exists, DoesNotExist.
                                              Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values.
                                              If the operator is In or NotIn, the
                                              values array must be non-empty. If the
                                              operator is Exists or DoesNotExist,
                                              the values array must be empty. If the
                                              operator is Gt or Lt, the values array
                                              must have a single element, which will
                                              be interpreted as an integer. This array
                                              is replaced during a strategic merge
                                              patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                  type: object
                                weight:
                                  description: Weight associated with matching the
                                    corresponding nodeSelectorTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by
                              this field are not met at scheduling time, the pod will
                              not be scheduled onto the node. If the affinity requirements
                              specified by this field cease to be met at some point
                              during pod execution (e.g. due to an update), the system
                              may or may not try to eventually evict the pod from
                              its node.
                            nullable: true
                            properties:
                              nodeSelectorTerms:
                                description: Required. A list of node selector terms.
                                  The terms are ORed.
                                items:
                                  description: A null or empty node selector term
                                    matches no objects. The requirements of them are
                                    ANDed. The TopologySelectorTerm type implements
                                    a subset of the NodeSelectorTerm.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements
                                        by node's labels.
                                      items:
                                        description: A node selector requirement is
                                          a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: The label key that the selector
                                              applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship
                                              to a set of values. Valid operators
                                              are In, NotIn, Exists, DoesNotExist.
                                              Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values.
                                              If the operator is In or NotIn, the
                                              values array must be non-empty. If the
                                              operator is Exists or DoesNotExist,
                                              the values array must be empty. If the
                                              operator is Gt or Lt, the values array
                                              must have a single element, which will
                                              be interpreted as an integer. This array
                                              is replaced during a strategic merge
                                              patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchFields:
                                      description: A list of node selector requirements
                                        by node's fields.
                                      items:
                                        description: A node selector requirement is
                                          a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: The label key that the selector
                                              applies to.
                                            type: string
                                          operator:
                                            description: Represents a key's relationship
                                              to a set of values. Valid operators
                                              are In, NotIn, Exists, DoesNotExist.
                                              Gt, and Lt.
                                            type: string
                                          values:
                                            description: An array of string values.
                                              If the operator is In or NotIn, the
                                              values array must be non-empty. If the
                                              operator is Exists or DoesNotExist,
                                              the values array must be empty. If the
                                              operator is Gt or Lt, the values array
                                              must have a single element, which will
                                              be interpreted as an integer. This array
                                              is replaced during a strategic merge
                                              patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                  type: object
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Describes pod affinity scheduling rules (e.g.
                          co-locate this pod in the same node, zone, etc. as some
                          other pod(s)).
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods
                              to nodes that satisfy the affinity expressions specified
                              by this field, but it may choose a node that violates
                              one or more of the expressions. The node that is most
                              preferred is the one with the greatest sum of weights,
                              i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling
                              affinity expressions, etc.), compute a sum by iterating
                              through the elements of this field and adding "weight"
                              to the sum if the node has pods which matches the corresponding
                              podAffinityTerm; the node(s) with the highest sum are
                              the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm
                                fields are added per-node to find the most preferred
                                node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated
                                    with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources,
                                        in this case pods. If it's null, this PodAffinityTerm
                                        matches with no Pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key in (value)` to select the group of
                                        existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti)
                                        affinity. Keys that don't exist in the incoming
                                        pod labels will be ignored. The default value
                                        is empty. The same key is forbidden to exist
                                        in both matchLabelKeys and labelSelector.
                                        Also, matchLabelKeys cannot be set when labelSelector
                                        isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key notin (value)` to select the group
                                        of existing pods which pods will be taken
                                        into consideration for the incoming pod's
                                        pod (anti) affinity. Keys that don't exist
                                        in the incoming pod labels will be ignored.
                                        The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys
                                        and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      description: A label query over the set of namespaces
                                        that the term applies to. The term is applied
                                        to the union of the namespaces selected by
                                        this field and the ones listed in the namespaces
                                        field. null selector and null or empty namespaces
                                        list means "this pod's namespace". An empty
                                        selector ({}) matches all namespaces.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list
                                        of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces
                                        listed in this field and the ones selected
                                        by namespaceSelector. null or empty namespaces
                                        list and null namespaceSelector means "this
                                        pod's namespace".
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      description: This pod should be co-located (affinity)
                                        or not co-located (anti-affinity) with the
                                        pods matching the labelSelector in the specified
                                        namespaces, where co-located is defined as
                                        running on a node whose value of the label
                                        with key topologyKey matches that of any node
                                        on which any of the selected pods is running.
                                        Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the
                                    corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by
                              this field are not met at scheduling time, the pod will
                              not be scheduled onto the node. If the affinity requirements
                              specified by this field cease to be met at some point
                              during pod execution (e.g. due to a pod label update),
                              the system may or may not try to eventually evict the
                              pod from its node. When there are multiple elements,
                              the lists of nodes corresponding to each podAffinityTerm
                              are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching
                                the labelSelector relative to the given namespace(s))
                                that this pod should be co-located (affinity) or not
                                co-located (anti-affinity) with, where co-located
                                is defined as running on a node whose value of the
                                label with key <topologyKey> matches that of any node
                                on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources,
                                    in this case pods. If it's null, this PodAffinityTerm
                                    matches with no Pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label
                                        selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: A label selector requirement
                                          is a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: key is the label key that
                                              the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's
                                              relationship to a set of values. Valid
                                              operators are In, NotIn, Exists and
                                              DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string
                                              values. If the operator is In or NotIn,
                                              the values array must be non-empty.
                                              If the operator is Exists or DoesNotExist,
                                              the values array must be empty. This
                                              array is replaced during a strategic
                                              merge patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value}
                                        pairs. A single {key,value} in the matchLabels
                                        map is equivalent to an element of matchExpressions,
                                        whose key field is "key", the operator is
                                        "In", and the values array contains only "value".
                                        The requirements are ANDed.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label
                                    keys to select which pods will be taken into consideration.
                                    The keys are used to lookup values from the incoming
                                    pod labels, those key-value labels are merged
                                    with `labelSelector` as `key in (value)` to select
                                    the group of existing pods which pods will be
                                    taken into consideration for the incoming pod's
                                    pod (anti) affinity. Keys that don't exist in
                                    the incoming pod labels will be ignored. The default
                                    value is empty. The same key is forbidden to exist
                                    in both matchLabelKeys and labelSelector. Also,
                                    matchLabelKeys cannot be set when labelSelector
                                    isn't set.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label
                                    keys to select which pods will be taken into consideration.
                                    The keys are used to lookup values from the incoming
                                    pod labels, those key-value labels are merged
                                    with `labelSelector` as `key notin (value)` to
                                    select the group of existing pods which pods will
                                    be taken into consideration for the incoming pod's
                                    pod (anti) affinity. Keys that don't exist in
                                    the incoming pod labels will be ignored. The default
                                    value is empty. The same key is forbidden to exist
                                    in both mismatchLabelKeys and labelSelector. Also,
                                    mismatchLabelKeys cannot be set when labelSelector
                                    isn't set.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                namespaceSelector:
                                  description: A label query over the set of namespaces
                                    that the term applies to. The term is applied
                                    to the union of the namespaces selected by this
                                    field and the ones listed in the namespaces field.
                                    null selector and null or empty namespaces list
                                    means "this pod's namespace". An empty selector
                                    ({}) matches all namespaces.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label
                                        selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: A label selector requirement
                                          is a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: key is the label key that
                                              the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's
                                              relationship to a set of values. Valid
                                              operators are In, NotIn, Exists and
                                              DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string
                                              values. If the operator is In or NotIn,
                                              the values array must be non-empty.
                                              If the operator is Exists or DoesNotExist,
                                              the values array must be empty. This
                                              array is replaced during a strategic
                                              merge patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value}
                                        pairs. A single {key,value} in the matchLabels
                                        map is equivalent to an element of matchExpressions,
                                        whose key field is "key", the operator is
                                        "In", and the values array contains only "value".
                                        The requirements are ANDed.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list
                                    of namespace names that the term applies to. The
                                    term is applied to the union of the namespaces
                                    listed in this field and the ones selected by
                                    namespaceSelector. null or empty namespaces list
                                    and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                topologyKey:
                                  description: This pod should be co-located (affinity)
                                    or not co-located (anti-affinity) with the pods
                                    matching the labelSelector in the specified namespaces,
                                    where co-located is defined as running on a node
                                    whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected
                                    pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      podAntiAffinity:
                        description: Describes pod anti-affinity scheduling rules
                          (e.g. avoid putting this pod in the same node, zone, etc.
                          as some other pod(s)).
                        nullable: true
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods
                              to nodes that satisfy the anti-affinity expressions
                              specified by this field, but it may choose a node that
                              violates one or more of the expressions. The node that
                              is most preferred is the one with the greatest sum of
                              weights, i.e. for each node that meets all of the scheduling
                              requirements (resource request, requiredDuringScheduling
                              anti-affinity expressions, etc.), compute a sum by iterating
                              through the elements of this field and adding "weight"
                              to the sum if the node has pods which matches the corresponding
                              podAffinityTerm; the node(s) with the highest sum are
                              the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm
                                fields are added per-node to find the most preferred
                                node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated
                                    with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources,
                                        in this case pods. If it's null, this PodAffinityTerm
                                        matches with no Pods.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key in (value)` to select the group of
                                        existing pods which pods will be taken into
                                        consideration for the incoming pod's pod (anti)
                                        affinity. Keys that don't exist in the incoming
                                        pod labels will be ignored. The default value
                                        is empty. The same key is forbidden to exist
                                        in both matchLabelKeys and labelSelector.
                                        Also, matchLabelKeys cannot be set when labelSelector
                                        isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod
                                        label keys to select which pods will be taken
                                        into consideration. The keys are used to lookup
                                        values from the incoming pod labels, those
                                        key-value labels are merged with `labelSelector`
                                        as `key notin (value)` to select the group
                                        of existing pods which pods will be taken
                                        into consideration for the incoming pod's
                                        pod (anti) affinity. Keys that don't exist
                                        in the incoming pod labels will be ignored.
                                        The default value is empty. The same key is
                                        forbidden to exist in both mismatchLabelKeys
                                        and labelSelector. Also, mismatchLabelKeys
                                        cannot be set when labelSelector isn't set.
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    namespaceSelector:
                                      description: A label query over the set of namespaces
                                        that the term applies to. The term is applied
                                        to the union of the namespaces selected by
                                        this field and the ones listed in the namespaces
                                        field. null selector and null or empty namespaces
                                        list means "this pod's namespace". An empty
                                        selector ({}) matches all namespaces.
                                      nullable: true
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list
                                            of label selector requirements. The requirements
                                            are ANDed.
                                          items:
                                            description: A label selector requirement
                                              is a selector that contains values,
                                              a key, and an operator that relates
                                              the key and values.
                                            properties:
                                              key:
                                                description: key is the label key
                                                  that the selector applies to.
                                                type: string
                                              operator:
                                                description: operator represents a
                                                  key's relationship to a set of values.
                                                  Valid operators are In, NotIn, Exists
                                                  and DoesNotExist.
                                                type: string
                                              values:
                                                description: values is an array of
                                                  string values. If the operator is
                                                  In or NotIn, the values array must
                                                  be non-empty. If the operator is
                                                  Exists or DoesNotExist, the values
                                                  array must be empty. This array
                                                  is replaced during a strategic merge
                                                  patch.
                                                items:
                                                  type: string
                                                nullable: true
                                                type: array
                                                x-kubernetes-list-type: atomic
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          nullable: true
                                          type: array
                                          x-kubernetes-list-type: atomic
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          description: matchLabels is a map of {key,value}
                                            pairs. A single {key,value} in the matchLabels
                                            map is equivalent to an element of matchExpressions,
                                            whose key field is "key", the operator
                                            is "In", and the values array contains
                                            only "value". The requirements are ANDed.
                                          nullable: true
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list
                                        of namespace names that the term applies to.
                                        The term is applied to the union of the namespaces
                                        listed in this field and the ones selected
                                        by namespaceSelector. null or empty namespaces
                                        list and null namespaceSelector means "this
                                        pod's namespace".
                                      items:
                                        type: string
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    topologyKey:
                                      description: This pod should be co-located (affinity)
                                        or not co-located (anti-affinity) with the
                                        pods matching the labelSelector in the specified
                                        namespaces, where co-located is defined as
                                        running on a node whose value of the label
                                        with key topologyKey matches that of any node
                                        on which any of the selected pods is running.
                                        Empty topologyKey is not allowed.
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the
                                    corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the anti-affinity requirements specified
                              by this field are not met at scheduling time, the pod
                              will not be scheduled onto the node. If the anti-affinity
                              requirements specified by this field cease to be met
                              at some point during pod execution (e.g. due to a pod
                              label update), the system may or may not try to eventually
                              evict the pod from its node. When there are multiple
                              elements, the lists of nodes corresponding to each podAffinityTerm
                              are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching
                                the labelSelector relative to the given namespace(s))
                                that this pod should be co-located (affinity) or not
                                co-located (anti-affinity) with, where co-located
                                is defined as running on a node whose value of the
                                label with key <topologyKey> matches that of any node
                                on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources,
                                    in this case pods. If it's null, this PodAffinityTerm
                                    matches with no Pods.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label
                                        selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: A label selector requirement
                                          is a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: key is the label key that
                                              the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's
                                              relationship to a set of values. Valid
                                              operators are In, NotIn, Exists and
                                              DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string
                                              values. If the operator is In or NotIn,
                                              the values array must be non-empty.
                                              If the operator is Exists or DoesNotExist,
                                              the values array must be empty. This
                                              array is replaced during a strategic
                                              merge patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value}
                                        pairs. A single {key,value} in the matchLabels
                                        map is equivalent to an element of matchExpressions,
                                        whose key field is "key", the operator is
                                        "In", and the values array contains only "value".
                                        The requirements are ANDed.
                                      nullable: true
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label
                                    keys to select which pods will be taken into consideration.
                                    The keys are used to lookup values from the incoming
                                    pod labels, those key-value labels are merged
                                    with `labelSelector` as `key in (value)` to select
                                    the group of existing pods which pods will be
                                    taken into consideration for the incoming pod's
                                    pod (anti) affinity. Keys that don't exist in
                                    the incoming pod labels will be ignored. The default
                                    value is empty. The same key is forbidden to exist
                                    in both matchLabelKeys and labelSelector. Also,
                                    matchLabelKeys cannot be set when labelSelector
                                    isn't set.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label
                                    keys to select which pods will be taken into consideration.
                                    The keys are used to lookup values from the incoming
                                    pod labels, those key-value labels are merged
                                    with `labelSelector` as `key notin (value)` to
                                    select the group of existing pods which pods will
                                    be taken into consideration for the incoming pod's
                                    pod (anti) affinity. Keys that don't exist in
                                    the incoming pod labels will be ignored. The default
                                    value is empty. The same key is forbidden to exist
                                    in both mismatchLabelKeys and labelSelector. Also,
                                    mismatchLabelKeys cannot be set when labelSelector
                                    isn't set.
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                namespaceSelector:
                                  description: A label query over the set of namespaces
                                    that the term applies to. The term is applied
                                    to the union of the namespaces selected by this
                                    field and the ones listed in the namespaces field.
                                    null selector and null or empty namespaces list
                                    means "this pod's namespace". An empty selector
                                    ({}) matches all namespaces.
                                  nullable: true
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label
                                        selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: A label selector requirement
                                          is a selector that contains values, a key,
                                          and an operator that relates the key and
                                          values.
                                        properties:
                                          key:
                                            description: key is the label key that
                                              the selector applies to.
                                            type: string
                                          operator:
                                            description: operator represents a key's
                                              relationship to a set of values. Valid
                                              operators are In, NotIn, Exists and
                                              DoesNotExist.
                                            type: string
                                          values:
                                            description: values is an array of string
                                              values. If the operator is In or NotIn,
                                              the values array must be non-empty.
                                              If the operator is Exists or DoesNotExist,
                                              the values array must be empty. This
                                              array is replaced during a strategic
                                              merge patch.
                                            items:
                                              type: string
                                            nullable: true
                                            type: array
                                            x-kubernetes-list-type: atomic
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      nullable: true
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      description: matchLabels is a map of {key,value}
                                        pairs. A single {key,value} in the matchLabels
                                        map is equivalent to an element of matchExpressions,
                                        whose key field is "key", the operator is
                                        "In", and the values array contains only "value".
                                        The requirements are ANDed.
                                      nullable: true
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list
                                    of namespace names that the term applies to. The
                                    term is applied to the union of the namespaces
                                    listed in this field and the ones selected by
                                    namespaceSelector. null or empty namespaces list
                                    and null namespaceSelector means "this pod's namespace".
                                  items:
                                    type: string
                                  nullable: true
                                  type: array
                                  x-kubernetes-list-type: atomic
                                topologyKey:
                                  description: This pod should be co-located (affinity)
                                    or not co-located (anti-affinity) with the pods
                                    matching the labelSelector in the specified namespaces,
                                    where co-located is defined as running on a node
                                    whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected
                                    pods is running. Empty topologyKey is not allowed.
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            nullable: true
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations of the pods. The operator's
                      own annotations take precedence.
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels of the pods. The operator's own
                      labels take precedence.
                    nullable: true
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that a node must have to run the pods.
                    nullable: true
                    type: object
                  overrides:
                    description: |-
                      Pod template (`metadata` and `spec`) that is merged into the operator's template, like a
                      strategic merge patch of `kubectl patch`. A container named `zookeeper` changes the server's
                      container; any other name adds a sidecar. Changes are at your own risk. Labels and
                      annotations that the operator relies on cannot be changed.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  priorityClassName:
                    description: PriorityClass of the pods.
                    nullable: true
                    type: string
                  resources:
                    description: |-
                      CPU and memory. A resource without a request or a limit gets a request: 100m or 256Mi. Without a
                      memory limit, members refuse writes near their memory request, or near 1Gi if that is more.
                    nullable: true
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: Name must match the name of one entry in
                                pod.spec.resourceClaims of the Pod where this field
                                is used. It makes that resource available inside a
                                container.
                              type: string
                            request:
                              description: Request is the name chosen for a request
                                in the referenced claim. If empty, everything from
                                the claim is made available, otherwise only the result
                                of this request.
                              nullable: true
                              type: string
                          required:
                          - name
                          type: object
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      limits:
                        additionalProperties:
                          description: A quantity, such as 500m or 2Gi.
                          pattern: ^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                          x-kubernetes-int-or-string: true
                        description: 'Limits describes the maximum amount of compute
                          resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        nullable: true
                        type: object
                      requests:
                        additionalProperties:
                          description: A quantity, such as 500m or 2Gi.
                          pattern: ^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                          x-kubernetes-int-or-string: true
                        description: 'Requests describes the minimum amount of compute
                          resources required. If Requests is omitted for a container,
                          it defaults to Limits if that is explicitly specified, otherwise
                          to an implementation-defined value. Requests cannot exceed
                          Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/'
                        nullable: true
                        type: object
                    type: object
                  serviceAccountName:
                    description: ServiceAccount of the pods. Defaults to one without
                      permissions that the operator creates.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  terminationGracePeriodSeconds:
                    description: Seconds that a member has to hand over leadership
                      and shut down. Defaults to 60.
                    format: int64
                    maximum: 3600
                    minimum: 1
                    nullable: true
                    type: integer
                  tolerations:
                    description: Tolerations of the pods.
                    items:
                      description: The pod this Toleration is attached to tolerates
                        any taint that matches the triple <key,value,effect> using
                        the matching operator <operator>.
                      properties:
                        effect:
                          description: Effect indicates the taint effect to match.
                            Empty means match all taint effects. When specified, allowed
                            values are NoSchedule, PreferNoSchedule and NoExecute.
                          nullable: true
                          type: string
                        key:
                          description: Key is the taint key that the toleration applies
                            to. Empty means match all taint keys. If the key is empty,
                            operator must be Exists; this combination means to match
                            all values and all keys.
                          nullable: true
                          type: string
                        operator:
                          description: Operator represents a key's relationship to
                            the value. Valid operators are Exists and Equal. Defaults
                            to Equal. Exists is equivalent to wildcard for value,
                            so that a pod can tolerate all taints of a particular
                            category.
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: TolerationSeconds represents the period of
                            time the toleration (which must be of effect NoExecute,
                            otherwise this field is ignored) tolerates the taint.
                            By default, it is not set, which means tolerate the taint
                            forever (do not evict). Zero and negative values will
                            be treated as 0 (evict immediately) by the system.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: Value is the taint value the toleration matches
                            to. If the operator is Exists, the value should be empty,
                            otherwise just a regular string.
                          nullable: true
                          type: string
                      type: object
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                  topologySpreadConstraints:
                    description: |-
                      Topology spread constraints of the pods. One without a selector counts the members of the same
                      role. Unless one has the key `topology.kubernetes.io/zone`, they are spread over zones where
                      possible.
                    items:
                      description: TopologySpreadConstraint specifies how to spread
                        matching pods among the given topology.
                      properties:
                        labelSelector:
                          description: LabelSelector is used to find matching pods.
                            Pods that match this label selector are counted to determine
                            the number of pods in their corresponding topology domain.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: matchExpressions is a list of label selector
                                requirements. The requirements are ANDed.
                              items:
                                description: A label selector requirement is a selector
                                  that contains values, a key, and an operator that
                                  relates the key and values.
                                properties:
                                  key:
                                    description: key is the label key that the selector
                                      applies to.
                                    type: string
                                  operator:
                                    description: operator represents a key's relationship
                                      to a set of values. Valid operators are In,
                                      NotIn, Exists and DoesNotExist.
                                    type: string
                                  values:
                                    description: values is an array of string values.
                                      If the operator is In or NotIn, the values array
                                      must be non-empty. If the operator is Exists
                                      or DoesNotExist, the values array must be empty.
                                      This array is replaced during a strategic merge
                                      patch.
                                    items:
                                      type: string
                                    nullable: true
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                              nullable: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              description: matchLabels is a map of {key,value} pairs.
                                A single {key,value} in the matchLabels map is equivalent
                                to an element of matchExpressions, whose key field
                                is "key", the operator is "In", and the values array
                                contains only "value". The requirements are ANDed.
                              nullable: true
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          nullable: true
                          type: array
                          x-kubernetes-list-type: atomic
                        maxSkew:
                          description: 'MaxSkew describes the degree to which pods
                            may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`,
                            it is the maximum permitted difference between the number
                            of matching pods in the target topology and the global
                            minimum. The global minimum is the minimum number of matching
                            pods in an eligible domain or zero if the number of eligible
                            domains is less than MinDomains. For example, in a 3-zone
                            cluster, MaxSkew is set to 1, and pods with the same labelSelector
                            spread as 2/2/1: In this case, the global minimum is 1.
                            | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | -
                            if MaxSkew is 1, incoming pod can only be scheduled to
                            zone3 to become 2/2/2; scheduling it onto zone1(zone2)
                            would make the ActualSkew(3-1) on zone1(zone2) violate
                            MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled
                            onto any zone. When `whenUnsatisfiable=ScheduleAnyway`,
                            it is used to give higher precedence to topologies that
                            satisfy it. It''s a required field. Default value is 1
                            and 0 is not allowed.'
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          nullable: true
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          nullable: true
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          nullable: true
                          type: string
                        topologyKey:
                          description: TopologyKey is the key of node labels. Nodes
                            that have a label with this key and identical values are
                            considered to be in the same topology. We consider each
                            <key, value> as a "bucket", and try to put balanced number
                            of pods into each bucket. We define a domain as a particular
                            instance of a topology. Also, we define an eligible domain
                            as a domain whose nodes meet the requirements of nodeAffinityPolicy
                            and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname",
                            each Node is a domain of that topology. And, if TopologyKey
                            is "topology.kubernetes.io/zone", each zone is a domain
                            of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    nullable: true
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              replicas:
                description: |-
                  Number of voting members. 3 tolerate the loss of one, 5 the loss of two. An even number
                  tolerates no more than the odd number below it. With 1 or 2, every restart interrupts
                  service. Members are added and removed one at a time. 0 stops all members, and keeps their
                  membership, volumes, Secrets and Services. `kubectl scale` works, too.
                format: int32
                maximum: 15
                minimum: 0
                type: integer
              restartedAt:
                description: |-
                  A new value, such as the current time, restarts the members one at a time, the leader last.
                  Removing the field restarts no member.
                maxLength: 128
                minLength: 1
                nullable: true
                type: string
              restoreFrom:
                description: |-
                  Creates the ensemble with the data of an archive. It counts only for a new ensemble. Once
                  the ensemble has data, any change of this field restores nothing, but
                  may restart the members one at a time. Defaults to an empty ensemble.
                nullable: true
                properties:
                  archive:
                    description: 'The archive: `backup.destination` of the ensemble
                      that wrote it. It is only read.'
                    nullable: true
                    properties:
                      credentialsSecretRef:
                        description: |-
                          Secret in the same namespace with keys such as `AWS_ACCESS_KEY_ID`, and `ca.crt` for a private
                          authority. New content restarts no member. Defaults to the identity of the pod.
                        nullable: true
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      encryptionKeySecretRef:
                        description: |-
                          Entry of a Secret (by default `key`) that encrypts the archive. Without that key, the archive
                          cannot be restored.
                        nullable: true
                        properties:
                          key:
                            description: Key of the entry.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: Address of the storage service, such as `https://minio.storage:9000`.
                          Defaults to the cloud's.
                        maxLength: 512
                        minLength: 1
                        nullable: true
                        type: string
                      region:
                        description: Region of an S3 bucket.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                      url:
                        description: 'Bucket and path: `s3://bucket/path`, `gs://bucket/path`
                          or `az://container/path`.'
                        maxLength: 512
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: write url as s3://bucket/path, gs://bucket/path
                            or az://container/path, with letters, digits, '.', '_'
                            and '-'
                          rule: self.matches('^(s3|gs|az):/(/[-._A-Za-z0-9]+)+/?$')
                      volumeClaimRef:
                        description: |-
                          PersistentVolumeClaim in the same namespace that contains the archive. All members mount a
                          destination, so it needs the access mode ReadWriteMany.
                        nullable: true
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: set either url or volumeClaimRef; endpoint, region
                        and credentialsSecretRef need url
                      rule: 'has(self.volumeClaimRef) ? !(has(self.url) || has(self.endpoint)
                        || has(self.region) || has(self.credentialsSecretRef)) : has(self.url)'
                  at:
                    description: |-
                      Last transaction to restore: a time such as `"2026-12-17T10:00:00Z"`, a zxid such as
                      `"0x1000004bb"`, or `latest`. Defaults to `latest`.
                    maxLength: 40
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: set restoreFrom.at to latest, a zxid such as "0x1000004bb",
                        or a time with its zone such as "2026-12-17T10:00:00Z"
                      rule: self.matches('^(latest|0x[0-9a-fA-F]{1,16}|[0-9]{4}-(0[1-9]|1[0-2])-[0-3][0-9]T[0-2][0-9][0-9:.]*(Z|[-+][0-9:]{5}))$')
                  backupRef:
                    description: Completed ZooKeeperBackup in the same namespace,
                      in place of `archive` and `at`.
                    nullable: true
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  branch:
                    description: The branch to restore if the archive has a fork.
                      The condition Degraded names the branches.
                    nullable: true
                    pattern: ^[0-9a-f]{16}$
                    type: string
                  versions:
                    default: Raise
                    description: |-
                      The versions of nodes that were written after the restored moment. Raise: stale conditional writes
                      fail. Keep: for applications that store versions in their data, such as ClickHouse; restart all
                      clients then. Defaults to Raise.
                    enum:
                    - Raise
                    - Keep
                    type: string
                type: object
                x-kubernetes-validations:
                - message: set either restoreFrom.archive, or restoreFrom.backupRef
                    without restoreFrom.at
                  rule: 'has(self.backupRef) ? !has(self.archive) && !has(self.at)
                    : has(self.archive)'
              services:
                description: Services through which clients reach the ensemble.
                nullable: true
                properties:
                  alias:
                    description: |-
                      Second Service for clients, which is named like the cluster, as in Bitnami's and Pinot's charts.
                      Defaults to none.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service, such as options for
                          a cloud's load balancer.
                        nullable: true
                        type: object
                      ipFamilyPolicy:
                        description: |-
                          Address families of a Service. SingleStack: the cluster's first one. PreferDualStack: both if the
                          cluster has both. RequireDualStack: both, or the Service is refused. Defaults to SingleStack.
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerSourceRanges:
                        description: Address ranges, such as `10.0.0.0/8`, that may
                          connect to the load balancer. Defaults to all.
                        items:
                          format: cidr
                          type: string
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      port:
                        description: Port for clients without TLS. Defaults to 2181.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        nullable: true
                        type: integer
                        x-kubernetes-validations:
                        - message: 'choose another port: the Service has this one
                            for TLS'
                          rule: self != 2281
                      type:
                        description: |-
                          Type of the Service. ClusterIP: reachable inside Kubernetes only. NodePort: reachable through a
                          port of every node. LoadBalancer: reachable through the cloud's load balancer. These two need
                          `auth.requireAuthentication`, `networkPolicy.clients`, or a load balancer's source ranges.
                          Defaults to ClusterIP.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                  client:
                    description: Service `<name>-client`, which routes to serving
                      members only.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service, such as options for
                          a cloud's load balancer.
                        nullable: true
                        type: object
                      ipFamilyPolicy:
                        description: |-
                          Address families of a Service. SingleStack: the cluster's first one. PreferDualStack: both if the
                          cluster has both. RequireDualStack: both, or the Service is refused. Defaults to SingleStack.
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerSourceRanges:
                        description: Address ranges, such as `10.0.0.0/8`, that may
                          connect to the load balancer. Defaults to all.
                        items:
                          format: cidr
                          type: string
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      type:
                        description: |-
                          Type of the Service. ClusterIP: reachable inside Kubernetes only. NodePort: reachable through a
                          port of every node. LoadBalancer: reachable through the cloud's load balancer. These two need
                          `auth.requireAuthentication`, `networkPolicy.clients`, or a load balancer's source ranges.
                          Defaults to ClusterIP.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                  members:
                    description: |-
                      Each member has a Service that is named like its pod, and the connect strings list these. With
                      this field, their addresses are also published for clients outside of Kubernetes.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: |-
                          Annotations of the Services. `{pod}` and `{ordinal}` are replaced by the member's values. The
                          ordinals of observers begin at 100.
                        nullable: true
                        type: object
                      host:
                        description: |-
                          Host at which clients reach a member, such as `{pod}.zk.example.com`. Defaults to the
                          address of the load balancer or of the node.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      ipFamilyPolicy:
                        description: |-
                          Address families of a Service. SingleStack: the cluster's first one. PreferDualStack: both if the
                          cluster has both. RequireDualStack: both, or the Service is refused. Defaults to SingleStack.
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerSourceRanges:
                        description: Address ranges, such as `10.0.0.0/8`, that may
                          connect to the load balancers. Defaults to all.
                        items:
                          format: cidr
                          type: string
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      type:
                        description: |-
                          Type of the Service. ClusterIP: reachable inside Kubernetes only. NodePort: reachable through a
                          port of every node. LoadBalancer: reachable through the cloud's load balancer. These two need
                          `auth.requireAuthentication`, `networkPolicy.clients`, or a load balancer's source ranges.
                          Defaults to ClusterIP.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set the Service's type to LoadBalancer, or remove its loadBalancerSourceRanges
                  rule: (size(self.?client.?loadBalancerSourceRanges.orValue([]))
                    == 0 || self.?client.?type.orValue('') == 'LoadBalancer') && (size(self.?members.?loadBalancerSourceRanges.orValue([]))
                    == 0 || self.?members.?type.orValue('') == 'LoadBalancer') &&
                    (size(self.?alias.?loadBalancerSourceRanges.orValue([])) == 0
                    || self.?alias.?type.orValue('') == 'LoadBalancer')
              storage:
                description: Volumes of the members.
                nullable: true
                properties:
                  data:
                    description: Volume for snapshots, and for the transaction log
                      unless it has its own volume.
                    nullable: true
                    properties:
                      size:
                        default: 10Gi
                        description: |-
                          Size of new volumes. Smaller ones are expanded if their storage class allows it. Defaults
                          to 10Gi.
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity of at least
                            1Mi, such as 10Gi
                          rule: 'type(self) == int ? self >= 1048576 : isQuantity(self)
                            && !quantity(self).isLessThan(quantity(''1Mi''))'
                      storageClassName:
                        description: StorageClass of new volumes. Defaults to the
                          cluster's default class.
                        maxLength: 253
                        nullable: true
                        type: string
                    type: object
                  log:
                    description: |-
                      Separate volume for the transaction log. Every write waits for this disk, so a fast one
                      reduces the latency of writes. Adding it restarts the members one at a time. Removing it needs
                      `mismatchPolicy: Replace`. Defaults to none.
                    nullable: true
                    properties:
                      size:
                        default: 10Gi
                        description: |-
                          Size of new volumes. Smaller ones are expanded if their storage class allows it. Defaults
                          to 10Gi.
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: write the size as a Kubernetes quantity of at least
                            1Mi, such as 10Gi
                          rule: 'type(self) == int ? self >= 1048576 : isQuantity(self)
                            && !quantity(self).isLessThan(quantity(''1Mi''))'
                      storageClassName:
                        description: StorageClass of new volumes. Defaults to the
                          cluster's default class.
                        maxLength: 253
                        nullable: true
                        type: string
                    type: object
                  mismatchPolicy:
                    description: |-
                      What happens to a member's volumes if they have another class or size than the spec, and cannot
                      be expanded. Keep: they stay. Replace: one member at a time gets new volumes and copies the
                      leader's data, which needs at least three voters. Claims that were never bound are always
                      replaced. Defaults to Keep.
                    enum:
                    - Keep
                    - Replace
                    type: string
                  retention:
                    description: What happens to volumes that are no longer used.
                    nullable: true
                    properties:
                      whenDeleted:
                        description: |-
                          What happens to the volumes of a removed member (`whenScaled`), or to all volumes and the Secrets
                          with passwords and authorities when the cluster is deleted (`whenDeleted`). Retain: they are
                          kept, and a member or cluster of the same name uses them again. Delete: they are deleted with
                          their data. `replicas: 0` deletes nothing. Defaults to Retain.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        description: |-
                          What happens to the volumes of a removed member (`whenScaled`), or to all volumes and the Secrets
                          with passwords and authorities when the cluster is deleted (`whenDeleted`). Retain: they are
                          kept, and a member or cluster of the same name uses them again. Delete: they are deleted with
                          their data. `replicas: 0` deletes nothing. Defaults to Retain.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  type:
                    description: |-
                      Where the members keep their data. Persistent: in volumes. Ephemeral: in the pods, for tests. A
                      deleted pod then loses its data. The loss of a majority of the pods stops the ensemble and can
                      lose writes. The loss of all pods loses all data. Immutable. Defaults to Persistent.
                    enum:
                    - Persistent
                    - Ephemeral
                    type: string
                  updatePolicy:
                    description: |-
                      Former name of `storage.mismatchPolicy`. It stays in effect in a stored object, and can't be set. What happens to a member's volumes if they have another class or size than the spec, and cannot
                      be expanded. Keep: they stay. Replace: one member at a time gets new volumes and copies the
                      leader's data, which needs at least three voters. Claims that were never bound are always
                      replaced. Defaults to Keep.
                    enum:
                    - Keep
                    - Replace
                    type: string
                    x-kubernetes-validations:
                    - message: rename storage.updatePolicy to storage.mismatchPolicy
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && self == oldSelf.value()
                type: object
              tls:
                description: Encryption of connections. By default, the operator issues
                  and renews the certificates.
                nullable: true
                properties:
                  certificateLifetimeDays:
                    description: |-
                      Days for which the operator's certificates for members and users are valid. The operator
                      renews them after two thirds of this time, or after 60 days if that is sooner. Members with an
                      expired certificate cannot form a quorum. A change restarts no member. Defaults to 365.
                    format: int32
                    maximum: 365
                    minimum: 1
                    nullable: true
                    type: integer
                  clients:
                    description: TLS between clients and members.
                    nullable: true
                    properties:
                      issuerRef:
                        description: |-
                          Issuer of cert-manager that issues the certificate of the secure client port. Connections
                          between members keep the operator's certificates. A change restarts no member.
                        nullable: true
                        properties:
                          group:
                            description: API group of an external issuer. Defaults
                              to `cert-manager.io`.
                            maxLength: 253
                            minLength: 1
                            nullable: true
                            type: string
                          kind:
                            description: Issuer (in the same namespace), ClusterIssuer,
                              or a kind of `group`. Defaults to Issuer.
                            maxLength: 63
                            minLength: 1
                            nullable: true
                            type: string
                          name:
                            description: Name of the issuer.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .kind
                          message: set issuerRef.kind to Issuer or ClusterIssuer,
                            or issuerRef.group to the API group of this kind
                          rule: (has(self.group) && self.group != 'cert-manager.io')
                            || !has(self.kind) || self.kind in ['Issuer', 'ClusterIssuer']
                      plaintext:
                        description: |-
                          Whether clients may connect without TLS. Allowed: they may, on port 2181. Denied: members accept
                          only TLS, on port 2281, except through `kubectl port-forward` and from their own pod. The number
                          of clients that use no TLS is in `status.plaintextClients`. A change restarts the members one at
                          a time. Defaults to Allowed.
                        enum:
                        - Allowed
                        - Denied
                        type: string
                      secretRef:
                        description: |-
                          Secret of type `kubernetes.io/tls` with your own certificate for the secure client port. The
                          operator checks it, and does not renew it. A change restarts no member.
                        nullable: true
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: 'remove issuerRef or secretRef from tls.clients: the
                        secure client port has one certificate'
                      rule: '!(has(self.issuerRef) && has(self.secretRef))'
                  members:
                    description: TLS between members.
                    nullable: true
                    properties:
                      mode:
                        description: |-
                          Whether members use TLS for connections to each other. Required: they accept only members with a
                          certificate. Disabled: they use no TLS. A change restarts the members one at a time, three times.
                          Defaults to Required.
                        enum:
                        - Required
                        - Disabled
                        type: string
                    type: object
                type: object
              updatePolicy:
                default: Automatic
                description: |-
                  When the members' pods get the changes that an upgrade of the operator brings to their image,
                  arguments, probes and zoo.cfg. Automatic: one cluster after another. Manual: once you allow the
                  release with the annotation `zookeeper.ensemble.dev/update`. Changes of the spec are always
                  applied at once. Defaults to Automatic.
                enum:
                - Automatic
                - Manual
                type: string
              updateWave:
                description: |-
                  An automatic update begins only after all of the operator's clusters with a lower number are
                  updated. Give production a higher number than staging. Defaults to 0.
                format: int32
                maximum: 1000
                minimum: 0
                nullable: true
                type: integer
            required:
            - replicas
            type: object
            x-kubernetes-validations:
            - fieldPath: .adopt
              message: 'adopt cannot be added to an existing cluster: create the resource
                with it'
              rule: '!has(self.adopt) || has(oldSelf.adopt) || oldSelf.?compatibility.?volumes.hasValue()'
            - fieldPath: .adopt
              message: to remove adopt, set adopt.goal to Finish, wait for the phase
                Finished, and apply the manifest that `kubectl zk adopt --manifest`
                prints
              rule: has(self.adopt) || !has(oldSelf.adopt) || (oldSelf.adopt.?goal.orValue('')
                == 'Finish' && has(self.compatibility))
            - fieldPath: .compatibility.volumes
              message: compatibility.volumes is immutable, because existing files
                would not be moved. Set it back
              rule: 'has(self.adopt) != has(oldSelf.adopt) || (self.?compatibility.?volumes.hasValue()
                ? oldSelf.?compatibility.?volumes.hasValue() && self.compatibility.volumes
                == oldSelf.compatibility.volumes : !oldSelf.?compatibility.?volumes.hasValue())'
            - fieldPath: .firstServerId
              message: 'server ids run from 1 to 255, and those of observers begin
                at firstServerId + 100: lower firstServerId'
              rule: 'self.?firstServerId.orValue(1) + (self.?observers.?replicas.orValue(0)
                > 0 ? 100 + self.?observers.?replicas.orValue(0) : self.replicas)
                <= 256'
            - fieldPath: .firstServerId
              message: firstServerId is immutable, because the ids are stored on the
                members' disks. Set it back
              rule: self.?firstServerId.orValue(1) == oldSelf.?firstServerId.orValue(1)
            - fieldPath: .storage.type
              message: storage.type is immutable, because existing data would not
                be moved. Set it back, or create a second cluster
              rule: has(self.adopt) != has(oldSelf.adopt) || (self.?storage.?type.orValue('')
                == 'Ephemeral') == (oldSelf.?storage.?type.orValue('') == 'Ephemeral')
            - fieldPath: .storage
              message: 'remove the volumes, their retention and their mismatchPolicy,
                or storage.type: data kept in the pods has no volumes'
              rule: '!(self.?storage.?type.orValue('''') == ''Ephemeral'') || !(has(self.storage.data)
                || has(self.storage.log) || has(self.storage.retention) || has(self.storage.mismatchPolicy)
                || self.?observers.?storage.hasValue())'
            - fieldPath: .replicas
              message: 'with storage.type Ephemeral, 0 replicas would delete all data:
                delete the cluster instead'
              rule: self.replicas > 0 || !(self.?storage.?type.orValue('') == 'Ephemeral')
            - fieldPath: .backup.destination
              message: choose a backup.destination other than restoreFrom.archive.
                To restore an archive and continue it, set backup.restorePolicy to
                IfPresent instead
              rule: '!(has(self.backup) && has(self.restoreFrom) && has(self.restoreFrom.archive)
                && (has(self.backup.destination.url) ? has(self.restoreFrom.archive.url)
                && self.backup.destination.url == self.restoreFrom.archive.url : !has(self.restoreFrom.archive.url))
                && (has(self.backup.destination.endpoint) ? has(self.restoreFrom.archive.endpoint)
                && self.backup.destination.endpoint == self.restoreFrom.archive.endpoint
                : !has(self.restoreFrom.archive.endpoint)) && (has(self.backup.destination.volumeClaimRef)
                ? has(self.restoreFrom.archive.volumeClaimRef) && self.backup.destination.volumeClaimRef.name
                == self.restoreFrom.archive.volumeClaimRef.name : !has(self.restoreFrom.archive.volumeClaimRef)))'
            - fieldPath: .backup
              message: 'remove backup, or tls.members.mode: Disabled. Members accept
                the operator''s commands for the archive only with TLS'
              rule: '!has(self.backup) || self.?tls.?members.?mode.orValue('''') !=
                ''Disabled'''
          status:
            default:
              observedGeneration: -1
            description: Observed state of the ensemble.
            properties:
              adoption:
                description: Plan and progress of `spec.adopt`.
                properties:
                  apachePods:
                    description: Pods that run Apache's server.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  movedMembers:
                    description: Number of members whose pods run Zabra.
                    format: int32
                    type: integer
                  obstacles:
                    description: Why the goal cannot be reached. The plan repeats
                      their messages.
                    items:
                      description: Why an adoption cannot reach its goal.
                      properties:
                        message:
                          description: What is in the way, and what to do.
                          type: string
                        reason:
                          description: Kind of the obstacle, such as SourceUnsupported.
                          type: string
                      required:
                      - message
                      - reason
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  phase:
                    description: |-
                      Refused: the plan lists obstacles. AwaitingApproval: `spec.adopt.approvedPlan` is not the
                      plan's id. MovingIn and Reverting: members are being replaced. Holding, Reverted and
                      Finished: the goal is reached.
                    enum:
                    - Refused
                    - AwaitingApproval
                    - MovingIn
                    - Holding
                    - Reverting
                    - Reverted
                    - Finished
                    type: string
                  plainSpec:
                    description: |-
                      Once the adoption is finished: the spec without `adopt` that describes the same ensemble.
                      `kubectl zk adopt --manifest` prints it.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  plan:
                    description: What the operator has found, and what it will change.
                    type: string
                  planId:
                    description: Id of the plan, for `spec.adopt.approvedPlan`. Unset
                      while the plan lists obstacles.
                    type: string
                required:
                - movedMembers
                - phase
                - plan
                type: object
              backup:
                description: State of the archive of `spec.backup`.
                properties:
                  destination:
                    description: The archive that the other fields describe.
                    type: string
                  gaps:
                    description: Periods that cannot be restored, because their transactions
                      are missing.
                    items:
                      description: Period that cannot be restored.
                      properties:
                        from:
                          description: Last time before the gap that can be restored.
                          format: date-time
                          type: string
                        to:
                          description: First time after the gap that can be restored.
                          format: date-time
                          type: string
                      required:
                      - from
                      - to
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  lastDrill:
                    description: Last restore of the newest moment that gave the ensemble's
                      tree.
                    properties:
                      durationSeconds:
                        description: How long it took, rounded up.
                        format: int64
                        type: integer
                      time:
                        description: Time at which it ended.
                        format: date-time
                        type: string
                      zxid:
                        description: Last restored transaction.
                        type: string
                    required:
                    - durationSeconds
                    - time
                    - zxid
                    type: object
                  lastSnapshot:
                    description: Time of the newest snapshot in the archive.
                    format: date-time
                    type: string
                  lastZxid:
                    description: |-
                      Last transaction that is known to be archived. It is updated about once an hour, and together
                      with other fields of the status.
                    type: string
                  member:
                    description: Pod of the member that writes the archive.
                    type: string
                  memberSince:
                    description: Time at which the operator chose this member.
                    format: date-time
                    type: string
                  restorableFrom:
                    description: Earliest time that can be restored.
                    format: date-time
                    type: string
                  restorableTo:
                    description: |-
                      Latest time that is known to be restorable. While the condition ContinuousArchiving is True,
                      later times can be restored, too.
                    format: date-time
                    type: string
                  verification:
                    description: Last check of the archive's objects.
                    properties:
                      error:
                        description: Why the check failed. Unset if it passed.
                        type: string
                      time:
                        description: Time of the check.
                        format: date-time
                        type: string
                    required:
                    - time
                    type: object
                type: object
              binding:
                description: Secret with the connection details, as defined by the
                  Service Binding Specification.
                properties:
                  name:
                    description: Name of the Secret.
                    type: string
                required:
                - name
                type: object
              blockedBy:
                description: Safety checks that block the next step.
                items:
                  description: Safety check that fails.
                  properties:
                    message:
                      description: Why the check fails.
                      type: string
                    predicate:
                      description: Name of the check, such as OthersAreQuorum.
                      type: string
                  required:
                  - message
                  - predicate
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              clientEndpoint:
                description: Address for clients in Kubernetes, as host:port.
                type: string
              clusterId:
                description: |-
                  Identity of the ensemble. It is set once a quorum has served. From then on, members with an
                  empty disk have no vote.
                type: string
              conditions:
                description: |-
                  Ready: every member serves and is up to date, or none runs as `replicas: 0` asks. QuorumAvailable: a quorum serves clients.
                  Progressing: a change is in progress. Degraded: a person has to act. Paused: spec.paused is
                  set. ContinuousArchiving, only with spec.backup: the archive is up to date.
                  Stalled, only while it is True: waiting for Ready is in vain.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition
                        transitioned from one status to another. This should be when
                        the underlying condition changed.  If that is not known, then
                        using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating
                        details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation
                        that the condition was set based upon. For instance, if .metadata.generation
                        is currently 12, but the .status.conditions[x].observedGeneration
                        is 9, the condition is out of date with respect to the current
                        state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating
                        the reason for the condition's last transition. Producers
                        of specific condition types may define expected values and
                        meanings for this field, and whether the values are considered
                        a guaranteed API. The value should be a CamelCase string.
                        This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              configVersion:
                description: Version of the committed membership, in hexadecimal.
                type: string
              diskFullAt:
                description: Forecast of when the first member's disk is full. Unset
                  if that is more than a week away.
                format: date-time
                type: string
              kerberosPrincipals:
                description: |-
                  Principals that clients ask for, one for each DNS name of the ensemble. The keytab of
                  `auth.kerberos` needs their keys.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              leader:
                description: Name of the leader's pod.
                type: string
              members:
                description: State of each member.
                items:
                  description: State of a member.
                  properties:
                    clientAddress:
                      description: Address for clients outside of Kubernetes, as host:port.
                      type: string
                    id:
                      description: Server id (myid).
                      format: int32
                      type: integer
                    lastSeen:
                      description: Time at which the member reported `zxid`.
                      format: date-time
                      type: string
                    mode:
                      description: |-
                        Leading, Following, Observing, Looking (for a leader), Starting (it reads its disk), or
                        Unknown (it does not answer).
                      enum:
                      - Leading
                      - Following
                      - Observing
                      - Looking
                      - Starting
                      - Unknown
                      type: string
                    node:
                      description: Node that the pod is scheduled to.
                      type: string
                    pod:
                      description: Name of the pod.
                      type: string
                    role:
                      description: Voter, Observer, or Joining if the member is not
                        in the committed membership.
                      enum:
                      - Voter
                      - Observer
                      - Joining
                      type: string
                    version:
                      description: Version of the server.
                      type: string
                    zone:
                      description: Zone of that node, if the operator may list nodes.
                      type: string
                    zxid:
                      description: |-
                        Last transaction that the member is known to have applied. It is updated only together with
                        other fields of the status, so a running member may be ahead.
                      type: string
                  required:
                  - id
                  - mode
                  - pod
                  - role
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - pod
                x-kubernetes-list-type: map
              observedGeneration:
                description: Generation of the resource that this status describes.
                format: int64
                type: integer
              observers:
                description: Number of observers' pods.
                format: int32
                type: integer
              operator:
                description: |-
                  Namespace of the operator that is responsible for this cluster. Operators of other
                  namespaces change nothing while it runs.
                type: string
              plaintextClients:
                description: |-
                  Number of clients that are connected without TLS. `tls.clients.plaintext: Denied` would refuse them.
                  The operator reads it about every ten minutes, and writes it when it changes from or to 0, or
                  by a factor of two.
                format: int32
                type: integer
              readyObservers:
                description: Number of observers that serve clients.
                format: int32
                type: integer
              readyReplicas:
                description: Number of voting members that serve clients.
                format: int32
                type: integer
              replicas:
                description: Number of voting members. Without a quorum, number of
                  their pods.
                format: int32
                type: integer
              restoredFrom:
                description: Result of `spec.restoreFrom` or `spec.backup.restorePolicy`.
                  It stays if these are removed.
                properties:
                  at:
                    description: The requested moment.
                    type: string
                  credentials:
                    description: Whether that archive had sealed credentials, by `backup.sealingKeySecretRef`.
                    type: boolean
                  rebuilt:
                    description: Whether it was the ensemble's own archive, by `backup.restorePolicy`.
                    type: boolean
                  time:
                    description: Time of that transaction.
                    format: date-time
                    type: string
                  url:
                    description: URL of the archive. `file:///restore` and `file:///archive`
                      stand for volume claims.
                    type: string
                  warnings:
                    description: The first problems that did not prevent the restore.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  zxid:
                    description: Last restored transaction.
                    type: string
                required:
                - at
                - url
                type: object
              selector:
                description: Label selector of the voters' pods, for the scale subresource.
                type: string
              undoFrom:
                description: |-
                  Earliest time to which `kubectl zk restore` can go back with the members' own logs. Changes of
                  less than an hour are written only together with other fields of the status.
                format: date-time
                type: string
              update:
                description: Update of the members' pods that an upgrade of the operator
                  brings. Unset if there is none.
                properties:
                  message:
                    description: What changes, and what the update waits for.
                    type: string
                  release:
                    description: Release of the operator.
                    type: string
                  state:
                    description: |-
                      Progress of the update. Waiting: it starts automatically. Held: a person has to allow it.
                      RollingOut: members are being restarted.
                    enum:
                    - Waiting
                    - Held
                    - RollingOut
                    type: string
                required:
                - message
                - release
                - state
                type: object
              updatedObservers:
                description: Number of observers whose pods need no restart.
                format: int32
                type: integer
              updatedReplicas:
                description: Number of voting members whose pods need no restart.
                format: int32
                type: integer
              version:
                description: Version of the server. During an upgrade, the oldest
                  version that serves.
                type: string
              warnings:
                description: Risks that do not keep the ensemble from serving.
                items:
                  description: Risk that does not keep the ensemble from serving.
                  properties:
                    message:
                      description: What is at risk, and what to do.
                      type: string
                    reason:
                      description: Kind of the risk, such as SingleFailureDomain.
                      type: string
                    until:
                      description: Time at which a warning about a past event is removed.
                      format: date-time
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: ZooKeeperCluster
        type: object
        x-kubernetes-validations:
        - message: 'choose a name of at most 52 lower-case letters, digits and ''-''
            that begins with a letter: it becomes part of the names of pods and Services'
          rule: self.metadata.name.size() <= 52 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'remove observers, or choose a name of at most 43 characters: the
            name of their StatefulSet would be too long'
          rule: self.metadata.name.size() <= 43 || self.spec.?observers.?replicas.orValue(0)
            == 0
        - fieldPath: .spec.adopt
          message: give the resource the name of adopt.statefulSetRef, because the
            pods keep their names. With adopt, there can be no restoreFrom
          rule: '!has(self.spec.adopt) || (self.spec.adopt.statefulSetRef.name ==
            self.metadata.name && !has(self.spec.restoreFrom))'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: zookeeperusers.zookeeper.ensemble.dev
spec:
  group: zookeeper.ensemble.dev
  names:
    categories:
    - zookeeper
    kind: ZooKeeperUser
    plural: zookeeperusers
    shortNames:
    - zkuser
    singular: zookeeperuser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Whether the login works
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Reason of the condition Ready
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - description: Node below which the user's nodes are
      jsonPath: .status.path
      name: Path
      type: string
    - description: How much of its fullest quota the user has used
      jsonPath: .status.usage.quotaPercent
      name: Quota%
      type: integer
    - description: Secret with everything that a client needs to connect
      jsonPath: .status.binding.name
      name: Secret
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A login to a shared ensemble, with nodes of its own.
        properties:
          spec:
            description: Login to an ensemble that teams share. Only `clusterRef`
              is required.
            properties:
              clusterRef:
                description: |-
                  The ensemble. Immutable. Its `spec.auth.userNamespaces` has to contain this resource's
                  namespace.
                properties:
                  name:
                    description: Name of the ZooKeeperCluster.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: Namespace of the ZooKeeperCluster. Defaults to the
                      namespace of this resource.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: clusterRef is immutable, because nodes are not moved. Set
                    it back, or create another ZooKeeperUser
                  rule: self == oldSelf
              grants:
                description: |-
                  Nodes of this user that other users may use, if their access lists allow it too. Defaults to
                  none.
                items:
                  description: Access of another user to a node and to all nodes below
                    it.
                  properties:
                    access:
                      description: |-
                        What the other user may do. Read: read and watch the nodes. ReadWrite: also change, create and
                        delete nodes, which count against this user's quota. Defaults to Read.
                      enum:
                      - Read
                      - ReadWrite
                      type: string
                    path:
                      description: The node as this user's clients see it, such as
                        `/public`. `/` grants all nodes.
                      maxLength: 256
                      pattern: ^(/|(/[^/]+)+)$
                      type: string
                    user:
                      description: |-
                        The other user: `<namespace>.<name>` of a ZooKeeperUser, or a name in the cluster's
                        `spec.auth.users`.
                      maxLength: 128
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._@-]*$
                      type: string
                  required:
                  - path
                  - user
                  type: object
                maxItems: 16
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              kerberosPrincipals:
                description: |-
                  Kerberos principals that log in as this user, such as `hbase/*@EXAMPLE.COM` for all hosts. The
                  cluster's `spec.auth.kerberos.namespacePrincipals` has to allow them. Defaults to none.
                items:
                  maxLength: 256
                  pattern: ^[^/@* ]+(/([*]|[^/@* ]+))?@[^/@* ]+$
                  type: string
                maxItems: 16
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              metadata:
                description: Labels and annotations of the user's Secret.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    nullable: true
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    nullable: true
                    type: object
                type: object
              quota:
                description: |-
                  Limits for the user's nodes and requests. A change restarts no member. The cluster's
                  `spec.auth.namespaceQuota` and `maxUserQuota` apply too. Defaults to none.
                nullable: true
                properties:
                  bytes:
                    description: |-
                      Size of all nodes with their paths and access lists, such as 100Mi. Defaults to the limit of
                      the namespace.
                    nullable: true
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write the size as a Kubernetes quantity above zero,
                        such as 10Gi
                      rule: 'type(self) == int ? self > 0 : isQuantity(self) && quantity(self).isGreaterThan(quantity(''0''))'
                  bytesPerSecond:
                    description: |-
                      Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
                      limit.
                    nullable: true
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write the size as a Kubernetes quantity above zero,
                        such as 10Gi
                      rule: 'type(self) == int ? self > 0 : isQuantity(self) && quantity(self).isGreaterThan(quantity(''0''))'
                  nodes:
                    description: Number of nodes, including the user's own node. Defaults
                      to no limit.
                    format: int64
                    minimum: 1
                    nullable: true
                    type: integer
                  requestsPerSecond:
                    description: Requests that each member accepts per second. Defaults
                      to no limit.
                    format: int64
                    minimum: 1
                    nullable: true
                    type: integer
                type: object
            required:
            - clusterRef
            type: object
          status:
            default:
              observedGeneration: -1
            description: Observed state of the login.
            properties:
              binding:
                description: Secret with everything that a client needs to connect.
                properties:
                  name:
                    description: Name of the Secret.
                    type: string
                required:
                - name
                type: object
              conditions:
                description: 'Ready: the Secret, the node and its quota are as the
                  spec says. Degraded: a quota is almost used.'
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition
                        transitioned from one status to another. This should be when
                        the underlying condition changed.  If that is not known, then
                        using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating
                        details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation
                        that the condition was set based upon. For instance, if .metadata.generation
                        is currently 12, but the .status.conditions[x].observedGeneration
                        is 9, the condition is out of date with respect to the current
                        state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating
                        the reason for the condition's last transition. Producers
                        of specific condition types may define expected values and
                        meanings for this field, and whether the values are considered
                        a guaranteed API. The value should be a CamelCase string.
                        This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              observedGeneration:
                description: Generation of the resource that this status describes.
                format: int64
                type: integer
              path:
                description: |-
                  Node below which the user's nodes are. It is part of the connect strings, so that clients
                  see it as `/`.
                type: string
              usage:
                description: What the user stores. It is updated about every ten minutes,
                  and when a quota is almost used.
                properties:
                  bytes:
                    description: Their size.
                    format: int64
                    type: integer
                  namespaceBytes:
                    description: Size of the nodes of all users of the namespace,
                      including former ones.
                    format: int64
                    type: integer
                  nodes:
                    description: Number of the user's nodes.
                    format: int64
                    type: integer
                  quotaPercent:
                    description: Share of its limit, for whichever of these three
                      is nearest to that.
                    format: int64
                    type: integer
                  time:
                    description: When this was read.
                    format: date-time
                    type: string
                required:
                - bytes
                - namespaceBytes
                - nodes
                - quotaPercent
                - time
                type: object
            type: object
        required:
        - spec
        title: ZooKeeperUser
        type: object
        x-kubernetes-validations:
        - message: 'choose a name of at most 63 lower-case letters, digits and ''-'':
            it becomes part of the user''s name and of the names of nodes'
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: zookeeperbackups.zookeeper.ensemble.dev
spec:
  group: zookeeper.ensemble.dev
  names:
    categories:
    - zookeeper
    kind: ZooKeeperBackup
    plural: zookeeperbackups
    shortNames:
    - zkbackup
    singular: zookeeperbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Name of the ZooKeeperCluster
      jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - description: Progress of the backup
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - description: Last transaction in the backup
      jsonPath: .status.zxid
      name: Zxid
      type: string
    - description: Size of the snapshot
      jsonPath: .status.sizeBytes
      name: Bytes
      type: integer
    - description: End of the backup
      jsonPath: .status.completionTime
      name: Completed
      type: date
    - description: Why the backup waits or failed
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A snapshot on demand in the archive of an ensemble.
        properties:
          spec:
            description: |-
              Request to archive a snapshot now. The archive records the name, so a later resource of the same
              name stands for the same moment. The snapshot stays until `kubectl zk archive delete-backup`.
            properties:
              clusterRef:
                description: A ZooKeeperCluster with `spec.backup`, in the same namespace.
                  Immutable.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: clusterRef is immutable. Set it back, or create another
                    ZooKeeperBackup
                  rule: self == oldSelf
            required:
            - clusterRef
            type: object
          status:
            default:
              observedGeneration: -1
            description: Observed state of the backup.
            properties:
              archive:
                description: The archive that contains the backup.
                properties:
                  credentialsSecretRef:
                    description: |-
                      Secret in the same namespace with keys such as `AWS_ACCESS_KEY_ID`, and `ca.crt` for a private
                      authority. New content restarts no member. Defaults to the identity of the pod.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  encryptionKeySecretRef:
                    description: |-
                      Entry of a Secret (by default `key`) that encrypts the archive. Without that key, the archive
                      cannot be restored.
                    properties:
                      key:
                        description: Key of the entry.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: Address of the storage service, such as `https://minio.storage:9000`.
                      Defaults to the cloud's.
                    maxLength: 512
                    minLength: 1
                    type: string
                  region:
                    description: Region of an S3 bucket.
                    maxLength: 63
                    minLength: 1
                    type: string
                  url:
                    description: 'Bucket and path: `s3://bucket/path`, `gs://bucket/path`
                      or `az://container/path`.'
                    maxLength: 512
                    type: string
                    x-kubernetes-validations:
                    - message: write url as s3://bucket/path, gs://bucket/path or
                        az://container/path, with letters, digits, '.', '_' and '-'
                      rule: self.matches('^(s3|gs|az):/(/[-._A-Za-z0-9]+)+/?$')
                  volumeClaimRef:
                    description: |-
                      PersistentVolumeClaim in the same namespace that contains the archive. All members mount a
                      destination, so it needs the access mode ReadWriteMany.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set either url or volumeClaimRef; endpoint, region and
                    credentialsSecretRef need url
                  rule: 'has(self.volumeClaimRef) ? !(has(self.url) || has(self.endpoint)
                    || has(self.region) || has(self.credentialsSecretRef)) : has(self.url)'
              completionTime:
                description: Time at which the backup was completed.
                format: date-time
                type: string
              conditions:
                description: |-
                  Ready: the snapshot is in the archive. Its reason is Pending, Running, Completed or Failed.
                  A completed backup fails if the archive loses it. Stalled: the backup has failed.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition
                        transitioned from one status to another. This should be when
                        the underlying condition changed.  If that is not known, then
                        using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating
                        details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation
                        that the condition was set based upon. For instance, if .metadata.generation
                        is currently 12, but the .status.conditions[x].observedGeneration
                        is 9, the condition is out of date with respect to the current
                        state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating
                        the reason for the condition's last transition. Producers
                        of specific condition types may define expected values and
                        meanings for this field, and whether the values are considered
                        a guaranteed API. The value should be a CamelCase string.
                        This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              member:
                description: Pod of the member that takes the snapshot.
                type: string
              observedGeneration:
                description: Generation of the resource that this status describes.
                format: int64
                type: integer
              restorableFrom:
                description: Earliest time that the archive could restore when the
                  backup was completed.
                format: date-time
                type: string
              restorableTo:
                description: Latest time that the backup covers.
                format: date-time
                type: string
              sizeBytes:
                description: Size of the snapshot in the archive.
                format: int64
                type: integer
              startTime:
                description: Time at which the member began the backup.
                format: date-time
                type: string
              zxid:
                description: 'Last transaction in the backup: the value for `restoreFrom.at`.'
                type: string
            type: object
        required:
        - spec
        title: ZooKeeperBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: config.zookeeper.ensemble.dev
spec:
  matchConditions:
  - expression: object.spec.?config.orValue(null) != null && (oldObject == null ||
      !has(oldObject.spec.config) || oldObject.spec.config != object.spec.config)
    name: config-changed
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.ensemble.dev
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperclusters
      scope: '*'
  validations:
  - expression: object.spec.config.all(key, type(object.spec.config[key]) != list
      && type(object.spec.config[key]) != map && size(string(object.spec.config[key]))
      <= 1024 && !string(object.spec.config[key]).matches(r'[\n\r\\]'))
    message: a zoo.cfg value is one line without a backslash, of at most 1024 characters
  - expression: object.spec.config.all(key, key.matches('^[-._A-Za-z0-9]+$'))
    message: write the keys of config with letters, digits, '.', '_' and '-'
  - expression: object.spec.config.all(key, !(key.lowerAscii() in ['digestauthenticationprovider.digestalg',
      'digestauthenticationprovider.superdigest', 'digestauthenticationprovider.superdigestfile',
      'x509authenticationprovider.usersonly', 'admin.enableserver', 'admin.serveraddress',
      'admin.serverport', 'archive.allowunencrypted', 'archive.credentialsdir', 'archive.encryptionkeyfile',
      'archive.endpoint', 'archive.region', 'archive.retaincount', 'archive.retaindays',
      'archive.sealedfile', 'archive.standby', 'archive.url', 'clientport', 'clientportaddress',
      'datadir', 'datalogdir', 'db.autocreate', 'dynamicconfigfile', 'electionalg',
      'enforce.auth.enabled', 'enforce.auth.schemes', 'java.security.auth.login.config',
      'java.security.krb5.realm', 'kerberos.memberpattern', 'kerberos.ownerprincipals',
      'kerberos.removehostfromprincipal', 'kerberos.removerealmfromprincipal', 'loglevel',
      'metricsprovider.classname', 'metricsprovider.httphost', 'metricsprovider.httpport',
      'peertype', 'quorumlistenonallips', 'reconfigenabled', 'sasl.serverconfig',
      'sasl.usersfile', 'security.auth_to_local', 'sessionrequireclientsaslauth',
      'skipreconfigacl', 'standaloneenabled']))
    message: 'remove this key from config: the operator sets directories, ports, quorumListenOnAllIPs,
      standaloneEnabled, reconfigEnabled, dynamicConfigFile, db.autocreate, the AdminServer
      and the metrics provider. The superuser, users, Kerberos and required logins
      are set in auth, the archive in backup, the log level in logLevel'
  - expression: object.spec.config.all(key, !(key.lowerAscii() in ['admin.forcehttps',
      'admin.needclientauth', 'admin.portunification', 'admin.superuser', 'admin.trustloopback',
      'client.portunification', 'client.requiretls', 'portunification', 'secureclientport',
      'secureclientportaddress', 'sslquorum', 'client.certreload', 'sslquorumreloadcertfiles']))
      && object.spec.config.all(key, !['ssl.'].exists(prefix, key.lowerAscii().startsWith(prefix)))
    message: 'remove this TLS key from config: the operator sets up TLS; spec.tls
      has its options'
  - expression: object.spec.config.all(key, !['sasl.user.', 'saslauthenticationprovider.superpassword'].exists(prefix,
      key.lowerAscii().startsWith(prefix)))
    message: 'remove the password from config, where everyone can read it: put it
      into a Secret, and name that Secret in auth.users'
  - expression: object.spec.config.all(key, !['zookeeper.'].exists(prefix, key.lowerAscii().startsWith(prefix)))
    message: 'write the key without ''zookeeper.'': zoo.cfg has snapCount, not zookeeper.snapCount.
      Two spellings of one key could contradict each other'
  - expression: object.spec.config.all(key, !['server.', 'group.', 'weight.', 'quorum.auth.'].exists(prefix,
      key.lowerAscii().startsWith(prefix)))
    message: 'remove server.N, group.N and weight.N from config: the operator sets
      the members, from replicas'
  - expression: object.spec.config.all(key, key in ['autopurge.purgeInterval', 'autopurge.snapRetainCount',
      '4lw.commands.whitelist', 'cnxTimeout', 'forceSync', 'globalOutstandingLimit',
      'initLimit', 'leaderServes', 'localSessionsEnabled', 'localSessionsUpgradingEnabled',
      'maxClientCnxns', 'maxCnxns', 'maxSessionTimeout', 'minSessionTimeout', 'preAllocSize',
      'skipACL', 'snapCount', 'syncEnabled', 'syncLimit', 'tickTime'] || !(key.lowerAscii()
      in ['autopurge.purgeinterval', 'autopurge.snapretaincount', '4lw.commands.whitelist',
      'cnxtimeout', 'forcesync', 'globaloutstandinglimit', 'initlimit', 'leaderserves',
      'localsessionsenabled', 'localsessionsupgradingenabled', 'maxclientcnxns', 'maxcnxns',
      'maxsessiontimeout', 'minsessiontimeout', 'preallocsize', 'skipacl', 'snapcount',
      'syncenabled', 'synclimit', 'ticktime']))
    message: 'zoo.cfg keys are case-sensitive: write tickTime, not ticktime. Two spellings
      of one key could contradict each other'
  - expression: object.spec.config.all(key, key.lowerAscii() != 'skipacl' || string(object.spec.config[key]).lowerAscii()
      in ['no', 'false'])
    message: 'remove skipACL from config: this value lets every client read, change
      and delete every node, whatever its ACL says'
  - expression: object.spec.config.all(key, key.lowerAscii() != 'forcesync' || string(object.spec.config[key]).lowerAscii()
      in ['yes', 'true'])
    message: 'remove forceSync from config: with this value the server acknowledges
      writes before they are on disk, and a power failure loses them'
  - expression: object.spec.config.all(key, key.lowerAscii() != 'allowsaslfailedclients'
      || string(object.spec.config[key]).lowerAscii() in ['false'])
    message: 'remove allowSaslFailedClients from config: this value gives access to
      clients with a wrong password'
  - expression: object.spec.config.all(key, key.lowerAscii() != 'digestauthenticationprovider.enabled'
      || string(object.spec.config[key]).lowerAscii() in ['true'])
    message: 'remove DigestAuthenticationProvider.enabled from config: with this value
      the operator cannot log in as the superuser to change the membership'
  - expression: '!(''tickTime'' in object.spec.config) || (string(object.spec.config[''tickTime'']).matches(''^[0-9]{1,9}$'')
      && int(object.spec.config[''tickTime'']) >= 100 && int(object.spec.config[''tickTime''])
      <= 60000)'
    message: 'config.tickTime must be a whole number from 100 to 60000: it is the
      length of a tick in milliseconds, the unit of all timeouts'
  - expression: '!(''initLimit'' in object.spec.config) || (string(object.spec.config[''initLimit'']).matches(''^[0-9]{1,9}$'')
      && int(object.spec.config[''initLimit'']) >= 1 && int(object.spec.config[''initLimit''])
      <= 10000)'
    message: 'config.initLimit must be a whole number from 1 to 10000: it is how many
      ticks a member may take to synchronise with the leader'
  - expression: '!(''syncLimit'' in object.spec.config) || (string(object.spec.config[''syncLimit'']).matches(''^[0-9]{1,9}$'')
      && int(object.spec.config[''syncLimit'']) >= 1 && int(object.spec.config[''syncLimit''])
      <= 10000)'
    message: 'config.syncLimit must be a whole number from 1 to 10000: it is how many
      ticks a member may lag behind the leader'
  - expression: '!(''autopurge.snapRetainCount'' in object.spec.config) || string(object.spec.config[''autopurge.snapRetainCount'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.autopurge.snapRetainCount must be a whole number, without a unit
  - expression: '!(''cnxTimeout'' in object.spec.config) || string(object.spec.config[''cnxTimeout'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.cnxTimeout must be a whole number, without a unit
  - expression: '!(''globalOutstandingLimit'' in object.spec.config) || string(object.spec.config[''globalOutstandingLimit'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.globalOutstandingLimit must be a whole number, without a unit
  - expression: '!(''jute.maxbuffer'' in object.spec.config) || string(object.spec.config[''jute.maxbuffer'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.jute.maxbuffer must be a whole number, without a unit
  - expression: '!(''maxClientCnxns'' in object.spec.config) || string(object.spec.config[''maxClientCnxns'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.maxClientCnxns must be a whole number, without a unit
  - expression: '!(''maxCnxns'' in object.spec.config) || string(object.spec.config[''maxCnxns'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.maxCnxns must be a whole number, without a unit
  - expression: '!(''maxSessionTimeout'' in object.spec.config) || string(object.spec.config[''maxSessionTimeout'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.maxSessionTimeout must be a whole number, without a unit
  - expression: '!(''minSessionTimeout'' in object.spec.config) || string(object.spec.config[''minSessionTimeout'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.minSessionTimeout must be a whole number, without a unit
  - expression: '!(''preAllocSize'' in object.spec.config) || string(object.spec.config[''preAllocSize'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.preAllocSize must be a whole number, without a unit
  - expression: '!(''snapCount'' in object.spec.config) || string(object.spec.config[''snapCount'']).matches(''^
      *[-+]?([0-9]+|(0[xX]|#)[0-9a-fA-F]+) *$'')'
    message: config.snapCount must be a whole number, without a unit
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: objects.zookeeper.ensemble.dev
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.ensemble.dev
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperclusters
      scope: '*'
  validations:
  - expression: object.spec.?compatibility.?podLabels.orValue(null) == null || (oldObject
      != null && object.spec.?compatibility.?podLabels.orValue(null) == oldObject.spec.?compatibility.?podLabels.orValue(null))
      || object.spec.?compatibility.?podLabels.orValue(null).all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?compatibility.?podLabels.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of compatibility.podLabels with at most 63
      letters, digits, '-', '_' and '.', which begin and end with a letter or a digit.
      A key may have a lower-case prefix such as example.com/
  - expression: object.spec.?metadata.?annotations.orValue(null) == null || (oldObject
      != null && object.spec.?metadata.?annotations.orValue(null) == oldObject.spec.?metadata.?annotations.orValue(null))
      || object.spec.?metadata.?annotations.orValue(null).all(key, key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of metadata.annotations with at most 63 letters, digits,
      '-', '_' and '.', which begin and end with a letter or a digit. A key may have
      a lower-case prefix such as example.com/
  - expression: object.spec.?metadata.?labels.orValue(null) == null || (oldObject
      != null && object.spec.?metadata.?labels.orValue(null) == oldObject.spec.?metadata.?labels.orValue(null))
      || object.spec.?metadata.?labels.orValue(null).all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?metadata.?labels.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of metadata.labels with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?observers.?pod.?annotations.orValue(null) == null ||
      (oldObject != null && object.spec.?observers.?pod.?annotations.orValue(null)
      == oldObject.spec.?observers.?pod.?annotations.orValue(null)) || object.spec.?observers.?pod.?annotations.orValue(null).all(key,
      key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of observers.pod.annotations with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?observers.?pod.?labels.orValue(null) == null || (oldObject
      != null && object.spec.?observers.?pod.?labels.orValue(null) == oldObject.spec.?observers.?pod.?labels.orValue(null))
      || object.spec.?observers.?pod.?labels.orValue(null).all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?observers.?pod.?labels.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of observers.pod.labels with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?observers.?pod.?nodeSelector.orValue(null) == null ||
      (oldObject != null && object.spec.?observers.?pod.?nodeSelector.orValue(null)
      == oldObject.spec.?observers.?pod.?nodeSelector.orValue(null)) || object.spec.?observers.?pod.?nodeSelector.orValue(null).all(key,
      key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?observers.?pod.?nodeSelector.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of observers.pod.nodeSelector with at most
      63 letters, digits, '-', '_' and '.', which begin and end with a letter or a
      digit. A key may have a lower-case prefix such as example.com/
  - expression: object.spec.?pod.?annotations.orValue(null) == null || (oldObject
      != null && object.spec.?pod.?annotations.orValue(null) == oldObject.spec.?pod.?annotations.orValue(null))
      || object.spec.?pod.?annotations.orValue(null).all(key, key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of pod.annotations with at most 63 letters, digits, '-',
      '_' and '.', which begin and end with a letter or a digit. A key may have a
      lower-case prefix such as example.com/
  - expression: object.spec.?pod.?labels.orValue(null) == null || (oldObject != null
      && object.spec.?pod.?labels.orValue(null) == oldObject.spec.?pod.?labels.orValue(null))
      || object.spec.?pod.?labels.orValue(null).all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?pod.?labels.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of pod.labels with at most 63 letters, digits,
      '-', '_' and '.', which begin and end with a letter or a digit. A key may have
      a lower-case prefix such as example.com/
  - expression: object.spec.?pod.?nodeSelector.orValue(null) == null || (oldObject
      != null && object.spec.?pod.?nodeSelector.orValue(null) == oldObject.spec.?pod.?nodeSelector.orValue(null))
      || object.spec.?pod.?nodeSelector.orValue(null).all(key, key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$')
      && object.spec.?pod.?nodeSelector.orValue(null)[key].matches('^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$'))
    message: write the keys and values of pod.nodeSelector with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?services.?alias.?annotations.orValue(null) == null ||
      (oldObject != null && object.spec.?services.?alias.?annotations.orValue(null)
      == oldObject.spec.?services.?alias.?annotations.orValue(null)) || object.spec.?services.?alias.?annotations.orValue(null).all(key,
      key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of services.alias.annotations with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?services.?client.?annotations.orValue(null) == null ||
      (oldObject != null && object.spec.?services.?client.?annotations.orValue(null)
      == oldObject.spec.?services.?client.?annotations.orValue(null)) || object.spec.?services.?client.?annotations.orValue(null).all(key,
      key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of services.client.annotations with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?services.?members.?annotations.orValue(null) == null
      || (oldObject != null && object.spec.?services.?members.?annotations.orValue(null)
      == oldObject.spec.?services.?members.?annotations.orValue(null)) || object.spec.?services.?members.?annotations.orValue(null).all(key,
      key.lowerAscii().matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
    message: write the keys of services.members.annotations with at most 63 letters,
      digits, '-', '_' and '.', which begin and end with a letter or a digit. A key
      may have a lower-case prefix such as example.com/
  - expression: object.spec.?pod.?resources.?limits.?memory.orValue(null) == null
      || !quantity(string(object.spec.?pod.?resources.?limits.?memory.orValue(null))).isLessThan(quantity(string('1Mi')))
    message: 'write pod.resources.limits.memory with a unit such as Mi: 512m is half
      a byte'
  - expression: object.spec.?pod.?resources.?requests.?memory.orValue(null) == null
      || object.spec.?pod.?resources.?limits.?memory.orValue(null) == null || !quantity(string(object.spec.?pod.?resources.?limits.?memory.orValue(null))).isLessThan(quantity(string(object.spec.?pod.?resources.?requests.?memory.orValue(null))))
    message: set the request for memory in pod.resources to at most its limit
  - expression: object.spec.?pod.?resources.?requests.?cpu.orValue(null) == null ||
      object.spec.?pod.?resources.?limits.?cpu.orValue(null) == null || !quantity(string(object.spec.?pod.?resources.?limits.?cpu.orValue(null))).isLessThan(quantity(string(object.spec.?pod.?resources.?requests.?cpu.orValue(null))))
    message: set the request for cpu in pod.resources to at most its limit
  - expression: object.spec.?observers.?pod.?resources.?limits.?memory.orValue(null)
      == null || !quantity(string(object.spec.?observers.?pod.?resources.?limits.?memory.orValue(null))).isLessThan(quantity(string('1Mi')))
    message: 'write observers.pod.resources.limits.memory with a unit such as Mi:
      512m is half a byte'
  - expression: object.spec.?observers.?pod.?resources.?requests.?memory.orValue(null)
      == null || object.spec.?observers.?pod.?resources.?limits.?memory.orValue(null)
      == null || !quantity(string(object.spec.?observers.?pod.?resources.?limits.?memory.orValue(null))).isLessThan(quantity(string(object.spec.?observers.?pod.?resources.?requests.?memory.orValue(null))))
    message: set the request for memory in observers.pod.resources to at most its
      limit
  - expression: object.spec.?observers.?pod.?resources.?requests.?cpu.orValue(null)
      == null || object.spec.?observers.?pod.?resources.?limits.?cpu.orValue(null)
      == null || !quantity(string(object.spec.?observers.?pod.?resources.?limits.?cpu.orValue(null))).isLessThan(quantity(string(object.spec.?observers.?pod.?resources.?requests.?cpu.orValue(null))))
    message: set the request for cpu in observers.pod.resources to at most its limit
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: deletions.zookeeper.ensemble.dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: zookeeper.ensemble.dev/needed-by
        operator: Exists
    resourceRules:
    - apiGroups:
      - ""
      - apps
      - networking.k8s.io
      - policy
      apiVersions:
      - v1
      operations:
      - DELETE
      resources:
      - configmaps
      - networkpolicies
      - poddisruptionbudgets
      - secrets
      - serviceaccounts
      - services
      - statefulsets
      scope: Namespaced
  paramKind:
    apiVersion: zookeeper.ensemble.dev/v1beta1
    kind: ZooKeeperCluster
  validations:
  - expression: oldObject.metadata.labels['zookeeper.ensemble.dev/needed-by'] != params.metadata.name
      || has(params.metadata.deletionTimestamp) || has(namespaceObject.metadata.deletionTimestamp)
      || has(request.options.preconditions) || (request.kind.kind == 'StatefulSet'
      && has(request.options.propagationPolicy) && request.options.propagationPolicy
      == 'Orphan')
    message: an adopted ZooKeeperCluster uses this object. To make Helm forget the
      release, delete its Secrets with the label owner=helm. To delete the object
      anyway, remove its label zookeeper.ensemble.dev/needed-by
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperclusters.zookeeper.ensemble.dev
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.ensemble.dev
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperclusters
      scope: '*'
  validations:
  - expression: size(variables.create_certificates) == 0 || authorizer.group('cert-manager.io').resource('certificates').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_certificates.join('',
      '') + '', you need the right to create certificates.cert-manager.io in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_configmaps) == 0 || authorizer.group('').resource('configmaps').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_configmaps.join('',
      '') + '', you need the right to create configmaps in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_networkpolicies) == 0 || authorizer.group('networking.k8s.io').resource('networkpolicies').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_networkpolicies.join('',
      '') + '', you need the right to create networkpolicies.networking.k8s.io in
      the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_poddisruptionbudgets) == 0 || authorizer.group('policy').resource('poddisruptionbudgets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_poddisruptionbudgets.join('',
      '') + '', you need the right to create poddisruptionbudgets.policy in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_secrets.join('',
      '') + '', you need the right to create secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_serviceaccounts) == 0 || authorizer.group('').resource('serviceaccounts').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_serviceaccounts.join('',
      '') + '', you need the right to create serviceaccounts in the namespace '' +
      request.namespace'
    reason: Forbidden
  - expression: size(variables.create_services) == 0 || authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_services.join('',
      '') + '', you need the right to create services in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_statefulsets) == 0 || authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_statefulsets.join('',
      '') + '', you need the right to create statefulsets.apps in the namespace ''
      + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_persistentvolumeclaims) == 0 || authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_persistentvolumeclaims.join('',
      '') + '', you need the right to delete persistentvolumeclaims in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_secrets.join('',
      '') + '', you need the right to delete secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_statefulsets) == 0 || authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_statefulsets.join('',
      '') + '', you need the right to delete statefulsets.apps in the namespace ''
      + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_zookeeperclusters) == 0 || authorizer.group('zookeeper.ensemble.dev').resource('zookeeperclusters').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_zookeeperclusters.join('',
      '') + '', you need the right to delete zookeeperclusters.zookeeper.ensemble.dev
      in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.get_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()
    messageExpression: '''to set or change '' + variables.get_secrets.join('', '')
      + '', you need the right to get secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_configmaps) == 0 || authorizer.group('').resource('configmaps').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_configmaps.join('',
      '') + '', you need the right to patch configmaps in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_networkpolicies) == 0 || authorizer.group('networking.k8s.io').resource('networkpolicies').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_networkpolicies.join('',
      '') + '', you need the right to patch networkpolicies.networking.k8s.io in the
      namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_persistentvolumeclaims) == 0 || authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_persistentvolumeclaims.join('',
      '') + '', you need the right to patch persistentvolumeclaims in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_poddisruptionbudgets) == 0 || authorizer.group('policy').resource('poddisruptionbudgets').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_poddisruptionbudgets.join('',
      '') + '', you need the right to patch poddisruptionbudgets.policy in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_pods) == 0 || authorizer.group('').resource('pods').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_pods.join('', '')
      + '', you need the right to patch pods in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_secrets.join('', '')
      + '', you need the right to patch secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_serviceaccounts) == 0 || authorizer.group('').resource('serviceaccounts').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_serviceaccounts.join('',
      '') + '', you need the right to patch serviceaccounts in the namespace '' +
      request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_services) == 0 || authorizer.group('').resource('services').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_services.join('',
      '') + '', you need the right to patch services in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.patch_statefulsets) == 0 || authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('patch').allowed()
    messageExpression: '''to set or change '' + variables.patch_statefulsets.join('',
      '') + '', you need the right to patch statefulsets.apps in the namespace ''
      + request.namespace'
    reason: Forbidden
  variables:
  - expression: 'oldObject == null ? dyn({}) : oldObject'
    name: old
  - expression: |-
      [
      object.?spec.?tls.?clients.?issuerRef.orValue(null) != null && object.?spec.?tls.?clients.?issuerRef.orValue(null) != variables.old.?spec.?tls.?clients.?issuerRef.orValue(null) ? 'spec.tls.clients.issuerRef' : '',
      object.?spec.?tls.?clients.?issuerRef.orValue(null) != null && object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : '',
      object.?spec.?tls.?clients.?issuerRef.orValue(null) != null && object.?spec.?overrides.?clientService.orValue(null) != variables.old.?spec.?overrides.?clientService.orValue(null) ? 'spec.overrides.clientService' : '',
      object.?spec.?tls.?clients.?issuerRef.orValue(null) != null && object.?spec.?overrides.?memberService.orValue(null) != variables.old.?spec.?overrides.?memberService.orValue(null) ? 'spec.overrides.memberService' : '',
      object.?spec.?tls.?clients.?issuerRef.orValue(null) != null && object.?spec.?services.orValue(null) != variables.old.?spec.?services.orValue(null) ? 'spec.services' : ''
      ].filter(field, field != '')
    name: create_certificates
  - expression: |-
      [
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : ''
      ].filter(field, field != '')
    name: create_configmaps
  - expression: |-
      [
      object.?spec.?networkPolicy.orValue(null) != variables.old.?spec.?networkPolicy.orValue(null) ? 'spec.networkPolicy' : ''
      ].filter(field, field != '')
    name: create_networkpolicies
  - expression: |-
      [
      object.?spec.?overrides.?podDisruptionBudget.orValue(null) != variables.old.?spec.?overrides.?podDisruptionBudget.orValue(null) ? 'spec.overrides.podDisruptionBudget' : ''
      ].filter(field, field != '')
    name: create_poddisruptionbudgets
  - expression: |-
      [
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/prepare-authority'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/prepare-authority'].orValue(null) ? 'zookeeper.ensemble.dev/prepare-authority' : '',
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/rotate-authorities'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/rotate-authorities'].orValue(null) ? 'zookeeper.ensemble.dev/rotate-authorities' : '',
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : ''
      ].filter(field, field != '')
    name: create_secrets
  - expression: |-
      [
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : '',
      object.?spec.?overrides.?serviceAccount.orValue(null) != variables.old.?spec.?overrides.?serviceAccount.orValue(null) ? 'spec.overrides.serviceAccount' : ''
      ].filter(field, field != '')
    name: create_serviceaccounts
  - expression: |-
      [
      object.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) != variables.old.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) ? 'zookeeper.ensemble.dev/serves' : '',
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : '',
      object.?spec.?overrides.?clientService.orValue(null) != variables.old.?spec.?overrides.?clientService.orValue(null) ? 'spec.overrides.clientService' : '',
      object.?spec.?overrides.?headlessService.orValue(null) != variables.old.?spec.?overrides.?headlessService.orValue(null) ? 'spec.overrides.headlessService' : '',
      object.?spec.?overrides.?memberService.orValue(null) != variables.old.?spec.?overrides.?memberService.orValue(null) ? 'spec.overrides.memberService' : '',
      object.?spec.?overrides.?observerService.orValue(null) != variables.old.?spec.?overrides.?observerService.orValue(null) ? 'spec.overrides.observerService' : '',
      object.?spec.?services.orValue(null) != variables.old.?spec.?services.orValue(null) ? 'spec.services' : ''
      ].filter(field, field != '')
    name: create_services
  - expression: |-
      [
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/allow-version-change'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/allow-version-change'].orValue(null) ? 'zookeeper.ensemble.dev/allow-version-change' : '',
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/operator'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/operator'].orValue(null) ? 'zookeeper.ensemble.dev/operator' : '',
      object.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) != variables.old.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) ? 'zookeeper.ensemble.dev/serves' : '',
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : '',
      object.?spec.?backup.?allowUnencrypted.orValue(null) != variables.old.?spec.?backup.?allowUnencrypted.orValue(null) ? 'spec.backup.allowUnencrypted' : '',
      object.?spec.?backup.?destination.orValue(null) != variables.old.?spec.?backup.?destination.orValue(null) ? 'spec.backup.destination' : '',
      object.?spec.?backup.?restoreBranch.orValue(null) != variables.old.?spec.?backup.?restoreBranch.orValue(null) ? 'spec.backup.restoreBranch' : '',
      object.?spec.?backup.?restorePolicy.orValue(null) != variables.old.?spec.?backup.?restorePolicy.orValue(null) ? 'spec.backup.restorePolicy' : '',
      object.?spec.?backup.?retention.orValue(null) != variables.old.?spec.?backup.?retention.orValue(null) ? 'spec.backup.retention' : '',
      object.?spec.?backup.?sealingKeySecretRef.orValue(null) != variables.old.?spec.?backup.?sealingKeySecretRef.orValue(null) ? 'spec.backup.sealingKeySecretRef' : '',
      object.?spec.?compatibility.orValue(null) != variables.old.?spec.?compatibility.orValue(null) ? 'spec.compatibility' : '',
      object.?spec.?config.orValue(null) != variables.old.?spec.?config.orValue(null) ? 'spec.config' : '',
      object.?spec.?image.orValue(null) != variables.old.?spec.?image.orValue(null) ? 'spec.image' : '',
      object.?spec.?imagePullPolicy.orValue(null) != variables.old.?spec.?imagePullPolicy.orValue(null) ? 'spec.imagePullPolicy' : '',
      object.?spec.?imagePullSecrets.orValue(null) != variables.old.?spec.?imagePullSecrets.orValue(null) ? 'spec.imagePullSecrets' : '',
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : '',
      object.?spec.?observers.?pod.orValue(null) != variables.old.?spec.?observers.?pod.orValue(null) ? 'spec.observers.pod' : '',
      object.?spec.?observers.?storage.orValue(null) != variables.old.?spec.?observers.?storage.orValue(null) ? 'spec.observers.storage' : '',
      object.?spec.?overrides.?serviceAccount.orValue(null) != variables.old.?spec.?overrides.?serviceAccount.orValue(null) ? 'spec.overrides.serviceAccount' : '',
      object.?spec.?overrides.?statefulSet.orValue(null) != variables.old.?spec.?overrides.?statefulSet.orValue(null) ? 'spec.overrides.statefulSet' : '',
      object.?spec.?overrides.?volumeClaim.orValue(null) != variables.old.?spec.?overrides.?volumeClaim.orValue(null) ? 'spec.overrides.volumeClaim' : '',
      object.?spec.?pod.orValue(null) != variables.old.?spec.?pod.orValue(null) ? 'spec.pod' : '',
      object.?spec.?restoreFrom.orValue(null) != variables.old.?spec.?restoreFrom.orValue(null) ? 'spec.restoreFrom' : '',
      object.?spec.?storage.?data.?storageClassName.orValue(null) != variables.old.?spec.?storage.?data.?storageClassName.orValue(null) ? 'spec.storage.data.storageClassName' : '',
      object.?spec.?storage.?log.?storageClassName.orValue(null) != variables.old.?spec.?storage.?log.?storageClassName.orValue(null) ? 'spec.storage.log.storageClassName' : ''
      ].filter(field, field != '')
    name: create_statefulsets
  - expression: |-
      [
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/bootstrap'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/bootstrap'].orValue(null) ? 'zookeeper.ensemble.dev/bootstrap' : '',
      object.?metadata.?annotations[?'zookeeper.ensemble.dev/recover-quorum'].orValue(null) != variables.old.?metadata.?annotations[?'zookeeper.ensemble.dev/recover-quorum'].orValue(null) ? 'zookeeper.ensemble.dev/recover-quorum' : '',
      object.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) != variables.old.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) ? 'zookeeper.ensemble.dev/serves' : '',
      object.?spec.?storage.?retention.orValue(null) != variables.old.?spec.?storage.?retention.orValue(null) ? 'spec.storage.retention' : '',
      object.?spec.?storage.?mismatchPolicy.orValue(null) != variables.old.?spec.?storage.?mismatchPolicy.orValue(null) ? 'spec.storage.mismatchPolicy' : ''
      ].filter(field, field != '')
    name: delete_persistentvolumeclaims
  - expression: |-
      [
      object.?spec.?storage.?retention.orValue(null) != variables.old.?spec.?storage.?retention.orValue(null) ? 'spec.storage.retention' : ''
      ].filter(field, field != '')
    name: delete_secrets
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: delete_statefulsets
  - expression: |-
      [
      object.?metadata.?ownerReferences.orValue(null) != variables.old.?metadata.?ownerReferences.orValue(null) ? 'metadata.ownerReferences' : ''
      ].filter(field, field != '')
    name: delete_zookeeperclusters
  - expression: |-
      [
      object.?metadata.?name.orValue(null) != variables.old.?metadata.?name.orValue(null) ? 'metadata.name' : '',
      object.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) != variables.old.?metadata.?labels[?'zookeeper.ensemble.dev/serves'].orValue(null) ? 'zookeeper.ensemble.dev/serves' : '',
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : '',
      object.?spec.?auth.orValue(null) != variables.old.?spec.?auth.orValue(null) ? 'spec.auth' : '',
      object.?spec.?backup.?allowUnencrypted.orValue(null) != variables.old.?spec.?backup.?allowUnencrypted.orValue(null) ? 'spec.backup.allowUnencrypted' : '',
      object.?spec.?backup.?destination.orValue(null) != variables.old.?spec.?backup.?destination.orValue(null) ? 'spec.backup.destination' : '',
      object.?spec.?backup.?restoreBranch.orValue(null) != variables.old.?spec.?backup.?restoreBranch.orValue(null) ? 'spec.backup.restoreBranch' : '',
      object.?spec.?backup.?restorePolicy.orValue(null) != variables.old.?spec.?backup.?restorePolicy.orValue(null) ? 'spec.backup.restorePolicy' : '',
      object.?spec.?backup.?sealingKeySecretRef.orValue(null) != variables.old.?spec.?backup.?sealingKeySecretRef.orValue(null) ? 'spec.backup.sealingKeySecretRef' : '',
      object.?spec.?compatibility.orValue(null) != variables.old.?spec.?compatibility.orValue(null) ? 'spec.compatibility' : '',
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : '',
      object.?spec.?overrides.?clientService.orValue(null) != variables.old.?spec.?overrides.?clientService.orValue(null) ? 'spec.overrides.clientService' : '',
      object.?spec.?overrides.?memberService.orValue(null) != variables.old.?spec.?overrides.?memberService.orValue(null) ? 'spec.overrides.memberService' : '',
      object.?spec.?restoreFrom.orValue(null) != variables.old.?spec.?restoreFrom.orValue(null) ? 'spec.restoreFrom' : '',
      object.?spec.?services.orValue(null) != variables.old.?spec.?services.orValue(null) ? 'spec.services' : '',
      object.?spec.?tls.orValue(null) != variables.old.?spec.?tls.orValue(null) ? 'spec.tls' : ''
      ].filter(field, field != '')
    name: get_secrets
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_configmaps
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_networkpolicies
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_persistentvolumeclaims
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_poddisruptionbudgets
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_pods
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_secrets
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_serviceaccounts
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_services
  - expression: |-
      [
      object.?spec.?adopt.orValue(null) != variables.old.?spec.?adopt.orValue(null) ? 'spec.adopt' : ''
      ].filter(field, field != '')
    name: patch_statefulsets
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperusers.zookeeper.ensemble.dev
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.ensemble.dev
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperusers
      scope: '*'
  validations:
  - expression: size(variables.create_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_secrets.join('',
      '') + '', you need the right to create secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_zookeeperusers) == 0 || authorizer.group('zookeeper.ensemble.dev').resource('zookeeperusers').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_zookeeperusers.join('',
      '') + '', you need the right to delete zookeeperusers.zookeeper.ensemble.dev
      in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.get_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()
    messageExpression: '''to set or change '' + variables.get_secrets.join('', '')
      + '', you need the right to get secrets in the namespace '' + request.namespace'
    reason: Forbidden
  variables:
  - expression: 'oldObject == null ? dyn({}) : oldObject'
    name: old
  - expression: |-
      [
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : ''
      ].filter(field, field != '')
    name: create_secrets
  - expression: |-
      [
      object.?metadata.?ownerReferences.orValue(null) != variables.old.?metadata.?ownerReferences.orValue(null) ? 'metadata.ownerReferences' : ''
      ].filter(field, field != '')
    name: delete_zookeeperusers
  - expression: |-
      [
      object.?spec.?grants.orValue(null) != variables.old.?spec.?grants.orValue(null) ? 'spec.grants' : '',
      object.?spec.?kerberosPrincipals.orValue(null) != variables.old.?spec.?kerberosPrincipals.orValue(null) ? 'spec.kerberosPrincipals' : '',
      object.?spec.?metadata.orValue(null) != variables.old.?spec.?metadata.orValue(null) ? 'spec.metadata' : ''
      ].filter(field, field != '')
    name: get_secrets
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperbackups.zookeeper.ensemble.dev
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.ensemble.dev
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperbackups
      scope: '*'
  validations:
  - expression: size(variables.delete_zookeeperbackups) == 0 || authorizer.group('zookeeper.ensemble.dev').resource('zookeeperbackups').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_zookeeperbackups.join('',
      '') + '', you need the right to delete zookeeperbackups.zookeeper.ensemble.dev
      in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.get_zookeeperclusters) == 0 || authorizer.group('zookeeper.ensemble.dev').resource('zookeeperclusters').namespace(request.namespace).check('get').allowed()
    messageExpression: '''to set or change '' + variables.get_zookeeperclusters.join('',
      '') + '', you need the right to get zookeeperclusters.zookeeper.ensemble.dev
      in the namespace '' + request.namespace'
    reason: Forbidden
  variables:
  - expression: 'oldObject == null ? dyn({}) : oldObject'
    name: old
  - expression: |-
      [
      object.?metadata.?ownerReferences.orValue(null) != variables.old.?metadata.?ownerReferences.orValue(null) ? 'metadata.ownerReferences' : ''
      ].filter(field, field != '')
    name: delete_zookeeperbackups
  - expression: |-
      [
      object.?spec.?clusterRef.orValue(null) != variables.old.?spec.?clusterRef.orValue(null) ? 'spec.clusterRef' : ''
      ].filter(field, field != '')
    name: get_zookeeperclusters
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.pravega.zookeeper.ensemble.dev
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - zookeeper.pravega.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - zookeeperclusters
      scope: '*'
  validations:
  - expression: size(variables.create_configmaps) == 0 || authorizer.group('').resource('configmaps').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_configmaps.join('',
      '') + '', you need the right to create configmaps in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_secrets.join('',
      '') + '', you need the right to create secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_services) == 0 || authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_services.join('',
      '') + '', you need the right to create services in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.create_statefulsets) == 0 || authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('create').allowed()
    messageExpression: '''to set or change '' + variables.create_statefulsets.join('',
      '') + '', you need the right to create statefulsets.apps in the namespace ''
      + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_persistentvolumeclaims) == 0 || authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_persistentvolumeclaims.join('',
      '') + '', you need the right to delete persistentvolumeclaims in the namespace
      '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_secrets.join('',
      '') + '', you need the right to delete secrets in the namespace '' + request.namespace'
    reason: Forbidden
  - expression: size(variables.delete_statefulsets) == 0 || authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('delete').allowed()
    messageExpression: '''to set or change '' + variables.delete_statefulsets.join('',
      '') + '', you need the right to delete statefulsets.apps in the namespace ''
      + request.namespace'
    reason: Forbidden
  - expression: size(variables.get_secrets) == 0 || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()
    messageExpression: '''to set or change '' + variables.get_secrets.join('', '')
      + '', you need the right to get secrets in the namespace '' + request.namespace'
    reason: Forbidden
  variables:
  - expression: 'oldObject == null ? dyn({}) : oldObject'
    name: old
  - expression: |-
      [
      object.?spec.orValue(null) != variables.old.?spec.orValue(null) ? 'spec' : ''
      ].filter(field, field != '')
    name: create_configmaps
  - expression: |-
      [
      object.?spec.orValue(null) != variables.old.?spec.orValue(null) ? 'spec' : ''
      ].filter(field, field != '')
    name: create_secrets
  - expression: |-
      [
      object.?spec.orValue(null) != variables.old.?spec.orValue(null) ? 'spec' : ''
      ].filter(field, field != '')
    name: create_services
  - expression: |-
      [
      object.?metadata.?name.orValue(null) != variables.old.?metadata.?name.orValue(null) ? 'metadata.name' : '',
      object.?spec.orValue(null) != variables.old.?spec.orValue(null) ? 'spec' : ''
      ].filter(field, field != '')
    name: create_statefulsets
  - expression: |-
      [
      object.?spec.?persistence.?reclaimPolicy.orValue(null) != variables.old.?spec.?persistence.?reclaimPolicy.orValue(null) ? 'spec.persistence.reclaimPolicy' : ''
      ].filter(field, field != '')
    name: delete_persistentvolumeclaims
  - expression: |-
      [
      object.?spec.?persistence.?reclaimPolicy.orValue(null) != variables.old.?spec.?persistence.?reclaimPolicy.orValue(null) ? 'spec.persistence.reclaimPolicy' : ''
      ].filter(field, field != '')
    name: delete_secrets
  - expression: |-
      [
      object.?metadata.?ownerReferences.orValue(null) != variables.old.?metadata.?ownerReferences.orValue(null) ? 'metadata.ownerReferences' : ''
      ].filter(field, field != '')
    name: delete_statefulsets
  - expression: |-
      [
      object.?metadata.?name.orValue(null) != variables.old.?metadata.?name.orValue(null) ? 'metadata.name' : '',
      object.?spec.orValue(null) != variables.old.?spec.orValue(null) ? 'spec' : ''
      ].filter(field, field != '')
    name: get_secrets
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: config.zookeeper.ensemble.dev
spec:
  policyName: config.zookeeper.ensemble.dev
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: objects.zookeeper.ensemble.dev
spec:
  policyName: objects.zookeeper.ensemble.dev
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: deletions.zookeeper.ensemble.dev
spec:
  paramRef:
    parameterNotFoundAction: Allow
    selector: {}
  policyName: deletions.zookeeper.ensemble.dev
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperclusters.zookeeper.ensemble.dev
spec:
  policyName: rights.zookeeperclusters.zookeeper.ensemble.dev
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperusers.zookeeper.ensemble.dev
spec:
  policyName: rights.zookeeperusers.zookeeper.ensemble.dev
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
  name: rights.zookeeperbackups.zookeeper.ensemble.dev
spec:
  policyName: rights.zookeeperbackups.zookeeper.ensemble.dev
  validationActions:
  - Deny

