{{/*
`helm upgrade --reuse-values` replaces this chart's defaults with those of the installed one. The templates must therefore
work without any value that an earlier chart lacks: they write `(.Values.a).b`, and repeat each default that is not empty.
*/}}

{{/* Not empty unless the chart is disabled. */}}
{{- define "conclave.enabled" -}}
{{ if ne (toString .Values.enabled) "false" }}true{{ end }}
{{- end }}

{{- define "conclave.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "conclave.clusterName" -}}
{{ .Values.clusterName | default (include "conclave.name" .) }}
{{- end }}

{{/* The labels that select all pods of the release. */}}
{{- define "conclave.releaseSelector" -}}
app.kubernetes.io/name: conclave
app.kubernetes.io/instance: {{ include "conclave.name" . | quote }}
{{- end }}

{{/* The labels that select the nodes' pods. */}}
{{- define "conclave.selector" -}}
{{ include "conclave.releaseSelector" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "conclave.labels" -}}
{{ include "conclave.releaseSelector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The labels of a pod, as JSON. Takes a list of the root context and the pod's component. */}}
{{- define "conclave.podLabels" -}}
{{- $own := set (include "conclave.releaseSelector" (first .) | fromYaml) "app.kubernetes.io/component" (last .) -}}
{{ merge $own ((first .).Values.podLabels | default dict) | toJson }}
{{- end }}

{{/* The host name of a pod. Takes a list of the root context and the pod's number. */}}
{{- define "conclave.host" -}}
{{- $name := include "conclave.name" (first .) -}}
{{ $name }}-{{ last . }}.{{ $name }}-nodes.{{ (first .).Release.Namespace }}.svc
{{- end }}

{{/* The node ID of each pod, separated by spaces. */}}
{{- define "conclave.nodeIds" -}}
{{- range $index, $id := .Values.nodeIds | default (untilStep 1 (add1 (add .Values.initialNodes .Values.addedNodes) | int) 1) -}}
{{ if $index }} {{ end }}{{ int64 $id }}
{{- end }}
{{- end }}

{{- define "conclave.podCount" -}}
{{ include "conclave.nodeIds" . | splitList " " | len }}
{{- end }}

{{- define "conclave.tlsSecret" -}}
{{ .Values.tlsSecret | default (printf "%s-tls" (include "conclave.name" .)) | quote }}
{{- end }}

{{/* "true" or "false". */}}
{{- define "conclave.metricsRequireClientCert" -}}
{{ ne (toString (.Values.metrics).requireClientCert) "false" }}
{{- end }}

{{/* Empty for the namespace's default account. */}}
{{- define "conclave.serviceAccount" -}}
{{ (.Values.serviceAccount).name | default (ternary (include "conclave.name" .) "" (not (not (.Values.serviceAccount).create))) }}
{{- end }}

{{/* The fields that all pods have. */}}
{{- define "conclave.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with include "conclave.serviceAccount" . }}
serviceAccountName: {{ . | quote }}
{{- end }}
securityContext:
  runAsNonRoot: true
  {{- $user := .Values.runAsUser | default 65532 }}
  {{- if ne (toString $user) "auto" }}
  runAsUser: {{ int64 $user }}
  runAsGroup: {{ int64 $user }}
  fsGroup: {{ int64 $user }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The fields that all containers have. */}}
{{- define "conclave.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The fields of a container that needs few resources. */}}
{{- define "conclave.helperContainer" -}}
{{ include "conclave.container" . }}
resources: {{ .Values.helperResources | default (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) | toJson }}
{{- end }}

{{/* The spec of a volume claim. Takes its values. */}}
{{- define "conclave.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size | quote }}
{{- end }}
