# ZooKeeper's objects in the release `pinot` of Pinot's chart with `zookeeper.replicaCount=3`
# (apache/pinot, helm/pinot/templates/zookeeper). The image and the script are ours.
# Tests replace the word NAMESPACE.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pinot
  annotations: {meta.helm.sh/release-name: pinot, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app: pinot
    release: pinot
    heritage: Helm
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 1.0.0
    helm.sh/chart: pinot-1.0.1-SNAPSHOT
---
apiVersion: v1
kind: Service
metadata:
  name: pinot-zookeeper-headless
  annotations: {meta.helm.sh/release-name: pinot, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app: pinot
    release: pinot
    heritage: Helm
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 1.0.0
    helm.sh/chart: pinot-1.0.1-SNAPSHOT
    component: zookeeper
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: client, port: 2181, targetPort: client}
    - {name: follower, port: 2888, targetPort: follower}
    - {name: election, port: 3888, targetPort: election}
  selector: {app: pinot, release: pinot, component: zookeeper}
---
apiVersion: v1
kind: Service
metadata:
  name: pinot-zookeeper
  annotations: {meta.helm.sh/release-name: pinot, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app: pinot
    release: pinot
    heritage: Helm
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 1.0.0
    helm.sh/chart: pinot-1.0.1-SNAPSHOT
    component: zookeeper
spec:
  type: ClusterIP
  ports:
    - {name: client, port: 2181, targetPort: client}
  selector: {app: pinot, release: pinot, component: zookeeper}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pinot-zookeeper
  annotations: {meta.helm.sh/release-name: pinot, meta.helm.sh/release-namespace: NAMESPACE}
  labels:
    app: pinot
    release: pinot
    heritage: Helm
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: 1.0.0
    helm.sh/chart: pinot-1.0.1-SNAPSHOT
    component: zookeeper
spec:
  replicas: 3
  serviceName: pinot-zookeeper-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app: pinot, release: pinot, component: zookeeper}
  template:
    metadata:
      labels:
        app: pinot
        release: pinot
        heritage: Helm
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: 1.0.0
        helm.sh/chart: pinot-1.0.1-SNAPSHOT
        component: zookeeper
    spec:
      terminationGracePeriodSeconds: 30
      serviceAccountName: pinot
      containers:
        - name: zookeeper
          image: localhost/apache-zookeeper:3.9.3
          imagePullPolicy: IfNotPresent
          command:
            - bash
            - -c
            - |
              [[ $HOSTNAME =~ (.*)-([0-9]+)$ ]] || exit 1
              export ZOO_MY_ID=$(( ${BASH_REMATCH[2]} + 1 ))
              exec /docker-entrypoint.sh zkServer.sh start-foreground
          resources:
            requests: {memory: 1280Mi}
          env:
            - name: ZOO_SERVERS
              value: >-
                server.1=pinot-zookeeper-0.pinot-zookeeper-headless.NAMESPACE:2888:3888;2181
                server.2=pinot-zookeeper-1.pinot-zookeeper-headless.NAMESPACE:2888:3888;2181
                server.3=pinot-zookeeper-2.pinot-zookeeper-headless.NAMESPACE:2888:3888;2181
            - {name: ZOO_TICK_TIME, value: "2000"}
            - {name: ZOO_INIT_LIMIT, value: "10"}
            - {name: ZOO_SYNC_LIMIT, value: "5"}
            - {name: ZOO_MAX_CLIENT_CNXNS, value: "60"}
            # The official image ignores these two: it reads ZOO_AUTOPURGE_PURGEINTERVAL and
            # ZOO_AUTOPURGE_SNAPRETAINCOUNT.
            - {name: ZOO_AUTOPURGE_PURGE_INTERVAL, value: "1"}
            - {name: ZOO_AUTOPURGE_SNAP_RETAIN_COUNT, value: "5"}
            - {name: JVMFLAGS, value: "-Xmx1024m -Xms1024m -Djute.maxbuffer=4000000"}
            - {name: ZOO_4LW_COMMANDS_WHITELIST, value: "srvr,mntr,ruok,conf"}
            - {name: ZOO_ADMINSERVER_ENABLED, value: "false"}
          ports:
            - {name: client, containerPort: 2181}
            - {name: follower, containerPort: 2888}
            - {name: election, containerPort: 3888}
          livenessProbe:
            exec: {command: [bash, -c, "echo ruok | nc -w 5 localhost 2181 | grep imok"]}
            initialDelaySeconds: 30
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [bash, -c, "echo ruok | nc -w 5 localhost 2181 | grep imok"]}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: datalog, mountPath: /datalog}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
    - metadata: {name: datalog}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
