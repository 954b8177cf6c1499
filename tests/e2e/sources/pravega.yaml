# A resource of pravega's operator 0.2.15 with its defaults and the chart's `reclaimPolicy`, and the
# objects that the operator makes for it (pravega/zookeeper-operator, pkg/zk/generators.go). The
# image and the settings of log4j are ours. Tests replace the words NAMESPACE and OWNER_UID, which
# is the uid of the first object.
apiVersion: zookeeper.pravega.io/v1beta1
kind: ZookeeperCluster
metadata:
  name: events
  finalizers: [cleanUpZookeeperPVC]
spec:
  replicas: 3
  maxUnavailableReplicas: 1
  image: {repository: localhost/apache-zookeeper, tag: 3.7.1, pullPolicy: IfNotPresent}
  labels: {app: events, release: events}
  ports:
    - {name: client, containerPort: 2181}
    - {name: quorum, containerPort: 2888}
    - {name: leader-election, containerPort: 3888}
    - {name: metrics, containerPort: 7000}
    - {name: admin-server, containerPort: 8080}
  config:
    initLimit: 10
    syncLimit: 2
    tickTime: 2000
    globalOutstandingLimit: 1000
    preAllocSize: 65536
    snapCount: 10000
    commitLogCount: 500
    snapSizeLimitInKb: 4194304
    maxClientCnxns: 60
    minSessionTimeout: 4000
    maxSessionTimeout: 40000
    autoPurgeSnapRetainCount: 3
    autoPurgePurgeInterval: 1
  pod:
    labels: {app: events, release: events}
    serviceAccountName: default
    terminationGracePeriodSeconds: 30
    resources: {}
    affinity:
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 20
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions: [{key: app, operator: In, values: [events]}]
  probes:
    livenessProbe: {initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 3, successThreshold: 0}
    readinessProbe: {initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 3, successThreshold: 1}
  adminServerService: {}
  clientService: {}
  headlessService: {}
  storageType: persistence
  persistence:
    reclaimPolicy: Delete
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: events-configmap
  labels: {app: events, release: events}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
data:
  zoo.cfg: |
    4lw.commands.whitelist=cons, envi, conf, crst, srvr, stat, mntr, ruok
    dataDir=/data
    standaloneEnabled=false
    reconfigEnabled=true
    skipACL=yes
    metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
    metricsProvider.httpPort=7000
    metricsProvider.exportJvmInfo=true
    initLimit=10
    syncLimit=2
    tickTime=2000
    globalOutstandingLimit=1000
    preAllocSize=65536
    snapCount=10000
    commitLogCount=500
    snapSizeLimitInKb=4194304
    maxCnxns=0
    maxClientCnxns=60
    minSessionTimeout=4000
    maxSessionTimeout=40000
    autopurge.snapRetainCount=3
    autopurge.purgeInterval=1
    quorumListenOnAllIPs=false
    admin.serverPort=8080
    dynamicConfigFile=/data/zoo.cfg.dynamic
  env.sh: |
    #!/usr/bin/env bash

    DOMAIN=events-headless.NAMESPACE.svc.cluster.local
    QUORUM_PORT=2888
    LEADER_PORT=3888
    CLIENT_HOST=events-client
    CLIENT_PORT=2181
    ADMIN_SERVER_HOST=events-admin-server
    ADMIN_SERVER_PORT=8080
    CLUSTER_NAME=events
    CLUSTER_SIZE=3
  log4j.properties: log4j.rootLogger=INFO
  log4j-quiet.properties: log4j.rootLogger=ERROR
---
apiVersion: v1
kind: Service
metadata:
  name: events-client
  labels: {app: events, release: events, headless: "false"}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
spec:
  selector: {app: events}
  ports:
    - {name: tcp-client, port: 2181, targetPort: 2181}
---
apiVersion: v1
kind: Service
metadata:
  name: events-headless
  labels: {app: events, release: events, headless: "true"}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
spec:
  clusterIP: None
  selector: {app: events}
  ports:
    - {name: tcp-client, port: 2181, targetPort: 2181}
    - {name: tcp-quorum, port: 2888, targetPort: 2888}
    - {name: tcp-leader-election, port: 3888, targetPort: 3888}
    - {name: tcp-metrics, port: 7000, targetPort: 7000}
    - {name: tcp-admin-server, port: 8080, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: events-admin-server
  labels: {app: events, release: events, headless: "false"}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
spec:
  selector: {app: events}
  ports:
    - {name: tcp-admin-server, port: 8080, targetPort: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: events
  labels: {app: events, release: events}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: events}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: events
  labels: {app: events, release: events, owner-rv: "1"}
  ownerReferences:
    - {apiVersion: zookeeper.pravega.io/v1beta1, kind: ZookeeperCluster, name: events,
       uid: OWNER_UID, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 3
  serviceName: events-headless
  podManagementPolicy: OrderedReady
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app: events}
  template:
    metadata:
      generateName: events
      labels: {app: events, release: events, kind: ZookeeperMember}
    spec:
      serviceAccountName: default
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 20
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchExpressions: [{key: app, operator: In, values: [events]}]
      containers:
        - name: zookeeper
          image: localhost/apache-zookeeper:3.7.1
          imagePullPolicy: IfNotPresent
          command: [/usr/local/bin/zookeeperStart.sh]
          env:
            - name: ENVOY_SIDECAR_STATUS
              valueFrom: {fieldRef: {fieldPath: "metadata.annotations['sidecar.istio.io/status']"}}
          ports:
            - {name: client, containerPort: 2181}
            - {name: quorum, containerPort: 2888}
            - {name: leader-election, containerPort: 3888}
            - {name: metrics, containerPort: 7000}
            - {name: admin-server, containerPort: 8080}
          livenessProbe:
            exec: {command: [zookeeperLive.sh]}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 3
          readinessProbe:
            exec: {command: [zookeeperReady.sh]}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 3
          lifecycle:
            preStop: {exec: {command: [zookeeperTeardown.sh]}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: conf, mountPath: /conf}
      volumes:
        - {name: conf, configMap: {name: events-configmap}}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app: events, release: events, uid: OWNER_UID}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
