{{- $name := include "mainstay.name" . }}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- if (.Values.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (include "mainstay.labels" . | fromYaml) (.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "mainstay.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        # The alerts select by it.
        - action: replace
          targetLabel: job
          replacement: {{ $job }}
{{- end }}
{{- if (.Values.alerts).enabled }}
{{- $own := printf "{job=%q}" $job }}
{{- /* Alertmanager routes and inhibits by namespace and name, and aggregations drop these labels. */}}
{{- $origin := printf "namespace: %q, job: %q" .Release.Namespace $job }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- merge (include "mainstay.labels" . | fromYaml) (.Values.alerts.labels | default dict) | toYaml | nindent 4 }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        - alert: MainstayFinding
          expr: max by (id) (mainstay_finding{job={{ quote $job }},severity="fail"})
          for: 20s
          labels: {severity: critical, {{ $origin }}}
          annotations:
            summary: {{ printf "%s has the finding {{ $labels.id }}. `mainstay doctor` says what to do." $job | quote }}
        - alert: MainstayWarning
          expr: max by (id) (mainstay_finding{job={{ quote $job }},severity="warn"})
          for: 20s
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: {{ printf "%s has the finding {{ $labels.id }}. `mainstay doctor` says what to do." $job | quote }}
        - alert: etcdFrequentElections
          expr: max by (job) (increase(etcd_server_leader_changes_seen_total{{ $own }}[15m])) > 5
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: The leader of {{ $job }} changes often, and writes wait each time.
        - alert: etcdNoLeader
          expr: etcd_server_has_leader{{ $own }} == 0
          for: 1m
          labels: {severity: critical, {{ $origin }}}
          annotations:
            summary: A member of {{ $job }} has no leader, and accepts no writes.
        # A pod that is not scheduled is no target, so this counts those that answer.
        - alert: etcdMembersDown
          expr: (sum(up{{ $own }}) or vector(0)) < {{ .Values.replicas }}
          for: 3m
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: Fewer than {{ .Values.replicas }} members of {{ $job }} answer.
        - alert: etcdSlowDisk
          expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{{ $own }}[5m])) > 0.025
          for: 10m
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: Writes to {{ $job }} wait for a slow volume.
        - alert: etcdDatabaseFilling
          expr: etcd_mvcc_db_total_size_in_bytes{{ $own }} / etcd_server_quota_backend_bytes{{ $own }} > 0.8
          for: 10m
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: A database of {{ $job }} has reached 80 % of its quota.
        {{- if .Values.quotas }}
        - alert: QuotaFilling
          expr: mainstay_quota_used{{ $own }} / mainstay_quota_limit{{ $own }} > 0.8
          for: 5m
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: A prefix or a user of {{ $job }} has reached 80 % of a limit.
        {{- end }}
        {{- if (.Values.backup).to }}
        - alert: BackupNotCurrent
          expr: mainstay_backup_state{job={{ quote $job }},state="current"} == 0
          for: 2m
          labels: {severity: warning, {{ $origin }}}
          annotations:
            summary: The backup of {{ $job }} cannot be restored up to now.
        {{- end }}
        {{- if (.Values.encryption).keySecret }}
        - alert: EncryptionKeyFailing
          expr: mainstay_encryption_key_source_failing{{ $own }} == 1
          for: 2m
          labels: {severity: critical, {{ $origin }}}
          annotations:
            summary: A member of {{ $job }} cannot read its key, and would not start again.
        {{- end }}
{{- end }}
{{- if (.Values.dashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- merge (include "mainstay.labels" . | fromYaml) (.Values.dashboard.labels | default dict) | toYaml | nindent 4 }}
data:
  mainstay.json: |
    {{- .Files.Get "dashboards/mainstay.json" | trim | nindent 4 }}
{{- end }}
