{{- if include "conclave.enabled" . }}
# Gives each node its name. A sealed node is not ready, but its peers and the custodians must reach it.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "conclave.name" . }}-nodes
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "conclave.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 7400}
    - {name: peer, port: 7401}
---
# For applications. It leads only to nodes that can serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "conclave.name" . | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "conclave.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 7400}
    {{- if (.Values.kmip).enabled }}
    - {name: kmip, port: 5696, targetPort: kmip}
    {{- end }}
{{- end }}
