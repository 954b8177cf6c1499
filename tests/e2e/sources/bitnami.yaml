# The objects of the release `zookeeper` of Bitnami's chart 13.8.8 (bitnami/charts, bitnami/zookeeper/templates),
# with `replicaCount=3`, `metrics.enabled=true`, and `auth.client` for the users kafka and solr.
# It differs only in the image and in the text of the scripts, which are ours. Tests replace the word NAMESPACE.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zookeeper
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
    role: zookeeper
automountServiceAccountToken: false
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zookeeper
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: zookeeper
      app.kubernetes.io/name: zookeeper
  policyTypes: [Ingress, Egress]
  egress: [{}]
  ingress:
    - ports: [{port: 2181}, {port: 9141}]
    - ports: [{port: 2888}, {port: 3888}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: zookeeper
              app.kubernetes.io/name: zookeeper
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zookeeper
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: zookeeper
      app.kubernetes.io/name: zookeeper
      app.kubernetes.io/component: zookeeper
---
apiVersion: v1
kind: Secret
metadata:
  name: zookeeper-client-auth
  annotations:
    meta.helm.sh/release-name: zookeeper
    meta.helm.sh/release-namespace: NAMESPACE
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
type: Opaque
# `one`, and `one,two`.
data: {client-password: b25l, server-password: b25lLHR3bw==}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: zookeeper-scripts
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
data:
  init-certs.sh: "#!/bin/bash"
  # The chart's `minServerId` appears in this script in the form `ORD + 1 `.
  setup.sh: |-
    #!/bin/bash
    ORD=${HOSTNAME##*-}
    export ZOO_SERVER_ID="$((ORD + 1 ))"
    myid=/bitnami/zookeeper/data/myid
    [[ -f $myid ]] && ZOO_SERVER_ID=$(<$myid)
    exec /entrypoint.sh /run.sh
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper-headless
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: tcp-client, port: 2181, targetPort: client}
    - {name: tcp-follower, port: 2888, targetPort: follower}
    - {name: tcp-election, port: 3888, targetPort: election}
  selector:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
spec:
  type: ClusterIP
  sessionAffinity: None
  ports:
    - {name: tcp-client, port: 2181, targetPort: client}
    - {name: tcp-follower, port: 2888, targetPort: follower}
    - {name: tcp-election, port: 3888, targetPort: election}
  selector:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper-metrics
  annotations:
    meta.helm.sh/release-name: zookeeper
    meta.helm.sh/release-namespace: NAMESPACE
    prometheus.io/path: /metrics
    prometheus.io/port: "9141"
    prometheus.io/scrape: "true"
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: metrics
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
spec:
  type: ClusterIP
  ports:
    - {name: http-metrics, port: 9141, targetPort: metrics}
  selector:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zookeeper
  annotations: {meta.helm.sh/release-name: zookeeper, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app.kubernetes.io/instance: zookeeper
    app.kubernetes.io/name: zookeeper
    app.kubernetes.io/component: zookeeper
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 3.9.3
    helm.sh/chart: zookeeper-13.8.8
    role: zookeeper
spec:
  replicas: 3
  revisionHistoryLimit: 10
  serviceName: zookeeper-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate, rollingUpdate: {}}
  selector:
    matchLabels:
      app.kubernetes.io/instance: zookeeper
      app.kubernetes.io/name: zookeeper
      app.kubernetes.io/component: zookeeper
  template:
    metadata:
      annotations: {checksum/secrets: 47f7bd8a8c3e128a03213f6e82eb1cbb13d06b0026ee4f20ce3c23b78a031750}
      labels:
        app.kubernetes.io/instance: zookeeper
        app.kubernetes.io/name: zookeeper
        app.kubernetes.io/component: zookeeper
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: 3.9.3
        helm.sh/chart: zookeeper-13.8.8
    spec:
      enableServiceLinks: true
      serviceAccountName: zookeeper
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/instance: zookeeper
                    app.kubernetes.io/name: zookeeper
                    app.kubernetes.io/component: zookeeper
      securityContext: {fsGroup: 1001, fsGroupChangePolicy: Always}
      containers:
        - name: zookeeper
          image: localhost/apache-zookeeper:3.9.3
          imagePullPolicy: IfNotPresent
          command: [/scripts/setup.sh]
          securityContext:
            runAsUser: 1001
            runAsGroup: 1001
            runAsNonRoot: true
            privileged: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            seLinuxOptions: {}
            seccompProfile: {type: RuntimeDefault}
          resources:
            requests: {cpu: 250m, memory: 256Mi, ephemeral-storage: 50Mi}
            limits: {cpu: 375m, memory: 384Mi, ephemeral-storage: 2Gi}
          env:
            - {name: BITNAMI_DEBUG, value: "false"}
            - {name: ZOO_DATA_LOG_DIR, value: ""}
            - {name: ZOO_PORT_NUMBER, value: "2181"}
            - {name: ZOO_TICK_TIME, value: "2000"}
            - {name: ZOO_INIT_LIMIT, value: "10"}
            - {name: ZOO_SYNC_LIMIT, value: "5"}
            - {name: ZOO_PRE_ALLOC_SIZE, value: "65536"}
            - {name: ZOO_SNAPCOUNT, value: "100000"}
            - {name: ZOO_MAX_CLIENT_CNXNS, value: "60"}
            - {name: ZOO_4LW_COMMANDS_WHITELIST, value: "srvr, mntr, ruok"}
            - {name: ZOO_LISTEN_ALLIPS_ENABLED, value: "no"}
            - {name: ZOO_AUTOPURGE_INTERVAL, value: "1"}
            - {name: ZOO_AUTOPURGE_RETAIN_COUNT, value: "10"}
            - {name: ZOO_MAX_SESSION_TIMEOUT, value: "40000"}
            - name: ZOO_SERVERS
              value: >-
                zookeeper-0.zookeeper-headless.NAMESPACE.svc.cluster.local:2888:3888::1
                zookeeper-1.zookeeper-headless.NAMESPACE.svc.cluster.local:2888:3888::2
                zookeeper-2.zookeeper-headless.NAMESPACE.svc.cluster.local:2888:3888::3
            - {name: ZOO_ENABLE_AUTH, value: "yes"}
            - {name: ZOO_CLIENT_USER, value: kafka}
            - {name: ZOO_CLIENT_PASSWORD_FILE, value: /opt/bitnami/zookeeper/secrets/client-password}
            - {name: ZOO_SERVER_USERS, value: "kafka,solr"}
            - {name: ZOO_SERVER_PASSWORDS_FILE, value: /opt/bitnami/zookeeper/secrets/server-password}
            - {name: ZOO_ENABLE_QUORUM_AUTH, value: "no"}
            - {name: ZOO_HEAP_SIZE, value: "1024"}
            - {name: ZOO_LOG_LEVEL, value: "ERROR"}
            - {name: ALLOW_ANONYMOUS_LOGIN, value: "no"}
            - {name: ZOO_ENABLE_PROMETHEUS_METRICS, value: "yes"}
            - {name: ZOO_PROMETHEUS_METRICS_PORT_NUMBER, value: "9141"}
            - {name: POD_NAME, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
            - {name: ZOO_ADMIN_SERVER_PORT_NUMBER, value: "8080"}
          ports:
            - {name: client, containerPort: 2181}
            - {name: follower, containerPort: 2888}
            - {name: election, containerPort: 3888}
            - {name: metrics, containerPort: 9141}
            - {name: http-admin, containerPort: 8080}
          livenessProbe:
            exec: {command: [/bin/bash, -ec, ZOO_HC_TIMEOUT=3 /opt/bitnami/scripts/zookeeper/healthcheck.sh]}
            initialDelaySeconds: 30
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [/bin/bash, -ec, ZOO_HC_TIMEOUT=2 /opt/bitnami/scripts/zookeeper/healthcheck.sh]}
            initialDelaySeconds: 5
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: empty-dir, mountPath: /tmp, subPath: tmp-dir}
            - {name: empty-dir, mountPath: /opt/bitnami/zookeeper/conf, subPath: app-conf-dir}
            - {name: empty-dir, mountPath: /opt/bitnami/zookeeper/logs, subPath: app-logs-dir}
            - {name: scripts, mountPath: /scripts/setup.sh, subPath: setup.sh}
            - {name: data, mountPath: /bitnami/zookeeper}
            - {name: zookeeper-secrets, mountPath: /opt/bitnami/zookeeper/secrets}
      volumes:
        - {name: empty-dir, emptyDir: {}}
        - {name: scripts, configMap: {name: zookeeper-scripts, defaultMode: 493}}
        - {name: zookeeper-secrets, projected: {sources: [{secret: {name: zookeeper-client-auth}}]}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
