# Values that a parent chart shares with its subcharts. The chart reads only these two.
global:
  # The default of `image.registry`.
  imageRegistry: ""
  # Added to `imagePullSecrets`.
  imagePullSecrets: []

# For the `condition` of a parent chart's dependency.
enabled: true

# Replaces the chart's name or alias in the objects' names and in the label `app.kubernetes.io/name`.
nameOverride: ""
# The name of the Deployment, and the beginning of other names. Default: the names of the release and the chart.
fullnameOverride: ""
# For every object of the chart, and for the operator's pods. An ensemble's objects have `spec.metadata` instead.
commonLabels: {}
commonAnnotations: {}

# The operator's image.
image:
  # A mirror, such as mirror.example.com/cache. It replaces the host in `repository` and in `defaultServerImage`.
  registry: ""
  repository: ensemble.dev/zabra-operator
  # Default: the chart's appVersion, with `_` instead of `+`.
  tag: ""
  # Pins the operator's image, as sha256:…. To pin the server's image too, set `defaultServerImage`.
  digest: ""
  pullPolicy: IfNotPresent
# For the operator's pods. An ensemble's pods have `spec.imagePullSecrets` instead.
imagePullSecrets: []

# The image of ensembles without `spec.image`. Default: the operator's image without `-operator` in its name.
defaultServerImage: ""

# With two replicas, one is a standby that takes over within 20 seconds.
replicas: 1
# With more than one replica, a PodDisruptionBudget lets a drain evict one of them at a time.
podDisruptionBudget:
  enabled: true
# A constraint without `labelSelector` counts the operator's pods.
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    matchLabelKeys: [pod-template-hash]

# The namespaces that the operator manages. They must exist, because the chart creates a Role in each of them.
# Default: all namespaces, which needs a ClusterRole.
watchNamespaces: []
# With `watchNamespaces`: more namespaces, which have only ZooKeeperUsers. The operator's Role there covers only those
# and Secrets.
userNamespaces: []

updates:
  # The number of ensembles that are updated at the same time after an upgrade of the operator. If the update of an
  # ensemble fails, the next ones wait. 0: no ensemble is updated automatically.
  maxConcurrent: 1

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

pravega:
  # Whether the operator takes the place of pravega's, for example for the Solr operator. It then serves each
  # ZookeeperCluster of zookeeper.pravega.io by a ZooKeeperCluster. The chart does not install that definition.
  enabled: false

crds:
  # Whether the chart installs and upgrades the CustomResourceDefinitions and their admission policies. `helm uninstall`
  # does not delete them, because that would delete all ensembles.
  install: true
  # Installs no operator: only the above, and the roles of `rbac.aggregate`.
  only: false
  # Whether the author of a resource needs the rights that the operator uses for it. With false, violations appear only
  # in Kubernetes' audit log, and every author of a ZooKeeperCluster can run any pod in its namespace.
  enforceRights: true

rbac:
  # Whether the chart creates any role or binding.
  create: true
  # Adds the resources to Kubernetes' roles `view`, `edit` and `admin`, by two ClusterRoles.
  aggregate: true

log:
  level: info
  format: json

serviceAccount:
  create: true
  # Default: the name of the Deployment. Required with `create: false`.
  name: ""
  annotations: {}

resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
# For the operator's container.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities:
    drop: [ALL]

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# Resources for the Prometheus Operator and Grafana.
monitoring:
  # The labels by which your Prometheus selects monitors and rules.
  labels: {}
  # Scrapes the operator.
  serviceMonitor:
    enabled: false
    interval: 30s
  # Scrapes the members of all ensembles that the operator manages.
  podMonitor:
    enabled: false
    interval: 30s
  # Alerts about ensembles and the operator.
  prometheusRule:
    enabled: false
    # Where your team reads docs/operate/monitoring.md, such as https://docs.example.com/operate/monitoring.html. The
    # annotation `runbook_url` of each alert then leads to its section there. Default: no such annotation.
    runbookUrl: ""
  # A ConfigMap with two dashboards, for the sidecar of Grafana.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
