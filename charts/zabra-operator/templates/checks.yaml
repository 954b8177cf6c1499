{{- /* Refuses values that contradict each other. */}}
{{- with .Values }}
{{- if not .enabled }}
{{- fail (printf "enabled is false, but no parent chart acts on it: add `condition: %s.enabled` to the dependency" $.Chart.Name) }}
{{- end }}
{{- if and .crds.only (not .crds.install) }}
{{- fail "crds.only needs crds.install: set one of them back" }}
{{- end }}
{{- if not (or .crds.enforceRights .crds.install .pravega.enabled) }}
{{- fail "crds.enforceRights has no effect without crds.install: set it in the release that installs the CRDs" }}
{{- end }}
{{- if and .userNamespaces (not .watchNamespaces) }}
{{- fail "userNamespaces has no effect while the operator manages all namespaces: set watchNamespaces" }}
{{- end }}
{{- if and .image.digest (contains "@" .image.tag) }}
{{- fail "image.tag contains a digest, and image.digest is set: remove one of them" }}
{{- end }}
{{- if and (not .serviceAccount.create) (not .serviceAccount.name) }}
{{- fail "serviceAccount.create is false: set serviceAccount.name to an existing account" }}
{{- end }}
{{- if and (not .serviceAccount.create) .serviceAccount.annotations }}
{{- fail "serviceAccount.create is false: remove serviceAccount.annotations, and annotate the existing account" }}
{{- end }}
{{- end }}
