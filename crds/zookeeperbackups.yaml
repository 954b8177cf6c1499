# Printed by `zabra-operator crd` from the types in api/src; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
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
                description: A ZooKeeperCluster with `spec.backup`, in the same namespace. Immutable.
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
                - message: clusterRef is immutable. Set it back, or create another ZooKeeperBackup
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
                    description: Address of the storage service, such as `https://minio.storage:9000`. Defaults to the cloud's.
                    maxLength: 512
                    minLength: 1
                    type: string
                  region:
                    description: Region of an S3 bucket.
                    maxLength: 63
                    minLength: 1
                    type: string
                  url:
                    description: 'Bucket and path: `s3://bucket/path`, `gs://bucket/path` or `az://container/path`.'
                    maxLength: 512
                    type: string
                    x-kubernetes-validations:
                    - message: write url as s3://bucket/path, gs://bucket/path or az://container/path, with letters, digits, '.', '_' and '-'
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
                - message: set either url or volumeClaimRef; endpoint, region and credentialsSecretRef need url
                  rule: 'has(self.volumeClaimRef) ? !(has(self.url) || has(self.endpoint) || has(self.region) || has(self.credentialsSecretRef)) : has(self.url)'
              completionTime:
                description: Time at which the backup was completed.
                format: date-time
                type: string
              conditions:
                description: |-
                  Ready: the snapshot is in the archive. Its reason is Pending, Running, Completed or Failed.
                  A completed backup fails if the archive loses it. Stalled: the backup has failed.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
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
                description: Earliest time that the archive could restore when the backup was completed.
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
