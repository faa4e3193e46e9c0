apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ include "conclave.nodes" . }}
  # A pod's number is its node ID.
  ordinals:
    start: 1
  # No node is ready until all are running and unsealed.
  podManagementPolicy: Parallel
  # A rolling update ignores the disruption budget, and could restart the last unsealed node.
  updateStrategy:
    type: OnDelete
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels: {{- include "conclave.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "conclave.selector" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "conclave.selector" . | fromYaml)) }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
          {{- end }}
      containers:
        - name: conclave
          {{- include "conclave.container" . | nindent 10 }}
          args: [server, --config, /etc/conclave/config/node-$(NODE_ID).toml]
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- $host := include "conclave.host" (list . "$(NODE_ID)") }}
            - {name: CONCLAVE__API__ADVERTISE, value: "{{ $host }}:7400"}
            - {name: CONCLAVE__PEER__ADVERTISE, value: "{{ $host }}:7401"}
          ports:
            - {name: api, containerPort: 7400}
            - {name: peer, containerPort: 7401}
          # Replaying the log can take minutes. Being sealed or without a quorum never causes a restart.
          startupProbe:
            httpGet: {path: /healthz, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/conclave}
            {{- if .Values.backups.enabled }}
            - {name: backups, mountPath: /var/backups/conclave}
            {{- end }}
            - {name: config, mountPath: /etc/conclave/config, readOnly: true}
            - {name: join, mountPath: /etc/conclave/join, readOnly: true}
            # A pod gets only its own key. With all of them, one stolen pod could act as a majority.
            - {name: tls, mountPath: /etc/conclave/ca.pem, subPath: ca.pem, readOnly: true}
            - {name: tls, mountPath: /etc/conclave/node.pem, subPathExpr: node-$(NODE_ID).pem, readOnly: true}
            - {name: tls, mountPath: /etc/conclave/node.key, subPathExpr: node-$(NODE_ID).key, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name | quote }}
        - name: join
          secret:
            secretName: {{ .Release.Name }}-join
            defaultMode: 0440
            optional: true
        - name: tls
          secret:
            secretName: {{ include "conclave.tlsSecret" . }}
            defaultMode: 0440
  volumeClaimTemplates:
    {{- include "conclave.claim" (list "data" .Values.data) | nindent 4 }}
    {{- if .Values.backups.enabled }}
    {{- include "conclave.claim" (list "backups" .Values.backups) | nindent 4 }}
    {{- end }}
