{{- if and (include "conclave.enabled" .) (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "conclave.name" . | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "conclave.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels: {{- include "conclave.selector" . | nindent 14 }}
    # For joining nodes and the Job that sets the backup schedule.
    - ports: [{port: api}]
      from:
        - podSelector:
            matchLabels: {{- include "conclave.releaseSelector" . | nindent 14 }}
    - ports: [{port: api}{{ if (.Values.kmip).enabled }}, {port: kmip}{{ end }}]
      {{- with .Values.networkPolicy.apiFrom }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: metrics}]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
