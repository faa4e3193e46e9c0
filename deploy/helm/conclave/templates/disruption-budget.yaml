{{- if include "conclave.enabled" . }}
# A sealed node counts as unavailable, so a drain waits until the previous node has been unsealed.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "conclave.name" . | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "conclave.selector" . | nindent 6 }}
{{- end }}
