# For `promtool test rules`: what alerts say, word for word, and that a trouble is named once, whoever tells it. The
# series are what nodes give in such troubles. alerts.py causes the troubles of all alerts on real nodes.
rule_files: [../../../deploy/prometheus/conclave.rules.yml]

tests:
  - name: a full disk, a journal that cannot be written, and alarms without an alert of their own
    interval: 1m
    input_series:
      - series: conclave_alarm{cluster="c", instance="one", kind="disk_full", node="2"}
        values: 1x9
      - series: conclave_alarm{cluster="c", instance="two", kind="disk_full", node="2"}
        values: 1x9
      - series: conclave_ready{cluster="c", instance="two", why="disk"}
        values: 0x9
      - series: conclave_ready{cluster="c", instance="three", why="audit_blocked"}
        values: 0x9
      - series: conclave_alarm{cluster="c", instance="one", kind="time_held", node="0"}
        values: 1x9
      - series: conclave_alarm{cluster="c", instance="one", kind="sink_stuck", node="3"}
        values: 1x9
    alert_rule_test:
      - alertname: ConclaveDisk
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, node: 2, kind: disk_full}
            exp_annotations:
              summary: "Node 2 of cluster c has the alarm disk_full"
              description: "For what to do, run: conclave manual operations/troubleshooting#slow-or-full-disks"
              runbook: docs/operations/troubleshooting.md#slow-or-full-disks
      - alertname: ConclaveNotReady
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: two, why: disk}
            exp_annotations:
              summary: "two of cluster c is not ready: disk"
              description: "For what to do, run: conclave manual operations/monitoring#alerts"
              runbook: docs/operations/monitoring.md#alerts
      - alertname: ConclaveJournalBlocked
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, instance: three, why: audit_blocked}
            exp_annotations:
              summary: "three of cluster c cannot write use records to its audit log"
              description: "For what to do, run: conclave manual errors#audit_blocked"
              runbook: docs/errors/README.md#audit_blocked
      - alertname: ConclaveAlarm
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, node: 0, kind: time_held}
            exp_annotations:
              summary: "Cluster c has the alarm time_held"
              description: "For what to do, run: conclave manual operations/alarms#alarms"
              runbook: docs/operations/alarms.md#alarms
          - exp_labels: {severity: warning, cluster: c, node: 3, kind: sink_stuck}
            exp_annotations:
              summary: "Node 3 of cluster c has the alarm sink_stuck"
              description: "For what to do, run: conclave manual operations/alarms#alarms"
              runbook: docs/operations/alarms.md#alarms

  - name: a missing backup has an alert of its own
    interval: 1m
    input_series:
      - series: conclave_alarm{cluster="c", instance="one", kind="backup_missing", node="0"}
        values: 1x20
      - series: conclave_alarm{cluster="c", instance="two", kind="backup_missing", node="0"}
        values: 1x20
    alert_rule_test:
      - alertname: ConclaveBackupMissing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c}
            exp_annotations:
              summary: "Cluster c has keys but no recent backup"
              description: "For what to do, run: conclave manual operations/backup#the-alarm-for-a-missing-backup"
              runbook: docs/operations/backup.md#the-alarm-for-a-missing-backup
      - alertname: ConclaveAlarm
        eval_time: 16m
        exp_alerts: []

  - name: a deadline has one alert, although it also raises an alarm
    interval: 1m
    input_series:
      - series: conclave_deadline_warnings{cluster="c", instance="one", kind="last_administrator"}
        values: 1x20
      - series: conclave_deadline_warnings{cluster="c", instance="one", kind="disk_space"}
        values: 1x20
      - series: conclave_deadline_warnings{cluster="c", instance="two", kind="disk_space"}
        values: 1x20
      - series: conclave_deadline_warnings{cluster="c", instance="one", kind="role_binding"}
        values: 3x20
      - series: conclave_deadline_warnings{cluster="c", instance="one", kind="credential"}
        values: 0x20
      - series: conclave_alarm{cluster="c", instance="one", kind="administrator_expires", node="0"}
        values: 1x20
      - series: conclave_alarm{cluster="c", instance="one", kind="disk_runs_out", node="0"}
        values: 1x20
    alert_rule_test:
      - alertname: ConclaveLockout
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, kind: last_administrator}
            exp_annotations:
              summary: "Cluster c is losing its last_administrator; see `conclave operator upcoming`"
              description: "For what to do, run: conclave manual operations/monitoring#warnings"
              runbook: docs/operations/monitoring.md#warnings
      - alertname: ConclaveDeadline
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c, kind: disk_space}
            exp_annotations:
              summary: "Cluster c has a deadline of the kind disk_space; see `conclave operator upcoming`"
              description: "For what to do, run: conclave manual operations/monitoring#warnings"
              runbook: docs/operations/monitoring.md#warnings
      - alertname: ConclaveDisk
        eval_time: 16m
        exp_alerts: []
      - alertname: ConclaveAlarm
        eval_time: 16m
        exp_alerts: []

  - name: a node is down, and then there is no node at all
    interval: 1m
    input_series:
      - series: up{job="conclave", cluster="c", instance="one"}
        values: 0x4 stale
    alert_rule_test:
      - alertname: ConclaveNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: conclave, cluster: c, instance: one}
            exp_annotations:
              summary: "one of cluster c is unreachable"
              description: "For what to do, run: conclave manual operations/monitoring#alerts"
              runbook: docs/operations/monitoring.md#alerts
      - alertname: ConclaveNodeDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c}
            exp_annotations:
              summary: "Prometheus finds no Conclave node of cluster c"
              description: "For what to do, run: conclave manual operations/monitoring#alerts"
              runbook: docs/operations/monitoring.md#alerts

  - name: only its peers know of a pod that is missing
    interval: 1m
    input_series:
      - series: up{job="conclave", cluster="c", instance="one"}
        values: 1x9
      - series: conclave_alarm{cluster="c", instance="one", kind="node_unreachable", node="5"}
        values: 1x9
    alert_rule_test:
      - alertname: ConclaveNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c, node: 5}
            exp_annotations:
              summary: "Node 5 of cluster c is unreachable"
              description: "For what to do, run: conclave manual operations/monitoring#alerts"
              runbook: docs/operations/monitoring.md#alerts

  - name: Prometheus has never found a node
    interval: 1m
    alert_rule_test:
      - alertname: ConclaveNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: conclave}
            exp_annotations:
              summary: "Prometheus finds no Conclave node"
              description: "For what to do, run: conclave manual operations/monitoring#alerts"
              runbook: docs/operations/monitoring.md#alerts
