{{- if not .Values.crds.only }}
{{- $name := include "zabra-operator.fullname" . -}}
{{- with .Values.monitoring }}
{{- if .serviceMonitor.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name | trunc 55 | trimSuffix "-" }}-metrics
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
spec:
  selector: {{- include "zabra-operator.selector" $ | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: http
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $ "labels" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "zabra-operator.selector" $ | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      # Keeps the label `namespace` of the metrics, which is the namespace of the ensemble.
      honorLabels: true
      interval: {{ .serviceMonitor.interval }}
---
{{- end }}
{{- if .podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-members
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $ "labels" .labels) | nindent 2 }}
spec:
  namespaceSelector:
    {{- with include "zabra-operator.watchNamespaces" $ }}
    matchNames: {{- splitList "," . | toYaml | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchExpressions:
      - {key: zookeeper.ensemble.dev/cluster, operator: Exists}
  podTargetLabels: [zookeeper.ensemble.dev/cluster]
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: {{ .podMonitor.interval }}
      # Apache's names have no prefix, so alerts and dashboards select by the job. `name` is the ensemble, as in the
      # operator's metrics.
      relabelings:
        - {targetLabel: job, replacement: zookeeper-members}
        - {targetLabel: name, sourceLabels: [__meta_kubernetes_pod_label_zookeeper_ensemble_dev_cluster]}
---
{{- end }}
{{- if .prometheusRule.enabled }}
{{- $alerts := $.Files.Get "files/alerts.yaml" | fromYaml }}
{{- $page := .prometheusRule.runbookUrl }}
{{- range (first $alerts.groups).rules }}
{{- if $page }}{{ $_ := set .annotations "runbook_url" (printf "%s#%s" $page (lower .alert)) }}{{ end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $ "labels" .labels) | nindent 2 }}
spec:
  {{- toYaml $alerts | nindent 2 }}
---
{{- end }}
{{- if .dashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $ "labels" .dashboard.labels) | nindent 2 }}
data:
  {{- range $path, $_ := $.Files.Glob "files/dashboards/*.json" }}
  zabra-{{ base $path }}: |-
    {{- $.Files.Get $path | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
