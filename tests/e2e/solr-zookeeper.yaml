# What the Solr operator writes for the SolrCloud `example` with an empty spec, except for the owner.
# Source: GenerateZookeeperCluster in its controllers/util/zk_util.go, with the defaults of pravega's 0.2.15.
apiVersion: zookeeper.pravega.io/v1beta1
kind: ZookeeperCluster
metadata:
  name: example-solrcloud-zookeeper
  labels: &labels
    app: example-solrcloud-zookeeper
    release: example-solrcloud-zookeeper
    solr-cloud: example
    technology: zookeeper
spec:
  adminServerService: {}
  clientService: {}
  config:
    autoPurgePurgeInterval: 1
    autoPurgeSnapRetainCount: 3
    commitLogCount: 500
    globalOutstandingLimit: 1000
    initLimit: 10
    maxClientCnxns: 60
    maxSessionTimeout: 40000
    minSessionTimeout: 4000
    preAllocSize: 65536
    snapCount: 10000
    snapSizeLimitInKb: 4194304
    syncLimit: 2
    tickTime: 2000
  ephemeral:
    emptydirvolumesource: {}
  headlessService: {}
  image: {pullPolicy: IfNotPresent, repository: pravega/zookeeper, tag: 0.2.14}
  labels: *labels
  maxUnavailableReplicas: 1
  pod:
    affinity:
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 20
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                  - {key: app, operator: In, values: [example-solrcloud-zookeeper]}
    labels: {app: example-solrcloud-zookeeper, release: example-solrcloud-zookeeper}
    resources: {}
    serviceAccountName: default
    terminationGracePeriodSeconds: 30
  ports:
    - {name: client, containerPort: 2181}
    - {name: quorum, containerPort: 2888}
    - {name: leader-election, containerPort: 3888}
    - {name: metrics, containerPort: 7000}
    - {name: admin-server, containerPort: 8080}
  probes:
    livenessProbe: {failureThreshold: 3, initialDelaySeconds: 10, periodSeconds: 10, successThreshold: 0, timeoutSeconds: 10}
    readinessProbe: {failureThreshold: 3, initialDelaySeconds: 10, periodSeconds: 10, successThreshold: 1, timeoutSeconds: 10}
  replicas: 3
  storageType: ephemeral
