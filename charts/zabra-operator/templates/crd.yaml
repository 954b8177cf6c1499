{{- if .Values.crds.install }}
{{- /* This is a template, because `helm upgrade` does not upgrade the files in crds/. */}}
{{- /* No tool may delete them, because that would delete all ensembles and logins. */}}
{{- /* Argo CD's default apply copies an object into an annotation, which is limited to 256 KiB. */}}
{{- $annotations := dict
  "helm.sh/resource-policy" "keep"
  "kustomize.toolkit.fluxcd.io/prune" "disabled"
  "argocd.argoproj.io/sync-options" "Prune=false,Delete=false,ServerSideApply=true"
}}
{{- $metadata := include "zabra-operator.metadata" (dict "root" . "annotations" $annotations) | fromYaml }}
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
