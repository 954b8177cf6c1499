# What a user of this release has written. The test replaces DESTINATION by its S3 server.
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata: {name: demo}
spec:
  replicas: 3
  restartedAt: once
  config: {maxClientCnxns: 500}
  pod: {resources: {requests: {cpu: 50m, memory: 128Mi}}}
  storage: {data: {size: 1Gi}, log: {size: 1Gi}, updatePolicy: Replace}
  backup: {destination: DESTINATION, schedule: "@midnight"}
  auth:
    users: [{name: alice}]
    userNamespaces: [team-a]
    maxNamespaceBytes: 5Mi
    maxUserQuota: {nodes: 2, bytes: 1Mi}
---
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperCluster
metadata: {name: pinned}
spec:
  replicas: 3
  updatePolicy: Manual
  pod: {resources: {requests: {cpu: 50m, memory: 64Mi}}}
---
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperUser
metadata: {name: orders}
spec:
  clusterRef: {name: demo, namespace: default}
  quota: {nodes: 1000, requestsPerSecond: 100}
---
apiVersion: zookeeper.ensemble.dev/v1beta1
kind: ZooKeeperBackup
metadata: {name: first}
spec: {clusterRef: {name: demo}}
