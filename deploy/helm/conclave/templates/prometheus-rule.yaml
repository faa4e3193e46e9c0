{{- if and (include "conclave.enabled" .) ((.Values.metrics).prometheusRule).enabled }}
{{- /* In the source tree, the file is a link to deploy/prometheus/conclave.rules.yml. */}}
{{- $rules := .Files.Get "files/conclave.rules.yml" | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "conclave.name" . | quote }}
  labels: {{ merge dict (.Values.metrics.prometheusRule.labels | default dict) (include "conclave.labels" . | fromYaml) | toJson }}
spec:
  groups: {{- required "files/conclave.rules.yml has no rules; install the chart from its archive" $rules.groups | toYaml | nindent 4 }}
{{- end }}
