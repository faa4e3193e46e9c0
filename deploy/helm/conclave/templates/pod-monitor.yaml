{{- if and (include "conclave.enabled" .) ((.Values.metrics).podMonitor).enabled }}
{{- $name := include "conclave.name" . }}
{{- $monitor := .Values.metrics.podMonitor }}
# Finds every node's pod, whether or not it is ready.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name | quote }}
  labels: {{ merge dict ($monitor.labels | default dict) (include "conclave.labels" . | fromYaml) | toJson }}
spec:
  selector:
    matchLabels: {{- include "conclave.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      scheme: https
      {{- with $monitor.interval }}
      interval: {{ . | quote }}
      {{- end }}
      tlsConfig:
        serverName: {{ $monitor.serverName | default (printf "%s.%s.svc" $name .Release.Namespace) | quote }}
        ca:
          secret: {name: {{ include "conclave.tlsSecret" . }}, key: ca.pem}
        {{- if eq (include "conclave.metricsRequireClientCert" .) "true" }}
        {{- $secret := $monitor.clientCertSecret | default (printf "%s-prometheus" $name) | quote }}
        cert:
          secret: {name: {{ $secret }}, key: tls.crt}
        keySecret: {name: {{ $secret }}, key: tls.key}
        {{- end }}
      # The labels that the alerts and the dashboard use.
      relabelings:
        - {action: replace, targetLabel: job, replacement: conclave}
        - {action: replace, targetLabel: cluster, replacement: {{ include "conclave.clusterName" . | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
