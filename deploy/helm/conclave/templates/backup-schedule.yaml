{{/* The API addresses of the initial pods, separated by commas. Added pods do not count, so they start no new Job. */}}
{{- define "conclave.addresses" -}}
{{- range $index := min .Values.initialNodes (include "conclave.podCount" .) | int | until -}}
{{ if $index }},{{ end }}{{ include "conclave.host" (list $ (add1 $index)) }}:7400
{{- end }}
{{- end }}

{{- define "conclave.backupSchedulePod" -}}
metadata:
  labels: {{ include "conclave.podLabels" (list . "backup-schedule") }}
spec:
  {{- include "conclave.pod" . | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: schedule
      {{- include "conclave.helperContainer" . | nindent 6 }}
      args:
        - operator
        - snapshot
        - schedule
        - {{ printf "--every=%s" .Values.backups.every | quote }}
        - --keep={{ int .Values.backups.keep }}
        - --to=/var/backups/conclave/scheduled
      env:
        - {name: CONCLAVE_ADDR, value: {{ include "conclave.addresses" . | quote }}}
        - {name: CONCLAVE_CA_CERT, value: /etc/conclave/tls/ca.pem}
        - {name: CONCLAVE_TOKEN_FILE, value: /etc/conclave/operator/token}
      volumeMounts:
        - {name: tls, mountPath: /etc/conclave/tls, readOnly: true}
        - {name: operator, mountPath: /etc/conclave/operator, readOnly: true}
  volumes:
    - name: tls
      secret:
        secretName: {{ include "conclave.tlsSecret" . }}
        items: [{key: ca.pem, path: ca.pem}]
    - name: operator
      secret:
        secretName: {{ .Values.backups.tokenSecret | default (printf "%s-operator" (include "conclave.name" .)) | quote }}
        defaultMode: 0440
{{- end }}

{{- if and (include "conclave.enabled" .) .Values.backups.enabled (ne (toString .Values.backups.scheduleJob) "false") (not (.Values.restore).enabled) }}
{{- $pod := include "conclave.backupSchedulePod" . }}
# The schedule is part of the cluster's state, and the nodes write and delete the backups. This Job only sets it. A
# Job cannot be changed, so its name follows its contents.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "conclave.name" . | trunc 40 | trimSuffix "-" }}-backups-{{ sha256sum $pod | trunc 8 }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  backoffLimit: 1000
  template: {{- $pod | nindent 4 }}
{{- end }}
