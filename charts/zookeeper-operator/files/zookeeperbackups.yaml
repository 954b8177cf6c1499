# Printed by `zookeeper-operator crd` from the types in src/crd; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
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
      jsonPath: .spec.cluster
      name: Cluster
      type: string
    - description: Progress of the backup
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: Last transaction in the backup
      jsonPath: .status.zxid
      name: Zxid
      type: string
    - description: Size of the snapshot
      jsonPath: .status.sizeBytes
      name: Bytes
      type: integer
    - description: Time that the backup took
      jsonPath: .status.duration
      name: Duration
      type: string
    - description: Why the backup waits or failed
      jsonPath: .status.message
      name: Message
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A snapshot on demand in the archive of an ensemble.
        properties:
          spec:
            description: Request to archive a snapshot now.
            properties:
              cluster:
                description: Name of a ZooKeeperCluster with `spec.backup`, in the same namespace. Immutable.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: cluster is immutable. Set it back, or create another ZooKeeperBackup
                  rule: self == oldSelf
            required:
            - cluster
            type: object
          status:
            description: Observed state of the backup.
            nullable: true
            properties:
              duration:
                description: Time that the backup took, such as `1.5s`.
                nullable: true
                type: string
              member:
                description: Pod of the member that takes the snapshot.
                nullable: true
                type: string
              message:
                description: Why the backup waits or failed.
                nullable: true
                type: string
              phase:
                description: Pending, Running, Completed or Failed. The last two are final.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                type: string
              restorableFrom:
                description: Earliest time that the archive could restore when the backup was completed.
                format: date-time
                nullable: true
                type: string
              restorableTo:
                description: Latest time that the backup covers.
                format: date-time
                nullable: true
                type: string
              sizeBytes:
                description: Size of the snapshot in the archive.
                format: int64
                nullable: true
                type: integer
              zxid:
                description: 'Last transaction in the backup: the value for `restoreFrom.at`.'
                nullable: true
                type: string
            required:
            - phase
            type: object
        required:
        - spec
        title: ZooKeeperBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
