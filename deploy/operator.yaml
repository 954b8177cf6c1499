# The operator:
#   kubectl apply --server-side -f deploy/crds.yaml -f deploy/operator.yaml
# Generated from charts/zabra-operator by `cargo xtask manifest`.
apiVersion: v1
kind: Namespace
metadata:
  name: zabra-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "zabra-operator"
  namespace: "zabra-system"
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zabra-system-zabra-operator
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
rules:
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperusers]
    verbs: [list, watch]
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperusers/status]
    verbs: [patch]
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperusers/finalizers]
    verbs: [update]
  # For the passwords of users, and for service bindings. Without list and watch, the operator can read only Secrets
  # whose names it knows.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  # To notice that a team's namespace was created again. In a Role, this applies to its own namespace.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters, zookeeperbackups]
    verbs: [get, list, watch]
  # A completed backup also gets an annotation, which outlasts its status.
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters/status, zookeeperbackups, zookeeperbackups/status]
    verbs: [patch]
  # The admission plugin OwnerReferencesPermissionEnforcement, which OpenShift enables, requires two permissions for
  # setting an owner: to update the owner's finalizers, and to delete the object. So the operator needs the verb delete
  # for all objects that it creates or adopts.
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [configmaps, serviceaccounts, services]
    verbs: [get, list, watch, create, patch, delete]
  # To expand volumes, the operator deletes the StatefulSet without its pods and creates it with new volume templates.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  # With `spec.backup`, a CronJob restores the archive every day, for a test.
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # Before the operator deletes a member's pod or claim, a dry run shows whether Kubernetes would accept the new one. A
  # dry run needs the verb create. While a log volume is added, the operator also creates those that the StatefulSet
  # controller skips. An adoption labels the source's pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  # A running pod gets new labels, CPU and memory if nothing else differs from the template that it was created from.
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/resize]
    verbs: [patch]
  # An adoption removes the finalizer that would delete the volumes, and its revert restores the owner references.
  - apiGroups: [zookeeper.pravega.io]
    resources: [zookeeperclusters]
    verbs: [get, patch]
  - apiGroups: [zookeeper.pravega.io]
    resources: [zookeeperclusters/finalizers]
    verbs: [update]
  # The operator deletes claims as `storage.retention` and `storage.mismatchPolicy` say, and those that were never bound.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  # To check whether a member's new pod fits into a quota once the old pod is deleted.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  # With `tls.issuerRef`, the operator requests a certificate from cert-manager. The rule has no effect without it.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, create, patch, delete]
  # To check whether volumes can be expanded. A Role cannot grant this. Without the permission, the operator tries to
  # expand them and reports the error.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  # To read the zones of the members' nodes. Without the permission, the operator warns only about shared nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  # To check whether an operator in another namespace runs, if both manage the same ensembles. Without the permission,
  # this operator assumes that the other one runs.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [zabra-operator]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zabra-system-zabra-operator-edit
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters, zookeeperclusters/scale, zookeeperusers, zookeeperbackups]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zabra-system-zabra-operator-view
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters, zookeeperclusters/scale, zookeeperusers, zookeeperbackups]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zabra-system-zabra-operator
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zabra-system-zabra-operator
subjects:
  - kind: ServiceAccount
    name: "zabra-operator"
    namespace: "zabra-system"
---
# For the Lease that the active replica of the operator holds.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zabra-operator-lease
  namespace: "zabra-system"
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [zabra-operator]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zabra-operator-lease
  namespace: "zabra-system"
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zabra-operator-lease
subjects:
  - kind: ServiceAccount
    name: "zabra-operator"
    namespace: "zabra-system"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "zabra-operator"
  namespace: "zabra-system"
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: zabra-operator
    app.kubernetes.io/name: zabra-operator
    app.kubernetes.io/version: 0.2.0
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "zabra-operator"
      app.kubernetes.io/instance: "zabra-operator"
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        app.kubernetes.io/component: operator
        app.kubernetes.io/instance: zabra-operator
        app.kubernetes.io/name: zabra-operator
        app.kubernetes.io/version: 0.2.0
    spec:
      serviceAccountName: "zabra-operator"
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "ensemble.dev/zabra-operator:0.2.0"
          imagePullPolicy: IfNotPresent
          command: [/zabra-operator, run]
          # After a failure, the pod's status contains the end of the log.
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_APP_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['app.kubernetes.io/name']
            - name: DEFAULT_SERVER_IMAGE
              value: "ensemble.dev/zabra:0.2.0"
            - name: CLUSTER_DOMAIN
              value: "cluster.local"
            - name: MAX_CONCURRENT_UPDATES
              value: "1"
            - name: LOG_LEVEL
              value: "info"
            - name: LOG_FORMAT
              value: "json"
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 4
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
            runAsNonRoot: true
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: operator
              app.kubernetes.io/instance: zabra-operator
              app.kubernetes.io/name: zabra-operator
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
