{{/* The labels that select the nodes' pods. */}}
{{- define "conclave.selector" -}}
app.kubernetes.io/name: conclave
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{- define "conclave.labels" -}}
app.kubernetes.io/name: conclave
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The host name of a node. Takes a list of the root context and the node's ID. */}}
{{- define "conclave.host" -}}
{{- $release := (first .).Release -}}
{{ $release.Name }}-{{ last . }}.{{ $release.Name }}-nodes.{{ $release.Namespace }}.svc
{{- end }}

{{/* The API addresses of the initial nodes, separated by commas. */}}
{{- define "conclave.addresses" -}}
{{- range $index := until (int .Values.initialNodes) -}}
{{ if $index }},{{ end }}{{ include "conclave.host" (list $ (add1 $index)) }}:7400
{{- end }}
{{- end }}

{{- define "conclave.nodes" -}}
{{ add .Values.initialNodes .Values.addedNodes }}
{{- end }}

{{- define "conclave.tlsSecret" -}}
{{ .Values.tlsSecret | default (printf "%s-tls" .Release.Name) | quote }}
{{- end }}

{{- define "conclave.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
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

{{- define "conclave.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* A volume claim template. Takes a list of its name and its values. */}}
{{- define "conclave.claim" -}}
- metadata:
    name: {{ first . }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with (last .).storageClass }}
    storageClassName: {{ . | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ (last .).size | quote }}
{{- end }}
