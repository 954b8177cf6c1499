{{- /* An alias or a release's name may contain characters that the name of a Service must not have. */ -}}
{{- define "zabra-operator.dnsLabel" -}}
{{- regexReplaceAll "[^a-z0-9]" (lower .) "-" | trunc 63 | trimAll "-" -}}
{{- end -}}

{{- /* A version has a `+` before its build metadata, which Flux adds. */ -}}
{{- define "zabra-operator.labelValue" -}}
{{- regexReplaceAll "[^-A-Za-z0-9_.]" . "_" | trunc 63 | trimAll "-_." | quote -}}
{{- end -}}

{{- define "zabra-operator.name" -}}
{{- include "zabra-operator.dnsLabel" (.Values.nameOverride | default .Chart.Name) -}}
{{- end -}}

{{- define "zabra-operator.fullname" -}}
{{- $name := include "zabra-operator.name" . -}}
{{- $default := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- include "zabra-operator.dnsLabel" (.Values.fullnameOverride | default $default) -}}
{{- end -}}

{{- /* Under the alias `zookeeper`, only the component tells these pods from an ensemble with the release's name. */ -}}
{{- define "zabra-operator.selector" -}}
app.kubernetes.io/name: {{ include "zabra-operator.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: operator
{{- end -}}

{{- define "zabra-operator.labels" -}}
{{ include "zabra-operator.selector" . }}
app.kubernetes.io/version: {{ include "zabra-operator.labelValue" .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "zabra-operator.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
{{- end -}}

{{- /* The labels and annotations of an object. Takes `root`, and optionally its own `labels` and `annotations`. */ -}}
{{- define "zabra-operator.metadata" -}}
{{- $labels := mergeOverwrite (dict) (.root.Values.commonLabels | default dict) (.labels | default dict) -}}
{{- range $key, $_ := include "zabra-operator.selector" .root | fromYaml -}}
{{- if hasKey $labels $key -}}
{{- fail (printf "the chart selects its pods by the label %s: remove that label from the values" $key) -}}
{{- end -}}
{{- end -}}
labels: {{- mergeOverwrite (include "zabra-operator.labels" .root | fromYaml) $labels | toYaml | nindent 2 }}
{{- with mergeOverwrite (dict) (.root.Values.commonAnnotations | default dict) (.annotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- /* The name of `image` in the mirror, if there is one. A host has a dot or a port, or is localhost. */ -}}
{{- define "zabra-operator.mirrored" -}}
{{- with .root.Values.image.registry | default .root.Values.global.imageRegistry -}}
{{- trimSuffix "/" . }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $.image "" -}}
{{- else -}}
{{- .image -}}
{{- end -}}
{{- end -}}

{{- define "zabra-operator.tag" -}}
{{- .Values.image.tag | default .Chart.AppVersion | replace "+" "_" -}}
{{- end -}}

{{- define "zabra-operator.image" -}}
{{- include "zabra-operator.mirrored" (dict "root" . "image" .Values.image.repository) -}}
:{{ include "zabra-operator.tag" . }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end -}}

{{- /* The server's image. Default: the name and the tag of the operator's image, without `-operator`. */ -}}
{{- define "zabra-operator.serverImage" -}}
{{- $image := .Values.defaultServerImage -}}
{{- if not $image -}}
{{- if not (hasSuffix "-operator" .Values.image.repository) -}}
{{- fail "the name in image.repository does not end in -operator: set defaultServerImage to the server's image" -}}
{{- end -}}
{{- $tag := include "zabra-operator.tag" . | splitList "@" | first -}}
{{- $image = printf "%s:%s" (trimSuffix "-operator" .Values.image.repository) $tag -}}
{{- end -}}
{{- include "zabra-operator.mirrored" (dict "root" . "image" $image) -}}
{{- end -}}

{{- define "zabra-operator.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "zabra-operator.fullname" .) }}
{{- end -}}

{{- /* The operator's permissions in a namespace that has only ZooKeeperUsers. */ -}}
{{- define "zabra-operator.userRules" -}}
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
{{- end -}}

{{- /* The operator's permissions in the namespaces that it manages. */ -}}
{{- define "zabra-operator.rules" -}}
{{ include "zabra-operator.userRules" . }}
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
{{- if .Values.pravega.enabled }}
- apiGroups: [zookeeper.pravega.io]
  resources: [zookeeperclusters]
  verbs: [list, watch]
- apiGroups: [zookeeper.pravega.io]
  resources: [zookeeperclusters/status]
  verbs: [patch]
# The operator deletes no ZooKeeperCluster. It needs that verb to change the owners.
- apiGroups: [zookeeper.ensemble.dev]
  resources: [zookeeperclusters]
  verbs: [create, patch, delete]
{{- end }}
{{- end -}}

{{- /* The namespaces that the operator manages, separated by commas. Empty: all namespaces. */ -}}
{{- define "zabra-operator.watchNamespaces" -}}
{{- .Values.watchNamespaces | sortAlpha | join "," -}}
{{- end -}}
