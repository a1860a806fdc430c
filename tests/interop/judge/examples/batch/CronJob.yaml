apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: "*/15 0-6,22 1 jan-jun MON"
  timeZone: Europe/Berlin
  startingDeadlineSeconds: 60
  concurrencyPolicy: Forbid
  suspend: true
  successfulJobsHistoryLimit: 2
  failedJobsHistoryLimit: 2
  jobTemplate:
    metadata: {labels: {app: report}, annotations: {note: nightly}}
    spec:
      backoffLimit: 2
      scheduling: {schedulingPolicy: {basic: {}}, disruptionMode: {single: {}}}
      activeDeadlineSeconds: 600
      template:
        spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
status:
  active: [{apiVersion: batch/v1, kind: Job, namespace: shop, name: nightly-1}]
  lastScheduleTime: "2026-01-02T00:00:00Z"
  lastSuccessfulTime: "2026-01-01T00:00:00Z"
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: hourly}
spec:
  schedule: "@hourly"
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: 4
      parallelism: 2
      backoffLimitPerIndex: 1
      podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
      successPolicy: {rules: [{succeededIndexes: "0"}]}
      template:
        spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: often}
spec:
  schedule: "@every 1h30m"
  concurrencyPolicy: Allow
  jobTemplate:
    spec:
      template:
        spec: {restartPolicy: Never, containers: [{name: main, image: "main:1"}]}
