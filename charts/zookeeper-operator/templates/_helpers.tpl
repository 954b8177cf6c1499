{{- define "zookeeper-operator.fullname" -}}
{{- if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "zookeeper-operator.selector" -}}
app.kubernetes.io/name: zookeeper-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "zookeeper-operator.labels" -}}
{{ include "zookeeper-operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{- define "zookeeper-operator.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- /* The server's image. Default: the name and the tag of the operator's image, without `-operator`. */ -}}
{{- define "zookeeper-operator.serverImage" -}}
{{- if .Values.defaultServerImage -}}
{{- .Values.defaultServerImage -}}
{{- else if not (hasSuffix "-operator" .Values.image.repository) -}}
{{- fail "the name in image.repository does not end in -operator: set defaultServerImage to the server's image" -}}
{{- else if contains "@" .Values.image.tag -}}
{{- fail "image.tag contains the digest of the operator's image: set defaultServerImage to the server's image" -}}
{{- else -}}
{{- trimSuffix "-operator" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{- define "zookeeper-operator.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "zookeeper-operator.fullname" .) }}
{{- end -}}

{{- /* The operator's permissions in the namespaces that it manages. */ -}}
{{- define "zookeeper-operator.rules" -}}
- apiGroups: [zookeeper.ensemble.dev]
  resources: [zookeeperclusters]
  verbs: [get, list, watch]
- apiGroups: [zookeeper.ensemble.dev]
  resources: [zookeeperusers, zookeeperbackups]
  verbs: [list, watch]
- apiGroups: [zookeeper.ensemble.dev]
  resources: [zookeeperclusters/status, zookeeperusers/status, zookeeperbackups/status]
  verbs: [patch]
# The admission plugin OwnerReferencesPermissionEnforcement, which OpenShift enables, requires two permissions for
# setting an owner: to update the owner's finalizers, and to delete the object. So the operator needs the verb delete
# for all objects that it creates or adopts.
- apiGroups: [zookeeper.ensemble.dev]
  resources: [zookeeperclusters/finalizers, zookeeperusers/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [configmaps, serviceaccounts, services]
  verbs: [get, list, watch, create, patch, delete]
# For the passwords of users, and for service bindings. Without list and watch, the operator can read only Secrets
# whose names it knows.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch, delete]
# To expand volumes, the operator deletes the StatefulSet without its pods and creates it with new volume templates.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
# With `storage.retention: Delete`, the operator deletes the volumes of removed members.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete]
# With `tls.issuerRef`, the operator requests a certificate from cert-manager. The rule has no effect without it.
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}

{{- /* The namespaces that the operator manages, separated by commas. Empty: all namespaces. */ -}}
{{- define "zookeeper-operator.watchNamespaces" -}}
{{- .Values.watchNamespaces | sortAlpha | join "," -}}
{{- end -}}
