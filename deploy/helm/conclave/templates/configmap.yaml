{{- $initial := int .Values.initialNodes }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
data:
  {{- range $index := until (include "conclave.nodes" . | int) }}
  {{- $id := add1 $index }}
  node-{{ $id }}.toml: |
    [cluster]
    name = {{ $.Values.clusterName | default $.Release.Name | toJson }}
    operators = {{ toJson $.Values.operators }}
    {{- if lt $index $initial }}
    initial_members = [
      {{- range $member := until $initial }}
      {{- $host := include "conclave.host" (list $ (add1 $member)) }}
      { id = {{ add1 $member }}, peer = "{{ $host }}:7401", api = "{{ $host }}:7400" },
      {{- end }}
    ]
    {{- else }}
    join = "{{ include "conclave.host" (list $ 1) }}:7400"
    join_token_file = "/etc/conclave/join/join-{{ $id }}.token"
    {{- end }}

    [node]
    id = {{ $id }}
    data_dir = "/var/lib/conclave/data"

    [tls]
    cert = "/etc/conclave/node.pem"
    key = "/etc/conclave/node.key"
    ca = "/etc/conclave/ca.pem"

    {{- $.Values.extraConfig | nindent 4 }}
  {{- end }}
