{{- if .Values.crds.install }}
{{- /* This is a template, because `helm upgrade` does not upgrade the files in crds/. */}}
{{- /* `helm uninstall` keeps them, because their deletion would delete all ensembles and logins. */}}
{{- range $name := list "zookeeperclusters" "zookeeperusers" "zookeeperbackups" }}
{{- $crd := $.Files.Get (printf "files/%s.yaml" $name) | fromYaml }}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $crd.metadata "labels" (include "zookeeper-operator.labels" $ | fromYaml) }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
