# An observer beside an ensemble of Apache ZooKeeper, inside or outside of this Kubernetes. It needs no operator.
# Set the connect string and the image below. docs/move/observe.md has the steps.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zabra-observer
spec:
  replicas: 1
  # Nothing connects to the observer, so it has no Service.
  serviceName: zabra-observer
  selector:
    matchLabels: {app: zabra-observer}
  template:
    metadata:
      labels:
        app: zabra-observer
        # The NetworkPolicy of Bitnami's chart admits only pods with these labels to the members' ports. The
        # second one is the release's name. Without the chart's label `component`, no Service selects this pod.
        app.kubernetes.io/name: zookeeper
        app.kubernetes.io/instance: zookeeper
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: observer
          image: ensemble.dev/zabra:0.2.0
          command: [/zabra, observe]
          args:
            - zookeeper:2181
            - --data-dir=/data/observer
            - --metrics-port=9141
            # For TLS or logins between the members, create the Secret zabra-observer, and use this line:
            # - --config=/security/zoo.cfg
          ports:
            - {name: metrics, containerPort: 9141}
          readinessProbe:
            exec: {command: [/zabra, ready, /data/observer/zoo.cfg]}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: security, mountPath: /security, readOnly: true}
      volumes:
        - {name: security, secret: {secretName: zabra-observer, optional: true}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
