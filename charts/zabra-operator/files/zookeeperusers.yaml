# Printed by `zabra-operator crd` from the types in api/src; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false,ServerSideApply=true
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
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
            description: Login to an ensemble that teams share. Only `clusterRef` is required.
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
                    description: Namespace of the ZooKeeperCluster. Defaults to the namespace of this resource.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: clusterRef is immutable, because nodes are not moved. Set it back, or create another ZooKeeperUser
                  rule: self == oldSelf
              grants:
                description: |-
                  Nodes of this user that other users may use, if their access lists allow it too. Defaults to
                  none.
                items:
                  description: Access of another user to a node and to all nodes below it.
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
                      description: The node as this user's clients see it, such as `/public`. `/` grants all nodes.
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
                    - message: write the size as a Kubernetes quantity above zero, such as 10Gi
                      rule: 'type(self) == int ? self > 0 : isQuantity(self) && quantity(self).isGreaterThan(quantity(''0''))'
                  bytesPerSecond:
                    description: |-
                      Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
                      limit.
                    nullable: true
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write the size as a Kubernetes quantity above zero, such as 10Gi
                      rule: 'type(self) == int ? self > 0 : isQuantity(self) && quantity(self).isGreaterThan(quantity(''0''))'
                  nodes:
                    description: Number of nodes, including the user's own node. Defaults to no limit.
                    format: int64
                    minimum: 1.0
                    nullable: true
                    type: integer
                  requestsPerSecond:
                    description: Requests that each member accepts per second. Defaults to no limit.
                    format: int64
                    minimum: 1.0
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
                description: 'Ready: the Secret, the node and its quota are as the spec says. Degraded: a quota is almost used.'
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
                description: What the user stores. It is updated about every ten minutes, and when a quota is almost used.
                properties:
                  bytes:
                    description: Their size.
                    format: int64
                    type: integer
                  namespaceBytes:
                    description: Size of the nodes of all users of the namespace, including former ones.
                    format: int64
                    type: integer
                  nodes:
                    description: Number of the user's nodes.
                    format: int64
                    type: integer
                  quotaPercent:
                    description: Share of its limit, for whichever of these three is nearest to that.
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
        - message: 'choose a name of at most 63 lower-case letters, digits and ''-'': it becomes part of the user''s name and of the names of nodes'
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
