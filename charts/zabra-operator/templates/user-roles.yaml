{{- if and .Values.rbac.create .Values.rbac.aggregate }}
{{- /* Kubernetes' role `edit` includes `view`, and `admin` includes `edit`. */}}
{{- $read := list "get" "list" "watch" }}
{{- $write := list "create" "update" "patch" "delete" "deletecollection" }}
{{- range $role, $verbs := dict "view" $read "edit" (concat $read $write) }}
{{- $labels := dict (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $.Release.Namespace }}-{{ include "zabra-operator.fullname" $ }}-{{ $role }}
  {{- include "zabra-operator.metadata" (dict "root" $ "labels" $labels) | nindent 2 }}
rules:
  - apiGroups: [zookeeper.ensemble.dev]
    resources: [zookeeperclusters, zookeeperclusters/scale, zookeeperusers, zookeeperbackups]
    verbs: [{{ join ", " $verbs }}]
{{- end }}
{{- end }}
