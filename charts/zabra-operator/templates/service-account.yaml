{{- if and .Values.serviceAccount.create (not .Values.crds.only) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "zabra-operator.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $ "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
{{- end }}
