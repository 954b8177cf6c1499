{{- if not .Values.crds.only }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "zabra-operator.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "zabra-operator.selector" . | nindent 6 }}
  template:
    metadata:
      {{- $own := dict "root" . "labels" .Values.podLabels "annotations" .Values.podAnnotations }}
      {{- $metadata := include "zabra-operator.metadata" $own | fromYaml }}
      {{- /* Flux can give the chart a new version at every commit, which must not restart the operator. */}}
      {{- $_ := unset $metadata.labels "helm.sh/chart" }}
      {{- toYaml $metadata | nindent 6 }}
    spec:
      serviceAccountName: {{ include "zabra-operator.serviceAccount" . | quote }}
      terminationGracePeriodSeconds: 30
      {{- $secrets := list }}
      {{- range concat (.Values.global.imagePullSecrets | default list) (.Values.imagePullSecrets | default list) }}
      {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
      {{- end }}
      {{- with $secrets }}
      imagePullSecrets: {{- uniq . | toYaml | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "zabra-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/zabra-operator, run]
          # After a failure, the pod's status contains the end of the log.
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_APP_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['app.kubernetes.io/name']
            - name: DEFAULT_SERVER_IMAGE
              value: {{ include "zabra-operator.serverImage" . | quote }}
            - name: CLUSTER_DOMAIN
              value: {{ .Values.clusterDomain | quote }}
            - name: MAX_CONCURRENT_UPDATES
              value: {{ .Values.updates.maxConcurrent | quote }}
            - name: LOG_LEVEL
              value: {{ .Values.log.level | quote }}
            - name: LOG_FORMAT
              value: {{ .Values.log.format | quote }}
            {{- with include "zabra-operator.watchNamespaces" . }}
            - name: WATCH_NAMESPACE
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.userNamespaces }}
            - name: USER_NAMESPACE
              value: {{ sortAlpha . | join "," | quote }}
            {{- end }}
            {{- if .Values.pravega.enabled }}
            - name: SERVE_PRAVEGA
              value: "true"
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
          {{- /* A restart does not help an operator that only lacks CPU time. */}}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 4
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      {{- $selector := dict "matchLabels" (include "zabra-operator.selector" $ | fromYaml) }}
      topologySpreadConstraints:
        {{- range . }}
        {{- set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | list | toYaml | nindent 8 }}
        {{- end }}
      {{- end }}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zabra-operator.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "zabra-operator.metadata" (dict "root" $) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "zabra-operator.selector" . | nindent 6 }}
{{- end }}
{{- end }}
