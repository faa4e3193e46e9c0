# Alerts of a Conclave cluster, for Prometheus. `conclave manual operations/monitoring#alerts` lists them.
# `description` has the command that prints what to do. `runbook` is the same page as a file, which the packages install
# below /usr/share/conclave.
groups:
  - name: conclave
    rules:
      # A pod that does not exist is no target, so it has no `up` series either. Its peers report it, and a cluster
      # that has lost all pods is remembered for a day.
      - alert: ConclaveNodeDown
        expr: |
          up{job="conclave"} == 0
          or (max by (cluster, node) (conclave_alarm{kind="node_unreachable"}) unless on (cluster) up{job="conclave"} == 0)
          or (count by (cluster) (max_over_time(up{job="conclave"}[1d])) unless count by (cluster) (up{job="conclave"}))
          or (absent(up{job="conclave"}) unless on () max_over_time(up{job="conclave"}[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ if $labels.instance }}{{ $labels.instance }} of cluster {{ $labels.cluster }} is
            unreachable{{ else if $labels.node }}Node {{ $labels.node }} of cluster {{ $labels.cluster }} is
            unreachable{{ else }}Prometheus finds no Conclave node{{ with $labels.cluster }} of cluster {{ . }}{{ end }}{{ end }}
          description: "For what to do, run: conclave manual operations/monitoring#alerts"
          runbook: docs/operations/monitoring.md#alerts

      # The other reasons not to be ready have alerts of their own.
      - alert: ConclaveNotReady
        expr: conclave_ready{why!~"sealed|not_initialized|audit_blocked"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of cluster {{ $labels.cluster }} is not ready: {{ $labels.why }}"
          description: "For what to do, run: conclave manual operations/monitoring#alerts"
          runbook: docs/operations/monitoring.md#alerts

      - alert: ConclaveSealed
        expr: conclave_sealed == 1 unless conclave_witness == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of cluster {{ $labels.cluster }} is sealed"
          description: "For what to do, run: conclave manual errors#sealed"
          runbook: docs/errors/README.md#sealed

      # While nobody is ready this is no news.
      - alert: ConclaveSurvivesNoFailure
        expr: |
          max by (cluster) (conclave_failures_survivable) == 0
          and max by (cluster) (conclave_ready) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} is available but cannot tolerate another node failure"
          description: "For what to do, run: conclave manual operations/monitoring#alerts"
          runbook: docs/operations/monitoring.md#alerts

      - alert: ConclaveJournalBlocked
        expr: conclave_ready{why="audit_blocked"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of cluster {{ $labels.cluster }} cannot write use records to its audit log"
          description: "For what to do, run: conclave manual errors#audit_blocked"
          runbook: docs/errors/README.md#audit_blocked

      - alert: ConclaveDisk
        expr: max by (cluster, node, kind) (conclave_alarm{kind=~"disk_.+", kind!="disk_runs_out"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} has the alarm {{ $labels.kind }}"
          description: "For what to do, run: conclave manual operations/troubleshooting#slow-or-full-disks"
          runbook: docs/operations/troubleshooting.md#slow-or-full-disks

      - alert: ConclaveCertificateExpires
        expr: max by (cluster, node, kind) (conclave_alarm{kind=~"certificate_.+"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of cluster {{ $labels.cluster }} has the alarm {{ $labels.kind }}"
          description: "For what to do, run: conclave manual operations/certificates#node-certificates"
          runbook: docs/operations/certificates.md#node-certificates

      - alert: ConclaveClockDiffers
        expr: max by (cluster, node) (conclave_alarm{kind="clock_differs"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of node {{ $labels.node }} of cluster {{ $labels.cluster }} differs from the other nodes' clocks"
          description: "For what to do, run: conclave manual operations/troubleshooting#clocks"
          runbook: docs/operations/troubleshooting.md#clocks

      # By cluster time. Each rotation is due for a moment before it runs.
      - alert: ConclaveRotationOverdue
        expr: max by (cluster) (conclave_rotation_overdue_seconds) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled key rotations are overdue in cluster {{ $labels.cluster }}"
          description: "For what to do, run: conclave manual operations/monitoring#alerts"
          runbook: docs/operations/monitoring.md#alerts

      - alert: ConclaveBackupMissing
        expr: max by (cluster) (conclave_alarm{kind="backup_missing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has keys but no recent backup"
          description: "For what to do, run: conclave manual operations/backup#the-alarm-for-a-missing-backup"
          runbook: docs/operations/backup.md#the-alarm-for-a-missing-backup

      # Once the date has passed, only a recovery by the custodians helps, and that takes a day.
      - alert: ConclaveLockout
        expr: max by (cluster, kind) (conclave_deadline_warnings{kind=~"last_administrator|last_approvers"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} is losing its {{ $labels.kind }}; see `conclave operator upcoming`"
          description: "For what to do, run: conclave manual operations/monitoring#warnings"
          runbook: docs/operations/monitoring.md#warnings

      # Node certificates and shares have alarms that other alerts cover. The end of a role binding is deliberate.
      - alert: ConclaveDeadline
        expr: |
          max by (cluster, kind) (
            conclave_deadline_warnings{kind!~"last_administrator|last_approvers|node_certificate|ca_certificate|share|role_binding"}
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has a deadline of the kind {{ $labels.kind }}; see `conclave operator upcoming`"
          description: "For what to do, run: conclave manual operations/monitoring#warnings"
          runbook: docs/operations/monitoring.md#warnings

      # Whatever has no alert above.
      - alert: ConclaveAlarm
        expr: |
          max by (cluster, node, kind) (
            conclave_alarm{kind!~"node_unreachable|node_sealed|disk_.+|certificate_.+|clock_differs|audit_blocked|backup_missing",
              kind!~"(credential|administrator|key)_expires|approvers_expire|(versions|uses)_run_out|audit_space_runs_out"}
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          # An alarm of the whole cluster has node="0".
          summary: >-
            {{ if eq $labels.node "0" }}Cluster{{ else }}Node {{ $labels.node }} of cluster{{ end }}
            {{ $labels.cluster }} has the alarm {{ $labels.kind }}
          description: "For what to do, run: conclave manual operations/alarms#alarms"
          runbook: docs/operations/alarms.md#alarms
