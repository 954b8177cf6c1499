# The resource of pravega's operator, for a Kubernetes that does not have it yet.
# Do not apply this file over pravega's own definition: the operator works with either.
#
# It has no short name, so that `kubectl get zk` still means a ZooKeeperCluster.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zookeeperclusters.zookeeper.pravega.io
spec:
  group: zookeeper.pravega.io
  scope: Namespaced
  names:
    kind: ZookeeperCluster
    plural: zookeeperclusters
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Replicas, type: integer, jsonPath: .spec.replicas}
        - {name: Ready, type: integer, jsonPath: .status.readyReplicas}
        - {name: Endpoint, type: string, jsonPath: .status.internalClientEndpoint}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: An ensemble in the format of pravega's operator. A ZooKeeperCluster of the same name runs it.
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
