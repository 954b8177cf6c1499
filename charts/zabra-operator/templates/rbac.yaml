{{- if and .Values.rbac.create (not .Values.crds.only) }}
{{- $name := include "zabra-operator.fullname" . -}}
{{- $account := include "zabra-operator.serviceAccount" . -}}
{{- $namespaces := include "zabra-operator.watchNamespaces" . -}}
{{- if $namespaces }}
{{- range concat .Values.watchNamespaces (.Values.userNamespaces | default list) | uniq | sortAlpha }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name | quote }}
  namespace: {{ . | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
rules:
  {{- if has . $.Values.watchNamespaces }}
  {{- include "zabra-operator.rules" $ | nindent 2 }}
  {{- else }}
  {{- include "zabra-operator.userRules" $ | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name | quote }}
  namespace: {{ . | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name | quote }}
subjects:
  - kind: ServiceAccount
    name: {{ $account | quote }}
    namespace: {{ $.Release.Namespace | quote }}
---
{{- end }}
{{- else }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
rules:
  {{- include "zabra-operator.rules" . | nindent 2 }}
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
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ .Release.Namespace }}-{{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $account | quote }}
    namespace: {{ .Release.Namespace | quote }}
---
{{- end }}
{{- if .Values.pravega.enabled }}
# Checks the authors of pravega's resource. Elsewhere, that resource is the business of pravega's operator.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-pravega
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
spec:
  policyName: rights.pravega.zookeeper.ensemble.dev
  validationActions: [{{ .Values.crds.enforceRights | ternary "Deny" "Audit" }}]
  {{- with .Values.watchNamespaces }}
  matchResources:
    matchPolicy: Equivalent
    objectSelector: {}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}
  {{- end }}
---
{{- end }}
# For the Lease that the active replica of the operator holds.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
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
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-lease
subjects:
  - kind: ServiceAccount
    name: {{ $account | quote }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
