{{- if .Values.crds.install }}
{{- /* This is a template, because `helm upgrade` does not upgrade the files in crds/. */}}
{{- $metadata := include "zabra-operator.metadata" (dict "root" .) | fromYaml }}
{{- range $name := list "zookeeperclusters" "zookeeperusers" "zookeeperbackups" "validation" }}
{{- range $.Files.Get (printf "files/%s.yaml" $name) | splitList "\n---\n" }}
{{- with fromYaml . }}
{{- $_ := merge .metadata $metadata }}
{{- if and (hasPrefix "rights." (.spec.policyName | default "")) (not $.Values.crds.enforceRights) }}
{{- $_ := set .spec "validationActions" (list "Audit") }}
{{- end }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
