# The operator's image.
image:
  repository: ensemble.dev/zookeeper-operator
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The image of ensembles without `spec.image`. Default: the operator's image without `-operator` in its name.
defaultServerImage: ""

# With two replicas, one is a standby that takes over within 20 seconds.
replicas: 1

# The namespaces that the operator manages. They must exist, because the chart creates a Role in each of them.
# Default: all namespaces, which needs a ClusterRole.
watchNamespaces: []

updates:
  # The number of ensembles that are updated at the same time after an upgrade of the operator. If the update of an
  # ensemble fails, the next ones wait. 0: no ensemble is updated automatically.
  maxConcurrent: 1

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

crds:
  # Whether the chart installs and upgrades the CustomResourceDefinition. `helm uninstall` does not delete it, because
  # that would delete all ensembles.
  install: true

log:
  level: info
  format: json

serviceAccount:
  # Default: the full name of the release.
  name: ""
  annotations: {}

resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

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
